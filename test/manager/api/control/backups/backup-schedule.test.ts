import test from 'ava';
import type { VolumeBackupSettings } from '../../../../../shared/gen/shoal/v1/objects.ts';
import { controlFixture } from '../../../../support/control.ts';
import { clusterFixture, secretFixture } from '../../../../support/objects.ts';

test('the secrets of the backup schedule cannot be removed until it is disabled', async (t) => {
  const names = ['key', 'keys', 'roots'];
  const backupSchedule = {
    target: 's3://backups',
    passphraseSecret: 'key',
    credentialsSecret: 'keys',
    caSecret: 'roots',
  };
  const the = await controlFixture({
    cluster: [clusterFixture({ spec: { ...clusterFixture().spec, backupSchedule } })],
    secret: [...names, 'other'].map((name) => secretFixture({ spec: { name } })),
  });
  for (const name of names)
    await t.throwsAsync(the.remove('secret', name), { message: /in use by the backup schedule/ });
  await the.remove('secret', 'other');
  await the.remove('config', await the.createFile('config', 'key'));
  const { meta, spec } = the.store.cluster() ?? {};
  await the.updateCluster({ version: meta?.version ?? 0, spec: { ...spec, backupSchedule: {} } });
  for (const name of names) await the.remove('secret', name);
  t.is(the.store.count('secret'), 0);
});

test('the selection of volumes is validated, and the last backups belong to their target', async (t) => {
  const schedule = { target: '/backups', passphraseSecret: 'key' };
  const spec = { ...clusterFixture().spec, backupSchedule: schedule };
  const the = await controlFixture({
    cluster: [clusterFixture({ spec, backupStatus: { lastOfVolumes: ['last'] } })],
    secret: [secretFixture({ spec: { name: 'key', data: Buffer.from('passphrase') } })],
  });
  const set = (volumes: Partial<VolumeBackupSettings>, target = schedule.target) =>
    the.updateCluster({
      version: the.store.cluster()?.meta?.version ?? 0,
      spec: { ...spec, backupSchedule: { ...schedule, target, volumes } },
    });
  for (const [volumes, message] of [
    [{ excluded: ['a'] }, /no volumes are selected/],
    [{ stacks: [''] }, /not the name of a stack/],
    [{ all: true, excluded: ['./cache'] }, /cannot exclude "\.\/cache".*SERVICE:SOURCE/],
    [{ selected: ['data:live'], excluded: ['data'] }, /both selected and excluded/],
  ] satisfies [Partial<VolumeBackupSettings>, RegExp][])
    await t.throwsAsync(set(volumes), { message });
  await set({ stacks: ['blog'], excluded: ['blog_web:./cache'] });
  t.deepEqual(the.store.cluster()?.backupStatus?.lastOfVolumes, ['last']);
  await set({ all: true }, '/elsewhere');
  t.deepEqual(the.store.cluster()?.backupStatus?.lastOfVolumes, []);
});

test('a restic target needs fitting credentials', async (t) => {
  const the = await controlFixture({
    secret: [secretFixture({ spec: { name: 'key', data: Buffer.from('passphrase') } })],
  });
  const schedule = (target: string, credentialsSecret = '') => {
    const { meta, spec } = the.store.cluster() ?? {};
    const backupSchedule = { target, credentialsSecret, passphraseSecret: 'key' };
    return the.updateCluster({ version: meta?.version ?? 0, spec: { ...spec, backupSchedule } });
  };
  await t.throwsAsync(schedule('restic:sftp:nas:shoal', 'key'), { message: /private SSH key/ });
  await t.throwsAsync(schedule('restic:s3:s3.example/bucket'), { message: /S3 credentials/ });
  await t.notThrowsAsync(schedule('restic:/backups'));
});
