// The first write to a bind or to an image's volume decides whether its task waits for its host.

import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import test from 'ava';
import { type Host, IMAGE, spread, TestCluster, until } from './support/cluster.ts';

const SHOAL = fileURLToPath(new URL('../../deploy/shoal', import.meta.url));
const cluster = new TestCluster('e2e-unwr');
const directory = mkdtempSync(join(tmpdir(), 'shoal-unwritten-'));
const projects = join(directory, 'projects');

test.before(async () => {
  // shoald runs this program only on a host that has the run directory of systemd.
  const systemctl = '#!/bin/sh\n[ "$1" != is-system-running ] || echo stopping\nexit 1\n';
  writeFileSync(join(directory, 'systemctl'), systemctl, { mode: 0o755 });
  mkdirSync(projects);
  await cluster.up(3, 1, '--path', `h3=${directory}`);
  for (const host of cluster.hosts)
    await cluster.exec(host, 'mount', '-t', 'tmpfs', 'none', projects);
});
test.after.always(async () => {
  await cluster.down();
  rmSync(directory, { recursive: true, force: true });
});

/** Deploys a project in which each service has a file with its name. */
async function deploy(project: string, services: Readonly<Record<string, object>>): Promise<void> {
  const cwd = join(projects, project);
  mkdirSync(cwd);
  const idle = { image: IMAGE, entrypoint: ['sleep', '600'], stop_grace_period: '0s' };
  const all = Object.entries(services).map(([name, own]) => {
    writeFileSync(join(cwd, name), 'shipped\n');
    const given = 'deploy' in own ? (own.deploy as object) : {};
    return [name, { ...idle, ...own, deploy: { update_config: { monitor: '100ms' }, ...given } }];
  });
  writeFileSync(join(cwd, 'compose.yaml'), JSON.stringify({ services: Object.fromEntries(all) }));
  const args = ['-H', `unix://${cluster.host(1).socket}`, 'stack', 'deploy', '--timeout=3m'];
  await promisify(execFile)(SHOAL, args, { cwd });
}

/** Runs a script in each task of a service, and returns the outputs. */
async function shell(service: string, count: number, script: string): Promise<string[]> {
  const tasks = await cluster.running(cluster.host(1), service, count);
  const outputs = await Promise.all(tasks.map((task) => cluster.execIn(task, 'sh -c', script)));
  return outputs.map(({ stdout, stderr }) => (stdout + stderr).trim());
}

async function runsOn(service: string, host: Host): Promise<boolean> {
  const listed = await cluster.ok(
    cluster.host(1),
    `service ps ${service} --filter desired-state=running --format`,
    '{{.Node}} {{.CurrentState}}',
  );
  return listed.startsWith(`${host.name} Running`);
}

test.serial('replicas with a bind stay spread until one of them writes data', async (t) => {
  const manager = cluster.host(1);
  await deploy('code', { web: { volumes: ['.:/app'], deploy: { replicas: 3 } } });
  await shell('code_web', 3, 'cd /app; mkdir log tmp; date >log/web; date >tmp/a; echo 1 >web.pid');
  await cluster.ok(manager, 'service update --force --update-parallelism 0 code_web');
  const tasks = await cluster.running(manager, 'code_web', 3);
  t.deepEqual(spread(tasks), [1, 1, 1]);

  const writer = tasks.at(-1);
  if (writer === undefined) return;
  await cluster.execIn(writer, 'sh -c', 'echo photo >/app/upload');
  await until('the replicas to join the written copy', async () =>
    (await cluster.running(manager, 'code_web', 3)).every(({ NodeID }) => NodeID === writer.NodeID),
  );
  t.deepEqual(await shell('code_web', 3, 'cat /app/upload'), ['photo', 'photo', 'photo']);
  await cluster.ok(manager, 'service rm code_web');
});

test.serial(
  'a task waits for a stopped host only if it has written, also at the last moment',
  async (t) => {
    const [manager, first, second] = [cluster.host(1), cluster.host(2), cluster.host(3)];
    await cluster.ok(
      manager,
      'run --name base --entrypoint sh',
      IMAGE,
      '-c',
      'mkdir /v; date >/v/a',
    );
    await cluster.ok(manager, 'commit --change', 'VOLUME /v', 'base', 'seeding:1');
    const service = (name: string) => ({
      volumes: [`./${name}:/file`],
      deploy: { placement: { constraints: ['node.role==worker'] } },
    });
    await cluster.ok(manager, 'node update --availability pause', second.name);
    const script = "trap 'sleep 1; echo late >/file; exit' TERM; sleep 600 & wait";
    await deploy('app', {
      idle: { ...service('idle'), image: 'seeding:1' },
      early: service('early'),
      late: { ...service('late'), entrypoint: ['sh', '-c', script], stop_grace_period: '60s' },
    });
    await cluster.ok(manager, 'node update --availability active', second.name);

    // Without systemd, the containers are killed with their host.
    await shell('app_early', 1, 'echo early >/file');
    await cluster.local('stop', '--host', first.name);
    for (const name of ['app_idle', 'app_late'])
      await until(`${name} to fail over`, () => runsOn(name, second));
    t.false(await runsOn('app_early', second));
    await cluster.local('start', '--host', first.name);
    await until('app_early to return', () => runsOn('app_early', first));
    t.deepEqual(await shell('app_early', 1, 'cat /file'), ['early']);

    // At a system shutdown, shoald stops the containers after it has closed its session.
    await cluster.exec(second, 'mkdir', '-p', '/run/systemd/system');
    await cluster.local('stop', '--host', second.name);
    await until('app_idle to fail over', () => runsOn('app_idle', first));
    t.false(await runsOn('app_late', first));
    await cluster.local('start', '--host', second.name);
    await until('app_late to return', () => runsOn('app_late', second));
    t.deepEqual(await shell('app_late', 1, 'cat /file'), ['late']);
  },
);
