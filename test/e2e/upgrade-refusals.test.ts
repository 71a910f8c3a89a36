// Leaves the worker of an old cluster behind while its manager is stopped and started with this version.
import { readFileSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import test from 'ava';
import { UPGRADE_NODE, UPGRADE_WAYS } from '../../shared/upgrade-path.ts';
import { releasedVersion } from '../support/released-version.ts';
import { type Host, TestCluster, until } from './support/cluster.ts';
import { awaitMigration } from './support/upgrade-format.ts';

const ROOT = resolve(import.meta.dirname, '../..');
const cluster = new TestCluster('e2e-upre', { SHOAL_LOCAL_RESOLVER: '127.0.0.1' });
const pathOf = ({ socket }: Host, name: string) => join(dirname(socket), name);
test.afterEach.always(() => cluster.down());

async function rebootWithThisVersion(host: Host): Promise<void> {
  await cluster.local('stop', '--host', host.name);
  writeFileSync(pathOf(host, 'root'), ROOT);
  await cluster.local('start', '--host', host.name);
}

for (const commit of ['faa161a', 'a48e61f88']) {
  test.serial(`a worker of ${commit} is refused, and loses nothing`, async (t) => {
    await cluster.up(2, 1, '--root', releasedVersion(commit));
    const [h1, h2] = [cluster.host(1), cluster.host(2)];
    const flags = '-d --constraint node.hostname==h2 --mount type=volume,src=db,dst=/data';
    await cluster.create(h1, 'db', flags, 'sh', '-c', 'echo start >>/data/rows; exec serve');
    await cluster.running(h1, 'db', 1);
    const state = async () => [
      await cluster.ok(h2, 'ps -q'),
      await cluster.ok(h2, 'info -f {{.Swarm.NodeID}}'),
    ];
    const before = await state();
    const refusal = await t.throwsAsync(cluster.shoal(h1, 'cluster', 'upgrade', '--no-backup'));
    t.true(refusal.message.includes(UPGRADE_WAYS), refusal.message);

    await rebootWithThisVersion(h1);
    await awaitMigration(cluster);
    await until('the worker to log the remedy', async () =>
      readFileSync(pathOf(h2, 'shoald.log'), 'utf8').includes('but this cluster requires'),
    );
    await until('the node to be listed with the reason', async () =>
      /h2 .*Down \(version too old\)/.test(await cluster.shoal(h1, 'node', 'ls')),
    );
    await until('the problem to have the remedy', async () => {
      const { text } = await cluster.api(h1, 'GET', '/problems');
      return text.includes(JSON.stringify(UPGRADE_NODE));
    });
    t.deepEqual(await state(), before);

    await rebootWithThisVersion(h2);
    const rows = await until('db to start again', async () => {
      const [task] = await cluster.running(h1, 'db', 1);
      const { stdout = '' } = task ? await cluster.execIn(task, 'cat /data/rows') : {};
      return (stdout.match(/start/g)?.length ?? 0) > 1;
    });
    t.true(rows);
    t.is((await state())[1], before[1]);
  });
}
