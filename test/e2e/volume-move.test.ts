// Moves a volume between real hosts from a manager that has neither copy, and checks that its tasks follow it.
import { spawn } from 'node:child_process';
import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import test from 'ava';
import { IMAGE, type TaskView, TestCluster, until } from './support/cluster.ts';

const SHOAL = fileURLToPath(new URL('../../deploy/shoal', import.meta.url));
const cluster = new TestCluster('e2e-vmv');

test.before(() => cluster.up(3, 1));
test.after.always(() => cluster.down());

/** Waits until the task of the service `db` runs on this host, and returns it. */
function runsOn(hostname: string): Promise<TaskView> {
  const manager = cluster.host(1);
  return until(`db on ${hostname}`, async () => {
    const node = (await cluster.nodes(manager)).find(
      ({ Description }) => Description.Hostname === hostname,
    );
    const [task] = await cluster.running(manager, 'db', 1);
    return task?.NodeID === node?.ID ? task : undefined;
  });
}

test.serial('a volume move copies all files intact, and the task resumes with them', async (t) => {
  const manager = cluster.host(1);
  await cluster.create(
    manager,
    'db',
    '-d --no-resolve-image --constraint node.role==worker --mount type=volume,source=data,target=/data',
    ...['sh', '-c'],
    'trap "echo stopped >>/data/log; exit" TERM; echo started >>/data/log; sleep 1d & wait',
  );
  const [first] = await cluster.running(manager, 'db', 1);
  const nodes = await cluster.nodes(manager);
  const from = nodes.find(({ ID }) => ID === first?.NodeID)?.Description.Hostname ?? '';
  const to = from === 'h2' ? 'h3' : 'h2';
  const task = await runsOn(from);
  const made = await cluster.execIn(
    task,
    'sh -c',
    'cd /data && echo a >file && chown 70:71 file && chmod 640 file && ln file again && ln -s file link && dd if=/dev/zero of=sparse bs=1 count=1 seek=50M && touch -d "2001-02-03 04:05:06" file',
  );
  t.is(made.code, 0, made.stderr);

  await t.throwsAsync(() => cluster.shoal(manager, 'volume', 'move', 'data', '--to', 'h1'), {
    message: /node h1 cannot run tasks of service db: constraint/,
  });
  const said = await cluster.shoal(manager, 'volume', 'move', 'data', '--to', to);
  t.regex(
    said,
    new RegExp(
      `moved volume data to ${to}\nservice db resumes on ${to}\nthe original volume remains on ${from}`,
    ),
  );
  const next = await runsOn(to);
  const look = 'cd /data; cat log; stat -c "%u %g %a %h %y" file; readlink link; du -k sparse';
  const { stdout } = await cluster.execIn(next, 'sh -c', look);
  t.regex(stdout, /^started\nstopped\nstarted\n70 71 640 2 2001-02-03 04:05:06.*\nfile\n\d{1,2}\t/);

  await cluster.ok(manager, 'service update -d --force db');
  const after = await until('the next task', async () => {
    const [task] = await cluster.running(manager, 'db', 1);
    return task?.ID === next.ID ? undefined : task;
  });
  t.is(after.NodeID, next.NodeID);
  t.regex(await cluster.shoal(manager, 'audit'), new RegExp(`move ${next.NodeID} +location +data`));
});

test.serial(
  'Ctrl-C during a volume move leaves the task in place and no data on the target host',
  async (t) => {
    const manager = cluster.host(1);
    const [task] = await cluster.running(manager, 'db', 1);
    const at = (await cluster.nodes(manager)).find(({ ID }) => ID === task?.NodeID);
    const from = at?.Description.Hostname ?? '';
    const big = 'dd if=/dev/urandom of=/data/big bs=1M count=300';
    t.is((await cluster.execIn(await runsOn(from), 'sh -c', big)).code, 0);
    const args = ['volume', 'move', 'data', '--from', from, '--to', 'h1'];
    await cluster.ok(manager, 'service update -d --constraint-rm node.role==worker db');
    await runsOn(from);
    const moving = spawn(SHOAL, ['--host', `unix://${manager.socket}`, ...args]);
    let said = '';
    moving.stderr.on('data', (data) => {
      said += data;
    });
    const volumes = join(dirname(manager.socket), 'state/volumes');
    await until(
      'the copy to begin',
      async () => (await readdir(join(volumes, '.staged'))).length > 0,
      60_000,
    );
    moving.kill('SIGINT');
    t.is(await new Promise((resolve) => moving.once('close', resolve)), 1);
    t.regex(said, /interrupted: volume data was not moved/);
    await runsOn(from);
    t.deepEqual(await readdir(join(volumes, '.staged')), []);
    t.deepEqual(await readdir(volumes), ['.staged']);

    await cluster.shoal(manager, ...args, '--remove-source');
    const { stdout } = await cluster.execIn(await runsOn('h1'), 'stat -c %s /data/big');
    t.is(Number(stdout), 300 * 2 ** 20);
    const old = cluster.hosts.find(({ name }) => name === from);
    t.false((await readdir(join(dirname(old?.socket ?? ''), 'state/volumes'))).includes('data'));
  },
);

test.serial('--keep-data carries every logged write to a renamed volume and back', async (t) => {
  const manager = cluster.host(1);
  const directory = await mkdtemp(join(tmpdir(), 'shoal-carry-'));
  t.teardown(() => rm(directory, { recursive: true }));
  // The task numbers its writes, and logs each one afterwards. It writes once more when it stops. It listens on the
  // image's port, because its stop would otherwise wait for the end of an import.
  const script =
    'httpd; w() { n=$$(($$(cat /data/n || echo 0) + 1)); echo $$n >/data/n; echo wrote $$n; }; trap stop=1 TERM; until [ "$$stop" ]; do w; sleep 0.1; done; w';
  const deploy = async (volume: string, ...flags: string[]) => {
    const monitor = { monitor: '100ms' };
    const writer = {
      image: IMAGE,
      command: ['sh', '-c', script],
      volumes: [`${volume}:/data`],
      deploy: { update_config: monitor, rollback_config: monitor },
    };
    const file = join(directory, 'compose.yaml');
    await writeFile(file, JSON.stringify({ services: { writer }, volumes: { [volume]: {} } }));
    const given = ['-c', file, '--resolve-image', 'never', ...flags];
    return cluster.shoal(manager, 'stack', 'deploy', ...given, 'keep');
  };
  await deploy('old');
  await t.throwsAsync(deploy('new'), { message: /add --keep-data/ });
  await deploy('new', '--keep-data');
  t.regex(await deploy('new'), /unchanged since release 2/);
  await cluster.shoal(manager, 'stack', 'rollback', '--keep-data', 'keep');

  const log = await cluster.ok(manager, 'service logs keep_writer');
  const writes = [...log.matchAll(/^(\S+) .* wrote (\d+)$/gm)];
  const numbers = writes.map(([, , number]) => Number(number)).sort((a, b) => a - b);
  t.is(new Set(writes.map(([, task]) => task)).size, 3);
  t.deepEqual(
    numbers,
    numbers.map((_, index) => index + 1),
  );
  t.regex(await cluster.shoal(manager, 'volume', 'ls', '--all'), /keep_new.*keep_old-outdated-/s);
  t.notRegex(await cluster.shoal(manager, 'volume', 'ls'), /^keep_(new|old-)/m);
  await cluster.shoal(manager, 'volume', 'rm', '--outdated', 'keep_old');
  const listed = await cluster.shoal(manager, 'volume', 'ls', '--all');
  t.deepEqual(listed.match(/^keep_(new|old)\S*/gm), ['keep_old']);
  await cluster.shoal(manager, 'stack', 'rm', 'keep');
});

test.serial('the last ready replica moves only with --allow-downtime', async (t) => {
  const [h1, h2] = [cluster.host(1), cluster.host(2)];
  await cluster.ok(h2, `create --name base ${IMAGE} true`);
  await cluster.ok(h2, 'commit base only-on-h2:1');
  for (const name of ['h1', 'h3']) await cluster.ok(h1, `node update --availability pause ${name}`);
  await cluster.ok(
    h1,
    'service create -d --name pair --replicas 2 --stop-grace-period 1s -e SLOT={{.Task.Slot}}',
    ...['--mount', 'src=pair-{{.Task.Slot}},dst=/data', '--health-cmd', 'test $SLOT = 1'],
    ...['--health-interval', '1s', '--health-start-interval', '1s', '--health-start-period', '1h'],
    ...['only-on-h2:1', 'sleep', '1d'],
  );
  const readyTask = () =>
    cluster.ok(h1, 'service ps pair --filter name=pair.1 --format', '{{.Node}} {{.CurrentState}}');
  const readyOn = (name: string) =>
    until(`pair.1 on ${name}`, async () => (await readyTask()).includes(`${name} Running`));
  await readyOn('h2');
  await cluster.ok(h1, 'node update --availability active h3');

  const move = ['volume', 'move', 'pair-1', '--to', 'h3'];
  await t.throwsAsync(cluster.shoal(h1, ...move), {
    message: /would have 0 of 2 replicas ready.*--allow-downtime/,
  });
  t.regex(await readyTask(), /^h2 Running/);
  await cluster.shoal(h1, ...move, '--allow-downtime');
  await readyOn('h3');

  await t.throwsAsync(cluster.shoal(h1, 'node', 'drain', 'h3', '--wait', '--deadline', '1s'), {
    message: /cannot move yet: .*shoal node drain h3 --allow-downtime/,
  });
  t.regex(await readyTask(), /^h3 Running/);
  await cluster.shoal(h1, 'node', 'drain', 'h3', '--wait', '--allow-downtime');
  await readyOn('h2');
});
