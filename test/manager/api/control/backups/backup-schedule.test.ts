import test from 'ava';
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
