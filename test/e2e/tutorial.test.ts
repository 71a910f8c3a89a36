// Runs the commands of docs/tutorial.md on three hosts. Only the addresses, the join token and the way to power off a
// host differ from the page.
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { type Host, IMAGE, TestCluster, until } from './support/cluster.ts';
import { readSteps, runScript } from './support/page.ts';

const BASE_IMAGE = 'busybox:1.37';
/** Keeps the daemons and clients from reaching a registry. */
const OFFLINE = { HTTPS_PROXY: 'http://127.0.0.1:9', NO_PROXY: 'hello.example.com' };

/**
 * The read-only steps, each with the condition that its output must reach. Such a step is repeated until the condition
 * holds, as a reader would repeat it. All other steps run once. No condition requires a particular request rate above
 * the few per second that start a fourth task.
 */
const OBSERVATIONS: readonly (readonly [script: RegExp, holds: (output: string) => boolean])[] = [
  [/^docker node ls$/, (out) => count(out, /Ready +Active +(Leader|Reachable)/g) === 3],
  [/\.3; do curl/, (out) => count(out, /^Hello from task \d on h[123]$/gm) === 3],
  [/https:\/\/hello/, (out) => /^Hello from task \d on h[123]$/.test(out)],
  [/service explain/, (out) => /^demo_web: [456] replicas/.test(out) && /\d -> [456]/.test(out)],
  [
    /service ps .*--filter/,
    (out) => count(out, / Running /g) > 3 && /^demo_web\.\d +h3 +Running /m.test(out),
  ],
  [/node ls --format/, (out) => /^h3 +Down/m.test(out) && count(out, /^h[12] +Ready/gm) === 2],
  [/service ps .*DesiredState/, areTasksReplaced],
  [/\.2; do curl/, (out) => count(out, /^Hello from task \d on h[12]$/gm) === 2],
];

const cluster = new TestCluster('e2e-tut', OFFLINE);
let directory = '';

test.before(async () => {
  directory = await mkdtemp(join(tmpdir(), 'shoal-tutorial-'));
  const first = await cluster.alone('h1');
  cluster.hosts = [first, ...(await Promise.all([cluster.add('h2'), cluster.add('h3')]))];
  // The test image is BusyBox too.
  await cluster.ok(first, 'tag', IMAGE, BASE_IMAGE);
});
test.after.always(async () => {
  await cluster.down();
  await rm(directory, { recursive: true, force: true });
});

test('the tutorial leads from three empty hosts to an autoscaled stack that survives the loss of one', async (t) => {
  const steps = await readSteps('docs/tutorial.md');
  let token = '';
  for (const { hostNames, script } of steps) {
    const holds = OBSERVATIONS.find(([pattern]) => pattern.test(script))?.[1];
    const command = script
      .replace('SWMTKN-1-...', token)
      .replace(/192\.168\.0\.(\d)/g, (_, index) => cluster.host(Number(index)).address);
    for (const name of hostNames) {
      const host = cluster.host(Number(name.slice(1)));
      const output = await (holds ? observe(host, command, holds) : runOn(host, command));
      token = output.match(/SWMTKN-\S+/g)?.at(-1) ?? token;
      t.log(`${name}$ ${script}\n${output}`);
    }
  }

  for (const [pattern, holds] of OBSERVATIONS) {
    const matches = steps.filter(({ script }) => pattern.test(script));
    t.is(matches.length, 1, `the page has one step that matches ${pattern}`);
    t.true(holds(matches[0]?.shown ?? ''), `the page shows the expected output for ${pattern}`);
  }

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
  return runScript(cluster, host, script, { directory, env: OFFLINE });
}

function observe(host: Host, script: string, holds: (output: string) => boolean): Promise<string> {
  return until(`the expected output of ${script}`, async () => {
    const output = await runOn(host, script);
    if (!holds(output)) throw new Error(output);
    return output;
  });
}

/** Reports whether h3 has lost tasks, and all the tasks that should run are running on the other hosts. */
function areTasksReplaced(table: string): boolean {
  const current = table.split('\n').filter((row) => /^demo_web\./.test(row));
  return (
    /h3 +Shutdown/.test(table) &&
    current.length >= 3 &&
    current.every((row) => /h[12] +Running +Running /.test(row))
  );
}

function count(text: string, pattern: RegExp): number {
  return text.match(pattern)?.length ?? 0;
}
