import { mkdir, mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { readBackup } from '../../../../agent/cluster/node/backup.ts';
import { openBackup } from '../../../../cli/backup/io/backup-file.ts';
import { managerMetrics } from '../../../../manager/api/control/reads/metrics.ts';
import { eventsOf } from '../../../../manager/integrations/events/cloud-event.ts';
import { backupStoreOpener } from '../../../../manager/operations/backups/io/open-store.ts';
import { runBackups } from '../../../../manager/operations/backups/runner.ts';
import { updateAction } from '../../../../manager/store/tables.ts';
import { sealBackup } from '../../../../shared/backups/io/sealed-backup.ts';
import { UpdateClusterRequest } from '../../../../shared/gen/shoal/v1/control.ts';
import {
  BackupSchedule,
  BackupStatus,
  type Cluster,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { silentLog } from '../../../../shared/log.ts';
import { useCheapBackupKeys } from '../../../support/cheap-backup-keys.ts';
import { controlFixture } from '../../../support/control.ts';
import { nodeFixture, secretFixture } from '../../../support/objects.ts';
import { soon } from '../../autoscaler/sources/support/servers.ts';
import { HOUR_MS, noImages, scheduledCluster } from './support.ts';

useCheapBackupKeys();

const KEY = secretFixture({ spec: { name: 'key', data: Buffer.from('correct horse\r\n') } });

test('the leader backs up on schedule, reports failures and removes old backups', async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'shoal-backups-'));
  t.teardown(() => rm(folder, { recursive: true }));
  const target = join(folder, 'mounted');
  const fixture = await controlFixture({ secret: [KEY] });
  const { control, store, clock, consensus } = fixture;
  const set = async (backupSchedule: BackupSchedule) => {
    const { spec, meta } = store.cluster() ?? {};
    if (spec === undefined) throw new Error('no cluster');
    const request = UpdateClusterRequest.fromPartial({ version: meta?.version ?? 0 });
    await control.updateCluster({ ...request, spec: { ...spec, backupSchedule } });
  };
  const schedule = BackupSchedule.fromPartial({
    schedule: '0 * * * *',
    target,
    passphraseSecret: 'key',
    keepCount: 2,
  });
  await t.throwsAsync(set({ ...schedule, schedule: 'daily' }), { message: /not a valid schedule/ });
  await t.throwsAsync(set({ ...schedule, timeZone: 'Mars' }), { message: /not a time zone/ });
  await t.throwsAsync(set({ ...schedule, passphraseSecret: 'x' }), {
    message: /secret x not found/,
  });
  await t.throwsAsync(set({ ...schedule, passphraseSecret: '' }), { message: /passphrase/ });

  const told: string[] = [];
  store.onCommit((batch) => {
    for (const { type, data } of eventsOf(batch, '/c', ['cluster'])) {
      told.push(`${type} ${data.Actor.Attributes.error ?? data.Actor.Attributes.backup}`);
    }
  });
  const metric = (name: string) =>
    managerMetrics(store, consensus.status(), { wallMs: clock.now(), monotonicMs: 0 }).find(
      (each) => each.name === name,
    )?.samples[0]?.value;
  const stop = new AbortController();
  const ended = runBackups(
    {
      ...fixture,
      backUpImages: noImages,
      log: silentLog,
      openStore: backupStoreOpener(store, clock, folder),
      seal: sealBackup,
      uncompress: (archive) => archive,
      getFromNode: () => Promise.reject(new Error('no volumes are selected')),
      pruneImages: async () => undefined,
    },
    stop.signal,
  );
  t.is(metric('shoal_backup_failed'), undefined);
  await t.throwsAsync(set(BackupSchedule.fromPartial({ requests: 1 })), {
    message: /no backup target is configured/,
  });
  await set(schedule);
  await clock.advance(3600_000);
  await soon(() => told.length === 1, 90_000);
  t.regex(told[0] ?? '', /backup-failed directory .*mounted: does not exist/);
  t.is(metric('shoal_backup_failed'), 1);

  await mkdir(target);
  await clock.advance(600_000); // The failed backup is retried.
  await soon(() => told.length === 2, 90_000);
  t.regex(told[1] ?? '', /shoal\.cluster\.backup shoal-.*T010001Z\.backup/);
  t.is(metric('shoal_backup_failed'), 0);
  for (const count of [3, 4]) {
    await clock.advance(3600_000);
    await soon(() => told.length === count, 90_000);
  }
  const files = (await readdir(target)).sort();
  t.deepEqual(
    files.map((name) => name.slice(-15)),
    ['T010001Z.target', 'T020000Z.backup', 'T030000Z.backup'],
  );
  const file = await openBackup(join(target, files[2] ?? ''));
  const { header } = await readBackup(file.messages(['correct horse'], () => undefined));
  await file.close();
  t.is(header.clusterId, store.cluster()?.id ?? '');

  // A backup can be requested manually, but not after the target has been removed.
  await clock.advance(1_000);
  await set({ ...schedule, requests: 1 });
  await soon(() => told.length === 5, 90_000);
  t.is(store.cluster()?.backupStatus?.requests, 1);
  const none = BackupSchedule.fromPartial({ requests: 1 });
  await set(none);
  await t.throwsAsync(set({ ...none, requests: 2 }), { message: /no backup target is configured/ });
  stop.abort();
  await ended;
});

test('a backup waits for a rebooting node, and is recorded until it has ended', async (t) => {
  const node = nodeFixture({
    description: { hostname: 'h2' },
    maintenance: { phase: 'rebooting' },
  });
  const { store, writer, files, lead, pass } = await scheduledCluster({}, { node: [node] });
  const runs: (string | undefined)[] = [];
  store.onCommit(() => {
    const awaited = store.cluster()?.backupStatus?.run?.awaitedNode;
    if (awaited !== runs.at(-1)) runs.push(awaited);
  });
  t.teardown(lead());
  await pass(HOUR_MS);
  t.is(files.size, 0);
  await writer.write([
    updateAction('node', { ...(store.get('node', node.id) ?? node), maintenance: undefined }),
  ]);
  await pass(1_000);
  t.is(files.size, 1);
  t.deepEqual(runs, ['h2', '', undefined]);
});

test('a leader clears the record of a backup that is no longer due', async (t) => {
  const { store, writer, lead, pass } = await scheduledCluster();
  const cluster = store.cluster() as Cluster;
  const backupStatus = BackupStatus.fromPartial({ ...cluster.backupStatus, run: {} });
  await writer.write([updateAction('cluster', { ...cluster, backupStatus })]);
  t.teardown(lead());
  await pass(0);
  t.is(store.cluster()?.backupStatus?.run, undefined);
});
