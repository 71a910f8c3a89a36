// Tests access from managers to tasks on any host, with the docker CLI and the shoal command.

import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import test from 'ava';
import type { RecommendationJson } from '../../shared/docker/api/advice.ts';
import type { ProblemsJson } from '../../shared/docker/api/problems.ts';
import { type Host, PAGE, type TaskView, TestCluster, until } from './support/cluster.ts';

const SHOAL = fileURLToPath(new URL('../../deploy/shoal', import.meta.url));
const cluster = new TestCluster('e2e-rel');
/** The task on the third host, which is a worker. */
let far: TaskView;
let folder = '';

test.before(async () => {
  folder = await mkdtemp(join(tmpdir(), 'shoal-relay-'));
  await cluster.up(3, 2);
  const manager = cluster.host(1);
  await cluster.create(manager, 'web', '-d --mode global');
  const tasks = await cluster.running(manager, 'web', 3);
  const worker = (await cluster.nodes(manager)).find(({ ManagerStatus }) => !ManagerStatus);
  const found = tasks.find(({ NodeID }) => NodeID === worker?.ID);
  if (found === undefined) throw new Error('no task on the worker');
  far = found;
});
test.after.always(async () => {
  await cluster.down();
  await rm(folder, { recursive: true, force: true });
});

const containerOf = (task: TaskView) => task.Status.ContainerStatus?.ContainerID ?? '';

type Ran = Readonly<{ code: number | null; stdout: Buffer; stderr: string }>;

/** Runs `shoal` against a host. */
function start(host: Host, args: readonly string[]) {
  return spawn(SHOAL, ['--host', `unix://${host.socket}`, ...args]);
}

function shoal(host: Host, args: readonly string[], input?: Uint8Array): Promise<Ran> {
  const child = start(host, args);
  const output: Buffer[] = [];
  let stderr = '';
  child.stdout.on('data', (data: Buffer) => output.push(data));
  child.stderr.on('data', (data: Buffer) => {
    stderr += data;
  });
  child.stdin.on('error', () => undefined);
  child.stdin.end(input);
  return new Promise((resolve) =>
    child.once('close', (code) => resolve({ code, stdout: Buffer.concat(output), stderr })),
  );
}

test.serial("docker on any manager reaches a task's container on another host", async (t) => {
  const id = containerOf(far);
  for (const manager of [cluster.host(1), cluster.host(2)]) {
    const ran = await cluster.docker(manager, `exec ${id} sh -c`, 'echo out; echo err >&2; exit 7');
    t.deepEqual(ran, { code: 7, stdout: 'out\n', stderr: 'err\n' });
    t.is(await cluster.ok(manager, `exec ${id.slice(0, 12)} hostname`), id.slice(0, 12));
    t.is(await cluster.ok(manager, `inspect ${id} --format {{.State.Status}}`), 'running');
    t.regex(await cluster.ok(manager, `top ${id}`), /httpd/);
  }
  const file = join(folder, 'data');
  const bytes = randomBytes(5_000_000);
  await writeFile(file, bytes);
  await cluster.ok(cluster.host(1), `cp ${file} ${id}:/tmp/data`);
  await cluster.ok(cluster.host(2), `cp ${id}:/tmp/data ${file}.back`);
  t.true(bytes.equals(await readFile(`${file}.back`)));
  // A worker can reach its own task's container, but no container on another host.
  t.is(await cluster.ok(cluster.host(3), `exec ${id} hostname`), id.slice(0, 12));
  const [near] = (await cluster.tasks(cluster.host(1), 'web')).filter(({ ID }) => ID !== far.ID);
  const refused = await cluster.docker(cluster.host(3), `exec ${near && containerOf(near)} true`);
  t.regex(refused.stderr, /No such container/);
  const missing = await cluster.docker(cluster.host(1), 'exec abcdef012345 true');
  t.regex(missing.stderr, /No such container: abcdef012345/);
});

test.serial('shoal exec handles exit codes, end of input, binary data and Ctrl-C', async (t) => {
  const manager = cluster.host(1);
  const bytes = randomBytes(3_000_000);
  const copied = await shoal(manager, ['exec', '-i', 'web.h3', 'cat'], bytes);
  t.is(copied.code, 0, copied.stderr);
  t.true(bytes.equals(copied.stdout));
  const ran = await shoal(manager, [
    ...['exec', '-u', 'www', '-e', 'A=b', '-w', '/tmp', far.ID],
    ...['sh', '-c', 'id -u; pwd; echo $A >&2; exit 5'],
  ]);
  t.deepEqual([ran.code, ran.stdout.toString(), ran.stderr], [5, '1000\n/tmp\n', 'b\n']);
  t.like(await shoal(manager, ['exec', 'web.h9', 'true']), {
    code: 1,
    stderr: 'shoal: task web.h9 not found: use web.h1, web.h2, web.h3\n',
  });

  const sleeper = start(manager, ['exec', 'web.h3', 'sleep', '4321']);
  await until('the command to run', () => runs('sleep 4321'));
  sleeper.kill('SIGINT');
  const code = await new Promise((resolve) => sleeper.once('close', resolve));
  t.is(code, 130);
  await until('the command to end', async () => !(await runs('sleep 4321')));
});

/** Reports whether the worker's task has a process with this command line. */
async function runs(command: string): Promise<boolean> {
  const { stdout } = await cluster.docker(cluster.host(3), `exec ${containerOf(far)} ps`);
  return stdout.includes(command);
}

test.serial(
  'a terminal has the requested size, and its process exits when the terminal closes',
  async (t) => {
    const line = `${SHOAL} --host unix://${cluster.host(2).socket} exec -it web.h3`;
    const inTerminal = (command: string) =>
      spawn('script', ['-qec', `stty rows 33 cols 101; ${line} ${command}`, '/dev/null']);
    // The terminal's size is set shortly after the terminal is created.
    const sized = inTerminal('sh -c "until stty size | grep 101; do sleep 0.1; done"');
    let text = '';
    sized.stdout.on('data', (data) => {
      text += data;
    });
    await new Promise((resolve) => sized.once('close', resolve));
    t.regex(text, /33 101/);

    const left = inTerminal('sh -c "sleep 8765; true"');
    await until('the command to run', () => runs('sleep 8765'));
    left.kill('SIGKILL');
    await until('the command to end', async () => !(await runs('sleep 8765')));
  },
);

test.serial('shoal cp and shoal port-forward reach a task', async (t) => {
  const manager = cluster.host(2);
  const page = join(folder, 'page');
  await writeFile(page, 'a page');
  t.is((await shoal(manager, ['cp', page, 'web.h3:/www/'])).stderr, '');
  const back = join(folder, 'www');
  t.is((await shoal(manager, ['cp', 'web.h3:/www', back])).stderr, '');
  t.is(await readFile(join(back, 'page'), 'utf8'), 'a page');

  const forward = start(manager, ['port-forward', 'web.h3', ':80', ':81']);
  t.teardown(() => forward.kill());
  let said = '';
  const addresses = await new Promise<string[]>((resolve) => {
    forward.stdout.on('data', (data) => {
      said += data;
      const found = [...said.matchAll(/^(\S+:\d+) forwards to port 8[01] of web.h3$/gm)];
      if (found.length === 2) resolve(found.map(([, address = '']) => address));
    });
  });
  const answer = await fetch(`http://${addresses[0]}${PAGE}`);
  t.regex(await answer.text(), new RegExp(containerOf(far).slice(0, 12)));
  const complaint = new Promise((resolve) => forward.stderr.once('data', resolve));
  await t.throwsAsync(() => fetch(`http://${addresses[1]}/`));
  t.regex(String(await complaint), /cannot connect to port 81: Connection refused/);
});

test.serial("shoal attach returns a task's output and exit code", async (t) => {
  const manager = cluster.host(1);
  await cluster.create(
    manager,
    'talker',
    '-d --restart-condition none --constraint node.hostname==h3',
    ...['sh', '-c', 'while [ ! -e /tmp/go ]; do echo waiting; sleep 0.2; done; exit 6'],
  );
  await cluster.running(manager, 'talker', 1);
  const attached = start(manager, ['attach', 'talker']);
  await new Promise((resolve) => attached.stdout.once('data', resolve));
  t.is((await shoal(manager, ['exec', 'talker', 'touch', '/tmp/go'])).code, 0);
  t.is(await new Promise((resolve) => attached.once('close', resolve)), 6);
});

test.serial("the audit log and the host's events record each action and its caller", async (t) => {
  t.is((await shoal(cluster.host(1), ['exec', 'web.h3', 'echo', 'noted'])).code, 0);
  const { stdout } = await shoal(cluster.host(2), ['audit', '--format', 'json']);
  const lines = JSON.parse(stdout.toString()) as { Action: string; Command: string }[];
  t.like(
    lines.find(({ Command }) => Command === 'echo noted'),
    { Who: 'root', Host: 'h1', Action: 'exec', Kind: 'task', ID: far.ID, Result: 'done' },
  );
  // Retry, because the docker CLI truncates times to whole seconds.
  const event = await until('the event', async () => {
    const events = await cluster.ok(cluster.host(3), 'events --since 10m --until 0s');
    return events.split('\n').find((each) => each.includes('exec_create: echo noted'));
  });
  t.regex(event, /by=root.*from=\S+/);
});

test.serial(
  'an OOM kill on a worker is explained, and the recommended limit fixes it',
  async (t) => {
    const manager = cluster.host(2);
    const flags = '-d --constraint node.role==worker --limit-memory 16m --restart-delay 1h';
    const script =
      'echo loading; dd if=/dev/zero of=/dev/null bs=60M count=1 || exit; echo loaded; sleep 1h';
    await cluster.create(manager, 'hungry', `${flags} --stop-grace-period 0s`, 'sh', '-c', script);
    const explained = await until('the failure and its log', async () => {
      const text = (await shoal(manager, ['service', 'explain', 'hungry'])).stdout.toString();
      return /backoff.*\| loading/s.test(text) ? text : undefined;
    });
    t.regex(explained, /on h3, .*: exit code 137 \(SIGKILL\): out of memory \(limit 16 MiB\)/);
    const { Evidence, Command } = await until("the worker's usage", async () => {
      const { stdout } = await shoal(manager, [
        'service',
        'recommend',
        'hungry',
        '--format',
        'json',
      ]);
      const all = JSON.parse(stdout.toString()) as (RecommendationJson & { Command: string })[];
      return all.find(({ Nodes }) => Nodes.Reporting === 1);
    });
    t.true(Evidence.OOMKills > 0);
    t.is(Evidence.OOMKillBytes, 16 << 20);
    await cluster.ok(manager, `${Command.replace('docker ', '')} -d --restart-delay 1s`);
    await until('a task that has loaded', async () =>
      (await cluster.docker(manager, 'service logs hungry')).stdout.includes('loaded'),
    );
  },
);

test.serial(
  'a leak on a full worker spares a larger task with data, and is reported',
  async (t) => {
    const [manager, worker] = [cluster.host(2), cluster.host(3)];
    await cluster.ok(manager, 'service rm hungry');
    await cluster.resize(worker, 200);
    const flags = '-d --constraint node.role==worker --stop-grace-period 0s';
    const hold = 'dd if=/dev/zero bs=110M count=1 | { head -c 1 >/data/ready; sleep 1h; }';
    const volume = '--mount type=volume,source=store,target=/data';
    await cluster.create(manager, 'store', `${flags} ${volume}`, 'sh', '-c', hold);
    const [store] = (await cluster.running(manager, 'store', 1)) as [TaskView];
    await until(
      'the memory to be used',
      async () => (await cluster.execIn(store, 'test -s /data/ready')).code === 0,
    );
    // Only a child is killed. The task itself then completes.
    const leak = 'dd if=/dev/zero of=/dev/null bs=300M count=1; true';
    await cluster.create(manager, 'leak', `${flags} --restart-condition none`, 'sh', '-c', leak);
    const problem = await until('the problem', async () => {
      const { Problems } = (await cluster.api(manager, 'GET', '/problems')).body as ProblemsJson;
      return Problems.find(({ Kind }) => Kind === 'node-out-of-memory');
    });
    t.regex(
      problem.Cause,
      /200MiB of memory ran out.* chose leak\. The largest users were store \(1\d\dMiB\), leak/,
    );
    await until('the leaking task to complete', async () =>
      (await cluster.tasks(manager, 'leak', [])).some(({ Status }) => Status.State === 'complete'),
    );
    t.is(await cluster.ok(worker, 'inspect -f {{.State.OOMKilled}}', containerOf(store)), 'false');

    const labels =
      '--label-add resources.cpu-shares=2048 --label-add resources.automatic-oom-score=false';
    await cluster.ok(manager, `service update -d ${labels} store`);
    const read = 'cd /sys/fs/cgroup; cat /proc/1/oom_score_adj cpu/cpu.shares cpu.weight';
    await until('the same task to have the new priority', async () =>
      /^0\n(2048|200)\n$/.test((await cluster.execIn(store, 'sh -c', read)).stdout),
    );
  },
);
