// Deploys Compose projects whose directory exists only for the client, or only on one host.

import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { chmodSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import test from 'ava';
import type { VolumeRowJson } from '../../shared/docker/api/volume-overview.ts';
import { digestOf } from '../../shared/shipped/io/package.ts';
import { configureHosts, EditHosts } from '../edits/hosts.ts';
import { failureText, summaryOf } from '../edits/report.ts';
import { runSeed } from '../edits/session.ts';
import { CLI } from '../support/cli.ts';
import { IMAGE, TestCluster, until } from './support/cluster.ts';

const SHOAL = fileURLToPath(new URL('../../deploy/shoal', import.meta.url));
const cluster = new TestCluster('e2e-bind');
const projects = mkdtempSync(join(tmpdir(), 'shoal-binds-'));

test.before(async () => {
  configureHosts(cluster);
  await cluster.up(3, 2);
  await cluster.ok(cluster.host(1), 'swarm update --dispatcher-heartbeat 5s');
  for (const host of cluster.hosts)
    await cluster.exec(host, 'mount', '-t', 'tmpfs', 'none', projects);
});
test.after.always(async () => {
  await cluster.down();
  rmSync(projects, { recursive: true, force: true });
});

function write(project: string, files: Readonly<Record<string, string | Uint8Array>>): void {
  for (const [name, data] of Object.entries(files)) {
    mkdirSync(dirname(join(projects, project, name)), { recursive: true });
    writeFileSync(join(projects, project, name), data);
  }
}

function compose(project: string, services: Readonly<Record<string, object>>): void {
  const idle = { image: IMAGE, entrypoint: ['sleep', '600'], stop_grace_period: '0s' };
  const quick = { update_config: { monitor: '100ms' } };
  const all = Object.entries(services).map(([name, own]) => [
    name,
    { ...idle, ...own, deploy: { ...quick, ...('deploy' in own && (own.deploy as object)) } },
  ]);
  write(project, { 'compose.yaml': JSON.stringify({ services: Object.fromEntries(all) }) });
}

async function stack(
  command: 'deploy' | 'diff' | 'rollback',
  project: string,
  ...flags: string[]
): Promise<string> {
  const args = [
    '-H',
    `unix://${cluster.host(1).socket}`,
    'stack',
    command,
    ...(command === 'rollback' ? [] : ['--resolve-image=never']),
    ...flags,
  ];
  const timeout = command === 'deploy' ? ['--timeout=3m'] : [];
  const options = { cwd: join(projects, project) };
  const { stdout, stderr } = await promisify(execFile)(SHOAL, [...args, ...timeout], options);
  return stdout + stderr;
}

async function shell(service: string, script: string): Promise<string> {
  const [task] = await cluster.running(cluster.host(1), service, 1);
  if (task === undefined) throw new Error(`${service} has no task`);
  const { stdout, stderr } = await cluster.execIn(task, 'sh -c', script);
  return (stdout + stderr).trim();
}

test.serial('random edits lose no data, and every change is announced', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'shoal-edits-'));
  t.teardown(() => rmSync(directory, { recursive: true }));
  const hosts = await EditHosts.open(cluster, directory);
  t.teardown(() => hosts.close());
  const edits = 3;
  const results = await Promise.all(
    [2, 4, 7].map((seed) => runSeed(hosts, { seed, edits, cli: CLI })),
  );
  t.log(summaryOf(results));
  for (const result of results) t.deepEqual(result.violations, [], failureText(result, edits));
  t.true(results.some(({ events }) => events.includes('followed --keep-data')));
});

test.serial('a file that a node has kept is named by the plan or by the verdict', async (t) => {
  const deploy = (conf: string, replicas: number, ...flags: string[]) => {
    write('kept', { 'src/conf': conf });
    const script =
      'if grep -q bad /app/conf && mkdir /app/ran; then echo stamped >>/app/conf; exit 3; fi; exec sleep 600';
    const web = {
      entrypoint: ['sh', '-c', script],
      volumes: ['./src:/app'],
      deploy: {
        replicas,
        labels: { 'shoal.place-copies': 'per-node' },
        update_config: { monitor: '2s', parallelism: 0 },
      },
    };
    compose('kept', { web });
    return stack('deploy', 'kept', ...flags);
  };
  const inAll = async (replicas: number, script: string) => {
    const tasks = await cluster.running(cluster.host(1), 'kept_web', replicas);
    const results = await Promise.all(tasks.map((task) => cluster.execIn(task, 'sh -c', script)));
    return results.map(({ stdout }) => stdout.trim());
  };
  t.teardown(() => cluster.ok(cluster.host(1), 'stack rm kept'));
  await deploy('c1', 3);
  await inAll(3, 'echo task >/app/conf');
  await deploy('c1', 1);
  await inAll(1, 'printf c1 >/app/conf');
  await t.throwsAsync(deploy('c2', 3), { message: /have changed \.\/src\/conf\. / });
  await deploy('c2', 3, '--overwrite-file=src/conf');
  t.deepEqual(await inAll(3, 'cat /app/conf'), ['c2', 'c2', 'c2']);

  await deploy('c2', 1);
  await t.throwsAsync(deploy('bad', 1), {
    message:
      /Not applied: file \.\/src\/conf .*rollback kept --overwrite-file[\s\S]*rolled back, except/,
  });
  await stack('rollback', 'kept', 'kept', '--overwrite-file=./src/conf');
  t.deepEqual(await inAll(1, 'cat /app/conf'), ['c2']);

  // Two rollbacks of the service leave a conflict in the version of the newest release.
  await deploy('c3', 1);
  await cluster.ok(cluster.host(1), 'service rollback -q kept_web');
  await inAll(1, 'echo task >/app/conf');
  await cluster.ok(cluster.host(1), 'service rollback -q kept_web');
  t.notRegex(await deploy('c3', 1, '--overwrite-file=src/conf'), /unchanged/);
  t.deepEqual(await inAll(1, 'cat /app/conf'), ['c3']);
  t.regex(await deploy('c3', 1, '--overwrite-file=src/conf'), /src\/conf has no effect/);
});

test.serial('project files reach the tasks, and a deployment never overwrites data', async (t) => {
  write('app', {
    'run.sh': '#!/bin/sh\necho first',
    'conf/site.conf': 'first',
    'seed/a.txt': 'first',
  });
  chmodSync(join(projects, 'app/run.sh'), 0o4750);
  compose('app', {
    web: { volumes: ['./run.sh:/run.sh:ro', './conf:/conf', './seed:/seed', './data:/etc/data'] },
    worker: { volumes: ['./data/jobs:/jobs', './data:/all:ro'] },
  });
  const preview = await stack('diff', 'app');
  t.regex(preview, /^bind \.\/run\.sh: shipped from the project, read-only$/m);
  t.regex(preview, /^services app_web, app_worker run on one node, because they share \.\/data$/m);
  t.is(await cluster.ok(cluster.host(1), 'secret ls -q'), '');

  await stack('deploy', 'app');
  t.is(
    await shell('app_web', '/run.sh; stat -c %a /run.sh; stat -c "%a %u" /etc/data; ls /etc/data'),
    'first\n750\n755 0\njobs',
  );
  t.is(await shell('app_web', 'echo mine >/seed/b.txt; echo job >/etc/data/jobs/1'), '');
  t.is(await shell('app_worker', 'cat /jobs/1 /all/jobs/1'), 'job\njob');
  t.regex(await stack('diff', 'app'), /^No changes\.$/m);

  write('app', {
    'run.sh': '#!/bin/sh\necho second',
    'conf/site.conf': 'second',
    'seed/a.txt': 'second',
  });
  await stack('deploy', 'app');
  const look = '/run.sh; cat /conf/site.conf; echo; cat /seed/*; cat /etc/data/jobs/1';
  t.is(await shell('app_web', look), 'second\nsecond\nsecondmine\njob');

  await cluster.ok(cluster.host(1), 'service rollback -q app_web');
  t.is(await shell('app_web', look), 'first\nfirst\nfirstmine\njob');

  await shell('app_web', 'printf task >/seed/a.txt');
  const conflict = { message: /have changed \.\/seed\/a\.txt\. .*\nNothing was changed/ };
  await t.throwsAsync(stack('deploy', 'app'), conflict);
  await stack('deploy', 'app', '--keep-file=seed');
  t.is(await shell('app_web', look), 'second\nsecond\ntaskmine\njob');
  t.regex(await stack('diff', 'app'), /^No changes\.$/m);

  const rollback = ['stack', 'rollback', '--to=1', 'app'];
  await t.throwsAsync(cluster.shoal(cluster.host(2), ...rollback), conflict);
  await cluster.shoal(cluster.host(2), ...rollback, '--overwrite-file=./seed/a.txt');
  t.is(await shell('app_web', look), 'first\nfirst\nfirstmine\njob');
});

test.serial('large content is encrypted, and survives the loss of its first copy', async (t) => {
  const data = randomBytes(3 << 20).toString('hex');
  write('big', { 'assets/data': data });
  const placement = { constraints: ['node.role==worker'] };
  compose('big', { web: { volumes: ['./assets:/assets:ro'], deploy: { placement } } });
  await stack('deploy', 'big');
  const sum = `${digestOf(Buffer.from(data))}  /assets/data`;
  t.is(await shell('big_web', 'sha256sum /assets/data'), sum);

  const stateOf = (index: number) => join(dirname(cluster.host(index).socket), 'state');
  const onHost = async (index: number, script: string) =>
    (await cluster.exec(cluster.host(index), 'sh', '-c', script)).stdout.trim();
  for (const index of [1, 2])
    t.is(await onHost(index, `ls ${stateOf(index)}/shipped | wc -l`), '1');
  t.is(await onHost(1, `find ${stateOf(1)}/manager -type f -size +2M`), '');

  const secret = await cluster.ok(cluster.host(1), 'secret ls -q --filter name=big_');
  const copies = () => onHost(3, `grep -c /shipped/${secret.trim()} /proc/mounts`);
  t.is(await copies(), '1');
  await cluster.ok(cluster.host(1), 'service scale -d big_web=0');
  await until('the memory to be freed', async () => (await copies()) === '0');
  await onHost(1, `rm ${stateOf(1)}/shipped/*`);
  await cluster.ok(cluster.host(1), 'service scale -d big_web=1');
  t.is(await shell('big_web', 'sha256sum /assets/data'), sum);

  await cluster.shoal(cluster.host(1), 'stack', 'rm', 'big');
  t.notRegex(await cluster.ok(cluster.host(1), 'secret ls'), /big_/);
});

test.serial('a task starts at once on the only node that has its source', async (t) => {
  const path = join(projects, 'local/media');
  await cluster.exec(cluster.host(2), 'sh', '-c', `mkdir -p ${path}; echo film >${path}/list`);
  compose('local', { player: { volumes: ['./media:/media', '/etc/hostname:/name:ro'] } });
  t.regex(await stack('deploy', 'local'), /^bind \.\/media: host path .*\/media on h2$/m);
  t.is(await shell('local_player', 'cat /media/list'), 'film');
  t.is((await cluster.tasks(cluster.host(1), 'local_player', [])).length, 1);
});

test.serial("an image's volume keeps its data, and an unwritten bind is no data", async (t) => {
  const manager = cluster.host(1);
  await cluster.ok(manager, 'create --name base', IMAGE);
  await cluster.ok(manager, 'commit --change', 'VOLUME /data', 'base', 'declaring:1');
  write('kept', { 'app.conf': 'shipped' });
  // The move would wait five minutes for a task that has written to a new volume and does not listen, because it may be importing.
  const db = { image: 'declaring:1', entrypoint: ['serve'], volumes: ['./app.conf:/app.conf'] };
  compose('kept', { db });
  const unwritten = async () => {
    const listed = await cluster.shoal(manager, 'volume', 'ls', '--format', 'json');
    const Volumes = JSON.parse(listed) as VolumeRowJson[];
    const own = Volumes.filter(({ Name, Copy }) => Name.startsWith('kept_') && Copy === 'current');
    return own.map(({ Name, Unwritten }) => [Name, Unwritten ?? false] as const);
  };
  t.regex(await stack('deploy', 'kept'), /^VOLUME \/data of the image of kept_db: a volume$/m);
  t.is(await shell('kept_db', 'echo row >/data/rows'), '');
  const [[image = '', isImageUnwritten] = [], [, isBindUnwritten] = []] = await unwritten();
  t.deepEqual([isImageUnwritten, isBindUnwritten], [false, true]);
  t.regex(await stack('diff', 'kept'), /^No changes\.$/m);

  const [first] = await cluster.running(manager, 'kept_db', 1);
  const managerId = await cluster.ok(manager, 'info --format {{.Swarm.NodeID}}');
  const other = cluster.host(first?.NodeID === managerId ? 3 : 1);
  await cluster.shoal(manager, 'volume', 'move', image, '--to', other.name);
  t.is(await shell('kept_db', 'cat /data/rows /app.conf'), 'row\nshipped');
  await cluster.ok(manager, 'service scale kept_db=0');
  await t.throwsAsync(cluster.shoal(other, 'volume', 'rm', image), {
    message: /is in use by service kept_db/,
  });
});

test.serial('replicas keep what they have written to a VOLUME, with either client', async (t) => {
  const manager = cluster.host(1);
  await cluster.ok(manager, 'create --name plain', IMAGE);
  await cluster.ok(manager, 'commit --change', 'VOLUME /data /tmp', 'plain', 'uploading:1');
  const inReplicas = async (service: string, script: string) => {
    const tasks = await cluster.running(manager, service, 2);
    const sorted = tasks.toSorted((a, b) => (a.Slot ?? 0) - (b.Slot ?? 0));
    const results = sorted.map((task) => cluster.execIn(task, 'sh -c', script, `${task.Slot}`));
    return (await Promise.all(results)).map(({ stdout }) => stdout.trim());
  };
  const keptVolumes = async (service: string) => {
    const listed = await cluster.shoal(manager, 'volume', 'ls', '--format', 'json');
    return (JSON.parse(listed) as VolumeRowJson[])
      .filter(({ Name, Copy }) => Name.startsWith(`${service}_anon-`) && Copy === 'current')
      .map(({ Name }) => Name);
  };
  const upload = async (service: string) => {
    await inReplicas(service, 'echo $0 >/data/photo; echo $0 >/tmp/photo');
    await until(
      'both volumes to be recorded',
      async () => (await keptVolumes(service)).length === 2,
    );
  };
  const photos = (service: string) => inReplicas(service, 'cat /data/photo /tmp/photo');

  const options = '-d --no-resolve-image --replicas 2 --stop-signal KILL --update-monitor 100ms';
  await cluster.ok(manager, `service create --name bare ${options} --entrypoint serve uploading:1`);
  const web = { image: 'uploading:1', entrypoint: ['serve'], deploy: { replicas: 2 } };
  compose('album', { web });
  t.notRegex(await stack('deploy', 'album'), /starts empty/);
  await Promise.all(['bare', 'album_web'].map(upload));
  t.regex(await stack('diff', 'album'), /^No changes\.$/m);

  compose('album', { web: { ...web, environment: { VERSION: '2' } } });
  const update = 'service update -q --no-resolve-image --force --update-order start-first bare';
  await Promise.all([stack('deploy', 'album'), cluster.ok(manager, update)]);
  for (const service of ['bare', 'album_web']) t.deepEqual(await photos(service), ['1', '2']);

  compose('album', { site: web });
  await t.throwsAsync(stack('deploy', 'album', '--prune'), { message: /--keep-data/ });
  await stack('deploy', 'album', '--prune', '--keep-data', '--allow-downtime');
  t.deepEqual(await photos('album_site'), ['1', '2']);
  await cluster.ok(manager, 'service rm bare album_site');
});

test.serial('a bind source on a hung file system affects only its own containers', async (t) => {
  const [manager, host] = [cluster.host(1), cluster.host(3)];
  const hung = join(projects, 'hung');
  const bind = `--mount type=bind,src=${hung}/data,dst=/data`;
  await cluster.exec(host, 'mkdir', '-p', `${hung}/data`);
  await cluster.ok(
    host,
    `run -d --name always --restart always --stop-timeout 0 ${bind} --entrypoint sleep`,
    IMAGE,
    '600',
  );
  await cluster.ok(host, 'stop always');
  // Each host has its own mount namespace. The FUSE server is a process that never reads the device.
  const options = 'fd=3,rootmode=40000,user_id=0,group_id=0,allow_other';
  const script = `exec 3<>/dev/fuse; mount -i -c -t fuse -o ${options} hung ${hung}; setsid sleep 999 <&- >&- 2>&- & echo $!`;
  const server = (await cluster.exec(host, 'sh', '-c', script)).stdout.trim();
  t.teardown(async () => void (await cluster.exec(host, 'kill', server)));
  const timeout = `cannot access ${hung}/data: the file system did not respond`;

  await cluster.create(
    manager,
    'hung',
    `-d --replicas 8 --constraint node.hostname==${host.name} ${bind}`,
  );
  const starts = [cluster.docker(host, 'start always'), cluster.docker(host, `run ${bind}`, IMAGE)];
  await cluster.create(manager, 'beside', `-d --constraint node.hostname==${host.name}`);
  const [beside] = await cluster.running(manager, 'beside', 1);
  await cluster.ok(host, 'system df');
  await cluster.ok(host, 'container prune -f --filter label=none');
  for (const { stderr } of await Promise.all(starts)) t.true(stderr.includes(timeout), stderr);
  await until('a task to fail', async () =>
    (await cluster.ok(manager, 'service ps --no-trunc hung')).includes(timeout),
  );
  t.is((await cluster.running(manager, 'beside', 1))[0]?.ID, beside?.ID);

  // The new shoald starts the container with the restart policy again.
  await cluster.local('kill', '--host', host.name, '--only', 'agent');
  await until('the host to answer', async () => (await cluster.docker(host, 'info')).code === 0);
  t.is(await cluster.ok(host, 'run --rm --entrypoint echo', IMAGE, 'works'), 'works');
  await cluster.ok(manager, 'service rm hung beside');
});
