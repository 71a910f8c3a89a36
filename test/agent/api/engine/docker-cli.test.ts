// Runs the unmodified docker CLI against the API with the real control plane. The tests are skipped if no docker CLI is
// installed, since api.test.ts covers the same routes.

import { spawnSync } from 'node:child_process';
import { setTimeout as delay } from 'node:timers/promises';
import anyTest, { type ExecutionContext, type TestFn } from 'ava';
import { ShoalError } from '../../../../shared/errors.ts';
import { containerConfig } from '../../../support/container-config.ts';
import { EngineHost } from '../../../support/engine-host.ts';

type Context = { host: EngineHost };
const hasDocker = spawnSync('docker', ['--version']).status === 0;
const test = (hasDocker ? anyTest.serial : anyTest.skip) as TestFn<Context>;

if (hasDocker) {
  (anyTest as TestFn<Context>).before(async (t) => {
    t.context.host = await EngineHost.start();
    const line = (stream: 1 | 2, data: string) => ({
      stream,
      at: '2026-01-01T00:00:00.000000001Z',
      data: new TextEncoder().encode(data),
      partial: false,
    });
    t.context.host.runtime.lines.push(line(1, 'hello'), line(2, 'oops'));
  });
  (anyTest as TestFn<Context>).after.always((t) => t.context.host.close());
}

/** Runs a command that must succeed, and returns its stdout. */
async function docker(t: ExecutionContext<Context>, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await t.context.host.docker(args);
  t.is(code, 0, `docker ${args.join(' ')}: ${stdout}${stderr}`);
  return stdout;
}

/** Like `docker`, with text for the command's stdin. */
async function dockerWith(t: ExecutionContext<Context>, input: string, ...args: string[]) {
  const { code, stdout, stderr } = await t.context.host.docker(args, { input });
  t.is(code, 0, `docker ${args.join(' ')}: ${stdout}${stderr}`);
  return stdout;
}

/** Runs a command that must fail, and returns its stderr. */
async function fails(t: ExecutionContext<Context>, ...args: string[]): Promise<string> {
  const { code, stderr } = await t.context.host.docker(args);
  t.not(code, 0, `docker ${args.join(' ')} did not fail`);
  return stderr;
}

async function until(holds: () => Promise<boolean>): Promise<void> {
  for (let tries = 0; tries < 1_500; tries++) {
    if (await holds()) return;
    await delay(50);
  }
  throw new Error('not reached');
}

/** Returns the id of a local container whose service no other test changes. */
async function steadyContainer(t: ExecutionContext<Context>): Promise<string> {
  const { host } = t.context;
  if ((await host.docker(['service', 'inspect', 'steady'])).code !== 0) {
    const flags = '-d --name steady --constraint node.hostname==h1';
    await docker(t, 'service', 'create', ...flags.split(' '), 'web:1');
  }
  let id = '';
  await until(async () => {
    id = (await docker(t, 'ps', '-q', '--filter', 'name=steady')).trim();
    return id !== '';
  });
  return id;
}

test('version, info and node ls show the host and the cluster', async (t) => {
  t.regex(await docker(t, 'version'), /API version:\s+1\.51 \(minimum version 1\.24\)/);
  const info = await docker(t, 'info');
  t.regex(info, /Swarm: active/);
  t.regex(info, /Default Runtime: crun/);
  t.regex(info, /Network: bridge host ipvlan macvlan null overlay/);
  t.regex(info, /Is Manager: true/);
  t.regex(info, /Nodes: 2/);
  const nodes = await docker(t, 'node', 'ls');
  t.regex(nodes, /\* +h1 +Ready +Active +Leader/);
  t.regex(nodes, / h2 +Ready +Active/);
  t.regex(await docker(t, 'node', 'inspect', '--pretty', 'self'), /Hostname:\s+h1/);
});

test('info has no warnings on a host that supports all resource limits', async (t) => {
  const { stderr } = await t.context.host.docker(['info']);
  t.notRegex(stderr, /WARNING/);
});

test('service create waits until the service has converged', async (t) => {
  const out = await docker(t, 'service', 'create', '--name', 'web', '--replicas', '3', 'web:1');
  t.regex(out, /overall progress: 3 out of 3 tasks/);
  t.regex(out, /verify: Service \w{25} converged/);
  t.regex(await docker(t, 'service', 'ls'), /web +replicated +3\/3 +web:1/);
  const tasks = await docker(t, 'service', 'ps', 'web');
  t.is(tasks.match(/web\.\d +web:1 +h[12] +Running +Running/g)?.length, 3);
});

test('service options round-trip through create and inspect', async (t) => {
  await docker(t, 'network', 'create', '-d', 'overlay', '--subnet', '10.9.0.0/24', 'ov');
  await dockerWith(t, 'hush', 'secret', 'create', '-l', 'a=b', 'key', '-');
  await dockerWith(t, 'x = 1', 'config', 'create', 'conf', '-');
  const flags =
    '-d --network name=ov,alias=db --secret key --config source=conf,target=/etc/c,mode=0400 ' +
    '--mount type=volume,src=v1,dst=/v,volume-label=x=y --mount type=bind,src=/tmp,dst=/b,ro ' +
    '--mount type=tmpfs,dst=/t,tmpfs-size=1m,tmpfs-mode=700 --limit-cpu 0.5 --limit-memory 64m ' +
    '--limit-pids 50 --reserve-cpu 0.1 --reserve-memory 16m --constraint node.hostname!=h3 ' +
    '--label l=1 --container-label cl=2 --restart-condition on-failure --restart-delay 2s ' +
    '--restart-max-attempts 3 --user 1000 --workdir /w --hostname hh --env E=1 ' +
    '--publish mode=host,target=90,published=9090 --stop-grace-period 3s --cap-add NET_ADMIN ' +
    '--sysctl net.core.somaxconn=1 --ulimit nofile=10:20 --dns 1.1.1.1 --host a:1.2.3.4 --init ' +
    '--health-cmd true --health-interval 5s --log-driver json-file --placement-pref spread=node.labels.z ' +
    '--update-parallelism 2 --update-delay 1s --update-order start-first --replicas-max-per-node 4';
  await docker(
    t,
    'service',
    'create',
    '--name',
    'full',
    ...flags.split(' '),
    'web:1',
    'sh',
    '-c',
    'x',
  );
  const inspect = async () =>
    JSON.parse(await docker(t, 'service', 'inspect', 'full', '--format', '{{json .Spec}}'));
  const spec = await inspect();
  t.like(spec.TaskTemplate.ContainerSpec, {
    Args: ['sh', '-c', 'x'],
    Env: ['E=1'],
    User: '1000',
    Dir: '/w',
    Hostname: 'hh',
    Init: true,
    StopGracePeriod: 3e9,
    CapabilityAdd: ['CAP_NET_ADMIN'],
    Hosts: ['1.2.3.4 a'],
    Labels: { cl: '2' },
  });
  t.like(spec.TaskTemplate, {
    Resources: {
      Limits: { NanoCPUs: 5e8, MemoryBytes: 64 << 20, Pids: 50 },
      Reservations: { NanoCPUs: 1e8, MemoryBytes: 16 << 20 },
    },
    RestartPolicy: { Condition: 'on-failure', Delay: 2e9, MaxAttempts: 3 },
    LogDriver: { Name: 'json-file' },
  });
  t.like(spec.UpdateConfig, { Parallelism: 2, Delay: 1e9, Order: 'start-first' });
  // The CLI reads the spec and sends all of it back. Only the label should change.
  await docker(t, 'service', 'update', '-d', '--label-add', 'l2=2', 'full');
  const updated = await inspect();
  for (const one of [spec, updated]) {
    // Ignore the order of mounts, because the CLI sorts them by source when it sends an update.
    one.TaskTemplate.ContainerSpec.Mounts.sort((a: { Target: string }, b: { Target: string }) =>
      a.Target < b.Target ? -1 : 1,
    );
  }
  t.deepEqual(updated, { ...spec, Labels: { l: '1', l2: '2' } });
  const pretty = await docker(t, 'service', 'inspect', '--pretty', 'full');
  t.regex(pretty, /Update order:\s+start-first/);
  t.regex(pretty, /PublishedPort = 9090/);
  t.regex(
    await fails(t, 'secret', 'rm', 'key'),
    /secret 'key' is in use by the following service: full/,
  );
  t.regex(await fails(t, 'network', 'rm', 'ov'), /is in use by service/);
  await docker(t, 'service', 'rm', 'full');
});

test('networks, secrets and configs are listed, inspected and removed', async (t) => {
  t.regex(await docker(t, 'network', 'ls'), /ov +overlay +swarm/);
  t.regex(await docker(t, 'network', 'inspect', 'ov'), /"Subnet": "10\.9\.0\.0\/24"/);
  t.regex(await docker(t, 'secret', 'ls'), / key /);
  t.regex(await docker(t, 'secret', 'inspect', '--pretty', 'key'), /a=b/);
  t.regex(await docker(t, 'config', 'inspect', '--pretty', 'conf'), /x = 1/);
  await docker(t, 'secret', 'rm', 'key');
  await docker(t, 'config', 'rm', 'conf');
  await until(async () => (await t.context.host.docker(['network', 'rm', 'ov'])).code === 0);
  t.regex(await fails(t, 'network', 'rm', 'ov'), /network ov not found/);
});

test('scale, update and rollback change the running tasks', async (t) => {
  await docker(t, 'service', 'scale', '-d', 'web=5');
  t.regex(await docker(t, 'service', 'inspect', 'web', '--format', '{{json .Spec.Mode}}'), /5/);
  await docker(
    t,
    'service',
    'update',
    '-d',
    '--env-add',
    'A=b',
    '--update-parallelism',
    '0',
    '--update-monitor',
    '1ms',
    'web',
  );
  const env = () =>
    docker(
      t,
      'service',
      'inspect',
      'web',
      '--format',
      '{{json .Spec.TaskTemplate.ContainerSpec.Env}}',
    );
  t.is((await env()).trim(), '["A=b"]');
  await t.context.host.untilUpdated('web');
  await docker(t, 'service', 'rollback', '-d', 'web');
  t.is((await env()).trim(), 'null');
});

test('ps, inspect, logs, top and stats show a task’s container', async (t) => {
  const id = await steadyContainer(t);
  t.regex(await docker(t, 'ps'), /web:1 .* Up \d+ seconds? +80\/tcp +steady\.\d\.\w{25}/);
  t.is((await docker(t, 'inspect', id, '--format', '{{.State.Status}}')).trim(), 'running');
  const logs = await t.context.host.docker(['logs', id]);
  t.is(logs.stdout, 'hello\n');
  t.is(logs.stderr, 'oops\n');
  t.regex(
    await docker(t, 'logs', '-t', '--tail', '2', id),
    /^2026-01-01T00:00:00.000000001Z hello/,
  );
  t.regex(await docker(t, 'service', 'logs', 'steady'), /steady\.1\.\w+@h1 +\| hello/);
  t.regex(await docker(t, 'service', 'logs', '--raw', 'steady'), /^hello/);
  t.regex(await docker(t, 'top', id), /UID +PID/);
  t.regex(await docker(t, 'stats', '--no-stream', id), /10MiB \/ 100MiB/);
});

test('published host ports appear in ps, port and inspect, and match filters', async (t) => {
  const { runtime } = t.context.host;
  const ports = [
    { protocol: 'tcp', target: 80, published: 8080 },
    { protocol: 'udp', target: 53, published: 5353 },
  ];
  const config = containerConfig('', { name: 'published', ports });
  runtime.add(config);
  t.teardown(() => runtime.remove(config.id));
  const shown = await docker(t, 'ps', '--filter', 'name=published', '--format', '{{.Ports}}');
  t.regex(shown, /0\.0\.0\.0:5353->53\/udp, 0\.0\.0\.0:8080->80\/tcp/);
  t.is(await docker(t, 'port', 'published', '80'), '0.0.0.0:8080\n');
  const found = async (filter: string) =>
    (await docker(t, 'ps', '-q', '--no-trunc', '--filter', filter)).includes(config.id);
  for (const filter of ['publish=8080', 'publish=8000-8100/tcp', 'publish=5353/udp', 'expose=80']) {
    t.true(await found(filter), filter);
  }
  for (const filter of ['publish=80', 'publish=5353', 'expose=8080'])
    t.false(await found(filter), filter);
});

test('container sizes are reported on request, and top shows the requested columns', async (t) => {
  const id = await steadyContainer(t);
  t.regex(await docker(t, 'ps', '-s', '--format', '{{.Size}}'), /\(virtual /);
  t.regex(await docker(t, 'inspect', '--size', '-f', '{{.SizeRw}}', id), /^\d+/);
  const [head = '', first = ''] = (await docker(t, 'top', id, '-o', 'pid,comm')).split('\n');
  t.regex(head, /^PID +COMMAND *$/);
  t.regex(first, new RegExp(`^${process.pid} +\\S+`));
  t.regex(await fails(t, 'top', id, '-o', 'ppid=PID'), /specifying "ppid=PID" is not allowed/);
  t.regex(await fails(t, 'top', id, '-o', 'comm'), /Couldn't find PID field in ps output/);
});

test('incomplete service logs end with an error that names the missing source', async (t) => {
  const { host } = t.context;
  await steadyContainer(t);
  const why =
    'warning: incomplete log stream. some logs could not be retrieved for the following reasons: node x is not available';
  host.logsEnd = new ShoalError('unknown-outcome', why);
  const logs = await host.docker(['service', 'logs', '--raw', 'steady']);
  host.logsEnd = undefined;
  t.is(logs.code, 1);
  t.regex(logs.stdout, /^hello/);
  t.is(
    logs.stderr.trim().split('\n').at(-1),
    `error from daemon in stream: Error grabbing logs: rpc error: code = Unknown desc = ${why}`,
  );
});

test('a line that spans several log entries is one line in service logs', async (t) => {
  await steadyContainer(t);
  const { lines } = t.context.host.runtime;
  const part = (text: string, partial: boolean) => ({
    stream: 1 as const,
    at: '2026-01-01T00:00:00.000000002Z',
    data: new TextEncoder().encode(text),
    partial,
  });
  const added = [part('x'.repeat(16 << 10), true), part('y', false)];
  lines.push(...added);
  t.teardown(() => lines.splice(lines.indexOf(added[0] as (typeof lines)[0]), 2));
  const shown = (await docker(t, 'service', 'logs', '--timestamps', 'steady')).split('\n');
  const [long] = shown.filter((text) => text.includes('xxx'));
  t.regex(long ?? '', /^2026\S+ steady\.1\.\w+@h1 +\| x{16384}y$/);
});

test('exec carries stdin, stdout, stderr and the exit code', async (t) => {
  const { host } = t.context;
  const id = await steadyContainer(t);
  t.is(await docker(t, 'exec', id, 'echo', 'hi'), 'hi\n');
  t.is(await dockerWith(t, 'some input', 'exec', '-i', id, 'cat'), 'some input');
  const failed = await host.docker(['exec', id, 'sh', '-c', 'echo err >&2; exit 3']);
  t.deepEqual(failed, { code: 3, stdout: '', stderr: 'err\n' });
  const unknown = await host.docker(['exec', id, 'no-such-program']);
  t.is(unknown.code, 127);
  t.regex(unknown.stdout, /executable file not found/);
  await docker(t, 'exec', '-d', id, 'true');
  const large = await host.docker(['exec', '-i', id, 'cat'], { input: 'x'.repeat(3_000_000) });
  t.is(large.stdout.length, 3_000_000);
});

test('images are pulled, imported, loaded, saved, tagged and removed', async (t) => {
  t.regex(await docker(t, 'pull', 'reg.example/there:1'), /Downloaded newer image/);
  t.regex(await dockerWith(t, 'tar', 'import', '-', 'imp:1'), /^sha256:/);
  t.regex(await dockerWith(t, 'tar', 'load'), /Loaded image: web:1/);
  t.is(await docker(t, 'save', 'web:1'), 'tar bytes');
  await docker(t, 'tag', 'imp:1', 'other:2');
  t.regex(await docker(t, 'image', 'ls'), /other(:| +)2 /);
  t.regex(await docker(t, 'image', 'inspect', 'imp:1'), /"Architecture": "amd64"/);
  t.regex(await docker(t, 'history', 'imp:1'), /COPY \. \//);
  t.regex(await docker(t, 'rmi', 'imp:1'), /Deleted: sha256/);
  t.regex(await fails(t, 'rmi', 'web:1'), /is using its referenced image/);
  t.regex(await fails(t, 'pull', 'missing'), /pull access denied/);
});

test('volumes are created, listed and removed, and a volume in use is kept', async (t) => {
  await docker(t, 'volume', 'create', '--label', 'a=b', 'vol');
  t.regex(await docker(t, 'volume', 'ls', '--filter', 'label=a=b'), /local +vol/);
  t.regex(await docker(t, 'volume', 'inspect', 'vol'), /_data/);
  await docker(t, 'volume', 'rm', 'vol');
  t.regex(await fails(t, 'volume', 'rm', 'vol'), /no such volume/);
});

test('a volume shows its creation options without credentials', async (t) => {
  const options = (o: string) => [
    '--opt',
    'type=cifs',
    '--opt',
    'device=//nas/x',
    '--opt',
    `o=${o}`,
  ];
  const o = 'username=joe,password=secret,vers=3.0';
  await docker(t, 'volume', 'create', ...options(o), 'share');
  const shown = await docker(t, 'volume', 'inspect', '-f', '{{json .Options}}', 'share');
  t.deepEqual(JSON.parse(shown), {
    device: '//nas/x',
    o: 'username=********,password=********,vers=3.0',
    type: 'cifs',
  });
  await docker(t, 'volume', 'create', ...options(o), 'share');
  t.regex(await fails(t, 'volume', 'create', ...options('guest'), 'share'), /must be unique/);
  t.regex(await fails(t, 'volume', 'create', '--opt', 'x=y', 'bad'), /invalid option: "x"/);
  // Remote volumes use no local space, so prune keeps them.
  t.notRegex(await docker(t, 'volume', 'prune', '-af'), /share/);
  await docker(t, 'volume', 'rm', 'share');
});

test('prune and df work with the Docker CLI', async (t) => {
  await docker(t, 'volume', 'create', 'unused');
  t.regex(await docker(t, 'volume', 'prune', '-af'), /unused[\s\S]*Total reclaimed space: 0B/);
  await docker(t, 'network', 'create', '-d', 'overlay', 'unused-net');
  t.regex(await docker(t, 'network', 'prune', '-f'), /unused-net/);
  t.regex(await docker(t, 'container', 'prune', '-f'), /Total reclaimed space/);
  t.regex(await docker(t, 'image', 'prune', '-f'), /Total reclaimed space/);
  t.regex(await docker(t, 'system', 'prune', '-f', '--volumes'), /Total reclaimed space/);
  t.regex(await docker(t, 'system', 'df'), /Images +\d+[\s\S]*Containers[\s\S]*Build Cache +0/);
  t.regex(await docker(t, 'system', 'df', '-v'), /Local Volumes space usage/);
});

test('nodes are drained, relabeled and inspected, and a live node cannot be removed', async (t) => {
  await docker(t, 'node', 'update', '--availability', 'drain', '--label-add', 'zone=b', 'h2');
  t.regex(await docker(t, 'node', 'ls', '--filter', 'node.label=zone=b'), /h2 +Ready +Drain/);
  await until(async () => !/Running +Running/.test(await docker(t, 'node', 'ps', 'h2')));
  t.regex(await fails(t, 'node', 'rm', 'h2'), /is not down and can't be removed/);
  t.regex(await fails(t, 'node', 'demote', 'h1'), /last manager/);
});

test('join tokens are shown and rotated, and cluster settings are updated', async (t) => {
  const token = () => docker(t, 'swarm', 'join-token', '-q', 'worker');
  const before = await token();
  t.regex(before, /^SWMTKN-1-/);
  const rotated = await docker(t, 'swarm', 'join-token', '--rotate', '-q', 'worker');
  t.not(rotated, before);
  t.is(await token(), rotated);
  await docker(t, 'swarm', 'update', '--task-history-limit', '3');
  t.regex(await docker(t, 'info'), /Task History Retention Limit: 3/);
});

test('inspect finds objects of every kind and reports missing ones', async (t) => {
  await dockerWith(t, 'hush', 'secret', 'create', 'found', '-');
  t.regex(await docker(t, 'inspect', 'web'), /"TaskTemplate"/);
  t.regex(await docker(t, 'inspect', 'found'), /"Name": "found"/);
  t.regex(await docker(t, 'inspect', 'ingress'), /"Ingress": true/);
  t.regex(await fails(t, 'inspect', 'nothing'), /no such object: nothing/i);
});

const REFUSED: [args: string, words: RegExp][] = [
  ['service create -d --name web web:1', /service web already exists/],
  ['service create -d --constraint node.role=manager web:1', /constraint expected one operator/],
  ['service create -d --limit-cpu 0.00001 web:1', /invalid cpu value/],
  ['service create -d --name a_b/c web:1', /name must be valid/],
  ['service create -d --network nope web:1', /network nope not found/],
  ['service create -d --secret nope web:1', /secret not found: nope/],
  ['swarm init', /already part of a swarm/],
  ['swarm leave', /participating as a manager/],
  ['network create -d weave local', /could not find plugin weave/],
  ['service ps nope', /no such service: nope/],
  ['service rm nope', /nope.* not found|no such service/i],
];
for (const [args, words] of REFUSED) {
  test(`docker ${args} fails with the reason`, async (t) => {
    t.regex(await fails(t, ...args.split(' ')), words);
  });
}

test('an unschedulable task reports the reason, and service rm removes it', async (t) => {
  await docker(t, 'service', 'create', '-d', '--name', 'huge', '--reserve-memory', '100g', 'web:1');
  await until(async () =>
    /insufficient resources/.test(await docker(t, 'service', 'ps', '--no-trunc', 'huge')),
  );
  await docker(t, 'service', 'rm', 'huge', 'web', 'steady');
  t.is((await docker(t, 'service', 'ls', '-q')).trim(), '');
});
