import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import type { BackupStore } from '../../../../manager/operations/backups/backup-store.ts';
import { type BackupsDeps, runBackups } from '../../../../manager/operations/backups/runner.ts';
import { uncompressedArchive } from '../../../../shared/backups/io/archive-compression.ts';
import { BackupSchedule } from '../../../../shared/gen/shoal/v1/objects.ts';
import { silentLog } from '../../../../shared/log.ts';
import { controlFixture } from '../../../support/control.ts';
import { secretFixture } from '../../../support/objects.ts';
import { soon } from '../../autoscaler/sources/support/servers.ts';

export const HOUR_MS = 3600_000;

export const noImages: BackupsDeps['backUpImages'] = async () => ({
  status: undefined,
  prune: async () => undefined,
});

export function memoryTarget() {
  const files = new Map<string, Buffer>();
  /** Replaces files, like a store without conditional writes. */
  const put: BackupStore['put'] = async (name, parts) => {
    const data = await buffer(Readable.from(parts));
    files.set(name, data);
    return data.length;
  };
  const target: BackupStore = {
    put,
    putStream: put,
    list: async (start) =>
      [...files].flatMap(([name, data]) =>
        name.startsWith(start) ? [{ name, bytes: data.length }] : [],
      ),
    read: async (name) => Readable.from([files.get(name)]),
    async remove(name) {
      files.delete(name);
      return 'removed';
    },
  };
  return { files, target };
}

/** Returns a cluster with an hourly schedule, whose leader stores unencrypted backups in memory. */
export async function scheduledCluster(
  settings: Partial<BackupSchedule> = {},
  objects: Parameters<typeof controlFixture>[0] = {},
) {
  const secret = [secretFixture({ spec: { name: 'key', data: Buffer.from('passphrase') } })];
  const the = await controlFixture({ secret, ...objects });
  const { files, target } = memoryTarget();
  const change = (fields: Partial<BackupSchedule>) => {
    const { meta, spec } = the.store.cluster() ?? {};
    const backupSchedule = BackupSchedule.fromPartial({ ...spec?.backupSchedule, ...fields });
    return the.updateCluster({ version: meta?.version ?? 0, spec: { ...spec, backupSchedule } });
  };
  await change({ schedule: '@hourly', target: '/backups', passphraseSecret: 'key', ...settings });
  /** Starts a leader, and returns the function that ends its leadership. */
  const lead = (more: Partial<BackupsDeps> = {}) => {
    const stop = new AbortController();
    const deps: BackupsDeps = {
      ...the,
      log: silentLog,
      openStore: () => target,
      uncompress: uncompressedArchive,
      async *seal(_passphrase, messages) {
        for await (const bytes of messages) yield { bytes };
      },
      getFromNode: () => Promise.reject(new Error('no volumes are selected')),
      backUpImages: noImages,
      pruneImages: async () => undefined,
      ...more,
    };
    const ended = runBackups(deps, stop.signal);
    return () => {
      stop.abort();
      return ended;
    };
  };
  /** Advances the clock, and lets the streams of each backup finish. */
  const pass = async (durationMs: number, stepMs = HOUR_MS) => {
    for (let leftMs = durationMs; leftMs >= 0; leftMs -= stepMs) {
      for (let turn = 0; turn < 50; turn++) await the.clock.advance(0);
      await the.clock.advance(Math.min(stepMs, leftMs));
    }
    for (let turn = 0; turn < 50; turn++) await the.clock.advance(0);
  };
  /** Waits without advancing the clock. */
  const until = (condition: () => boolean) => soon(condition, 90_000);
  return { ...the, files, target, change, lead, pass, until };
}
