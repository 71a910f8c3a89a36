// Kills and upgrades the daemons of hosts with different containerd versions, and checks that a service keeps running.
import { writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import test from 'ava';
import { containerdFolder } from '../support/containerd.ts';
import { IMAGE, TestCluster, until } from './support/cluster.ts';

const cluster = new TestCluster('e2e-ctrd');
const COMPONENTS = '{{json .Server.Components}}';
/** h1 uses the installed containerd, which is 1.6 on Debian 12. */
const FOLDERS = { h2: containerdFolder('1.7'), h3: containerdFolder('2') };
test.before(() =>
  cluster.up(
    3,
    3,
    ...Object.entries(FOLDERS).flatMap(([host, path]) => ['--path', `${host}=${path}`]),
  ),
);
test.after.always(() => cluster.down());

test('a service keeps its containers when each daemon exits, and during an upgrade', async (t) => {
  const manager = cluster.host(1);
  await cluster.ready(manager, 3);
  await cluster.ok(manager, 'service create --name steady --mode global --publish 8081:80', IMAGE);
  const pids = async () =>
    (await cluster.running(manager, 'steady', 3))
      .map(({ ID, Status }) => `${ID} ${Status.ContainerStatus?.PID}`)
      .sort();
  const before = await pids();
  const versions = await Promise.all(
    cluster.hosts.map(async (host) => {
      const version = await cluster.docker(host, 'version', '-f', COMPONENTS);
      return /"containerd","Version":"v?(\d+\.\d+)/.exec(version.stdout)?.[1];
    }),
  );
  t.is(new Set(versions).size, 3, `each host has a version of its own: ${versions}`);

  const killed = async (hosts: typeof cluster.hosts, part: string) => {
    await Promise.all(
      hosts.map(({ name }) => cluster.local('kill', '--host', name, '--only', part)),
    );
    for (const host of hosts) {
      await until(
        `${host.name} to be back`,
        async () => (await cluster.docker(host, 'node ls')).code === 0,
      );
    }
    await cluster.ready(manager, 3);
    t.deepEqual(await pids(), before, `after the kill of ${part}`);
    for (const { address } of hosts) {
      await until('the port to answer', () =>
        cluster.fetchFrom(manager, `http://${address}:8081/cgi-bin/index.cgi`),
      );
    }
  };
  for (const part of ['agent', 'manager', 'containerd']) await killed(cluster.hosts, part);

  // Simulate a package upgrade by changing which binary PATH resolves to at the daemons' next start.
  const oldest = cluster.host(1);
  await writeFile(join(dirname(oldest.socket), 'path'), FOLDERS.h3);
  // Restart shoald again at the end, because it reads the containerd version at startup.
  for (const part of ['agent', 'containerd', 'agent']) await killed([oldest], part);
  const version = await cluster.docker(oldest, 'version', '-f', COMPONENTS);
  t.regex(version.stdout, /"containerd","Version":"v?2/);
});
