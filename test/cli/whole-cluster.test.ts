// Runs the commands that show the whole cluster, and the removals that name it, against the real control plane.
import test, { type ExecutionContext } from 'ava';
import { loadText } from '../../cli/top/load-text.ts';
import { EngineHost } from '../support/engine-host.ts';
import { runCommand } from '../support/run-command.ts';
import { storeProblem } from '../support/stored-problems.ts';
import { until } from '../support/until.ts';

/** Starts a host whose stack `shop` has a running service. The commands run in this process, so the tests are serial. */
async function start(t: ExecutionContext) {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  const url = `unix://${host.socketPath}`;
  const shoal = (line: string, context?: string) => runCommand(url, line.split(' '), context);
  const label = 'com.docker.stack.namespace=shop';
  const id = (await shoal(`service create -d --name shop_web -l ${label} web:1`)).stdout.trim();
  await until('a running task', async () => host.store.taskCounts(id, undefined).running === 1);
  return { host, url, shoal, web: { id, name: 'shop_web', stack: 'shop' } };
}

test.serial('node ps, top --all and alert ls show the whole cluster', async (t) => {
  const { host, shoal, web } = await start(t);
  const { stdout } = await shoal('node ps');
  const [, node] = /shop_web\.1 +web:1 +(h\d) +Running/.exec(stdout) ?? [];
  t.regex((await shoal(`node ps ${node}`)).stdout, /shop_web\.1/);
  t.notRegex((await shoal(`node ps ${node === 'h1' ? 'h2' : 'h1'}`)).stdout, /shop_web/);
  await t.throwsAsync(shoal('node ps h9'), { message: /not found/ });

  t.regex((await shoal('top --all')).stdout, /^h1 +ready.*^h2 +ready.*^shop_web +1\/1 /ms);
  t.regex((await shoal('top')).stdout, /^No services are autoscaled/);

  await storeProblem(host, 'route-errors', web, '9% fail');
  t.regex((await shoal('alert ls')).stdout, /^warning +route-errors +.*shop_web.* 9% fail/m);
});

test.serial('a removal names the cluster on stderr, and does not prompt', async (t) => {
  const { url, shoal } = await start(t);
  t.deepEqual(await shoal('stack rm shop', 'prod'), {
    stdout: 'Removing service shop_web\n',
    stderr: `Removing stack shop from cluster "prod" (${url})\n`,
  });
  await shoal('volume create data');
  t.deepEqual(await shoal('volume rm data'), {
    stdout: 'data\n',
    stderr: `Removing volume data from the cluster at ${url}\n`,
  });
});

test('loadText() lists the busiest service first, and marks unknown figures', (t) => {
  const text = loadText({
    Nodes: [
      { Hostname: 'h2', State: 'down' },
      {
        Hostname: 'h1',
        State: 'ready',
        CPU: 0.5,
        Memory: 0.251,
        Account: {
          TotalBytes: 1_000 * 2 ** 20,
          ReservedBytes: 0,
          ExpectedBytes: 2 ** 27,
          UnmeasuredTasks: 1,
        },
      },
    ],
    Services: [
      { Name: 'api', Replicas: '0/1', Warnings: ['node h2 is down'] },
      { Name: 'web', Replicas: '2/2', CPU: 1.5, MemoryBytes: 2 ** 26 },
    ],
    Autoscaling: [],
  });
  t.is(
    text.replace(/ +/g, ' '),
    'NODE STATE CPU MEMORY USED EXPECTED RESERVED SET ASIDE TOTAL\nh1 ready 50% 25% 251MiB ~128MiB 0B unknown 1000MiB\nh2 down - - unknown unknown unknown unknown unknown\n\nWarning: node h2 is down\n\nSERVICE REPLICAS CORES MEMORY\nweb 2/2 1.50 64MiB\napi 0/1 - -\n',
  );
});

test.serial('cluster create turns on the mesh, unless it has --no-mesh', async (t) => {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  for (const [flags, mesh] of [
    [[], true],
    [['--mesh'], true],
    [['--no-mesh'], undefined],
  ] as const) {
    host.localStatus = { ...host.localStatus, localState: 'inactive' };
    await runCommand(`unix://${host.socketPath}`, ['cluster', 'create', ...flags]);
    t.like(host.membershipCalls.at(-1), ['init', { spec: { mesh } }], flags.join());
  }
});
