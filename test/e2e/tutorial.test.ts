// Runs the commands of docs/tutorial.md on a client and three hosts. Only the addresses and the way to power off a host differ
// from the page, and the hosts already have Shoal.
import test from 'ava';
import { type Host, IMAGE, TestCluster, until } from './support/cluster.ts';
import { Laptop } from './support/laptop.ts';
import { readSteps, runScript } from './support/page.ts';

const BASE_IMAGE = 'busybox:1.37';
/** Keeps the daemons from reaching a registry. */
const OFFLINE = { HTTPS_PROXY: 'http://127.0.0.1:9' };

/**
 * The read-only steps in the order of the page, each with the condition that its output must reach. Such a step is repeated until the condition
 * holds, as a reader would repeat it. All other steps run once. No condition requires a particular request rate above
 * the few per second that start a fourth task.
 */
const OBSERVATIONS: readonly (readonly [script: RegExp, holds: (output: string) => boolean])[] = [
  [/^shoal node ls$/, (out) => count(out, /Ready +Active +(Leader|Reachable)/g) === 3],
  [/^shoal status$/, (out) => /^demo +(\d)\/\1 +- +https:\/\/hello\.example\.com$/m.test(out)],
  [/\.3; do curl/, (out) => count(out, /^Hello from task \d on h[123]$/gm) === 3],
  [/https:\/\/hello/, (out) => /^Hello from task \d on h[123]$/.test(out)],
  [/service explain/, (out) => /^demo_web: [456] replicas/.test(out) && /\d -> [456]/.test(out)],
  [
    /^shoal service ps/,
    (out) => count(out, / Running +Running /g) > 3 && / h3 +Running +Running /.test(out),
  ],
  [/^shoal node ls$/, (out) => / h3 +\S+ +Down/.test(out) && count(out, / Ready /g) === 2],
  [/^shoal service ps/, areTasksReplaced],
  [/\.2; do curl/, (out) => count(out, /^Hello from task \d on h[12]$/gm) === 2],
];

const cluster = new TestCluster('e2e-tut', OFFLINE);
let laptop: Laptop;

test.before(async () => {
  const first = await cluster.alone('h1');
  cluster.hosts = [first, ...(await Promise.all([cluster.add('h2'), cluster.add('h3')]))];
  // The test image is BusyBox too.
  await cluster.ok(first, 'tag', IMAGE, BASE_IMAGE);
  laptop = await Laptop.create(cluster);
  await Promise.all(cluster.hosts.map((host) => laptop.trust(host)));
});
test.after.always(async () => {
  await laptop?.close();
  await cluster.down();
});

test('the tutorial leads from three empty hosts to an autoscaled stack that survives the loss of one', async (t) => {
  const expected = [...OBSERVATIONS];
  for (const { hostNames, script, shown } of await readSteps('docs/tutorial.md')) {
    const holds = expected[0]?.[0].test(script) ? expected.shift()?.[1] : undefined;
    const command = script.replace(
      /203\.0\.113\.(\d)/g,
      (_, index) => cluster.host(Number(index)).address,
    );
    for (const name of hostNames) await runOn(cluster.host(Number(name.slice(1))), command);
    if (hostNames.length > 0) continue;
    t.log(`$ ${script}\n${await (holds ? observe(command, holds) : laptop.ok(command))}`);
    t.is(await laptop.ok('docker context show'), 'default', `${script} does not redirect docker`);
    if (holds) t.true(holds(shown ?? ''), `the page shows the expected output of ${script}`);
  }
  t.deepEqual(expected, [], 'the page has every observation');

  for (const host of cluster.hosts.slice(0, 2)) {
    t.is(await cluster.ok(host, 'info --format {{.Swarm.LocalNodeState}}'), 'inactive');
    await until(
      `no container to run on ${host.name}`,
      async () => (await cluster.ok(host, 'ps -q')) === '',
    );
  }
});

function runOn(host: Host, script: string): Promise<string> {
  if (/\bpoweroff\b/.test(script)) return cluster.local('kill', '--host', host.name);
  return runScript(cluster, host, script, { directory: '/run', env: OFFLINE });
}

function observe(script: string, holds: (output: string) => boolean): Promise<string> {
  return until(`the expected output of ${script}`, async () => {
    // The test machine can have problems of its own, such as a disk that is nearly full.
    const output = await laptop.ok(
      script === 'shoal status' ? `${script} || [ $? -gt 2 ]` : script,
    );
    if (!holds(output)) throw new Error(output);
    return output;
  });
}

/** Reports whether h3 has lost tasks, and all the tasks that should run are running on the other hosts. */
function areTasksReplaced(table: string): boolean {
  const current = table.split('\n').filter((row) => / h\d +(?!Shutdown)\S/.test(row));
  return (
    /h3 +Shutdown/.test(table) &&
    current.length >= 3 &&
    current.every((row) => /h[12] +Running +Running /.test(row))
  );
}

function count(text: string, pattern: RegExp): number {
  return text.match(pattern)?.length ?? 0;
}
