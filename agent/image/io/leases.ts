import { randomUUID } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { isShoalError } from '../../../shared/errors.ts';
import { LeasesService } from '../../../shared/gen/containerd/leases.ts';
import type { ContainerdClient } from '../../host/containerd/io/containerd.ts';

/**
 * Lifetime of a lease. It is one day, as in containerd's own client, because pulling a large image over a slow link
 * takes hours.
 */
const LEASE_MS = 86_400_000;
const RETRY_MS = 5_000;
/** Matches the leases that `withLease` creates. */
const TEMPORARY_LEASE = /^shoal-[a-z]+-[0-9a-f]{8}(-[0-9a-f]+){4}$/;

/** Leases that this process is using. */
const active = new Set<string>();

/**
 * Runs `work` with a lease, which protects the objects created under it from garbage collection. The lease is
 * deleted afterwards, which releases partial downloads and everything else that no image refers to.
 */
export async function withLease<T>(
  client: ContainerdClient,
  purpose: string,
  work: (lease: string) => Promise<T>,
): Promise<T> {
  const id = `shoal-${purpose}-${randomUUID()}`;
  const expiry = new Date(Date.now() + LEASE_MS).toISOString().replace(/\.\d+Z$/, 'Z');
  active.add(id);
  try {
    await client.call(LeasesService.create, { id, labels: { 'containerd.io/gc.expire': expiry } });
    try {
      return await work(id);
    } finally {
      await deleteLease(client, id).catch(() => void deleteLater(client, id));
    }
  } finally {
    active.delete(id);
  }
}

/** Deletes the leases that an earlier process left behind when it was killed. */
export async function releaseAbandonedLeases(client: ContainerdClient): Promise<void> {
  const { leases } = await client.call(LeasesService.list, { filters: [] });
  for (const { id } of leases) {
    if (TEMPORARY_LEASE.test(id) && !active.has(id)) await deleteLease(client, id);
  }
}

async function deleteLease(client: ContainerdClient, id: string): Promise<void> {
  try {
    await client.call(LeasesService.delete, { id, sync: false });
  } catch (error) {
    if (!isShoalError(error, 'not-found')) throw error;
  }
}

/** Deletes a lease. While containerd is down or cannot write its database, this retries until the lease expires. */
async function deleteLater(client: ContainerdClient, id: string): Promise<void> {
  for (let waitedMs = 0; waitedMs < LEASE_MS; waitedMs += RETRY_MS) {
    await delay(RETRY_MS, undefined, { ref: false });
    const [outcome] = await Promise.allSettled([deleteLease(client, id)]);
    if (outcome.status === 'fulfilled') return;
  }
}
