// Checks when an upgrade migrates the store.
import { setTimeout as delay } from 'node:timers/promises';
import type { ExecutionContext } from 'ava';
import { MAINTENANCE_PATH, type MaintenanceJson } from '../../../shared/docker/api/maintenance.ts';
import { CURRENT_FORMAT } from '../../../shared/migrations/format.ts';
import { type TestCluster, until } from './cluster.ts';

/** Reads the versions and the store's format from h1. Returns undefined if h1 cannot respond. */
export async function maintenanceOf(cluster: TestCluster): Promise<MaintenanceJson | undefined> {
  const response = await cluster
    .api(cluster.host(1), 'GET', MAINTENANCE_PATH)
    .catch(() => undefined);
  return response?.status === 200 ? (response.body as MaintenanceJson) : undefined;
}

export function awaitMigration(cluster: TestCluster): Promise<unknown> {
  return until(
    'the store to be migrated',
    async () => (await maintenanceOf(cluster))?.Format === CURRENT_FORMAT,
  );
}

/** Runs an upgrade to `version`, and checks that the store is migrated, but only after the last manager has that version. */
export async function checkMigration(
  t: ExecutionContext,
  cluster: TestCluster,
  version: string,
  upgrade: () => Promise<unknown>,
): Promise<void> {
  const behind = new Set<string>();
  let isOver = false;
  const watching = (async () => {
    for (; !isOver; await delay(250)) {
      const status = await maintenanceOf(cluster);
      if (status?.Format !== CURRENT_FORMAT) continue;
      for (const { Hostname, Manager, Version } of status.Nodes)
        if (Manager && Version !== version) behind.add(Hostname);
    }
  })();
  try {
    await upgrade();
    await awaitMigration(cluster);
  } finally {
    isOver = true;
    await watching;
  }
  t.deepEqual([...behind], [], 'the migration waits for every manager');
}
