import { appendFileSync, existsSync } from 'node:fs';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import test from 'ava';
import { TestCluster } from '../../e2e/support/cluster.ts';
import { TEST_CACHE } from '../../support/programs.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import { differences, matches, show } from './differences.ts';
import { Engine, type EngineHost, type Observation } from './engine.ts';
import { readKnownDifferences } from './known-differences.ts';
import { CHECKOUT, DOCKERD, referenceVersion } from './reference.ts';

const here = (path: string) => fileURLToPath(new URL(path, import.meta.url));

/** `npm run test:differential` runs every row. Other commands run a seeded sample. */
export const IS_FULL_RUN = process.env.SHOAL_DIFF_FULL === '1';
export const SEED = Number(process.env.SHOAL_TEST_SEED ?? 1);

/** The directory to put first on shoald's PATH, so that it finds each OCI runtime. */
const RUNTIMES = {
  crun: undefined,
  runc: here('without-crun'),
  'current crun': `${TEST_CACHE}/crun/bin`,
} as const;
export type Runtime = keyof typeof RUNTIMES;

export type Scenario = (engine: Engine) => Promise<void>;

export type SuiteOptions = Readonly<{
  /** Up to three characters, unique among the test files. */
  name: string;
  /** The section of test/differential/DIFFERENCES.md that this file owns. A full run fails if a pattern there matches nothing. */
  section?: string;
  /** Whether each engine starts as the manager of a new cluster. */
  swarm?: boolean;
  /** One Shoal host is started for each runtime. The default is the machine's crun. */
  runtimes?: readonly Runtime[];
  /** The daemon.json of every engine. */
  settings?: object;
  /** Runs on each engine before the first scenario. */
  prepare?: Scenario;
  /** Runs on each engine before it is removed. */
  cleanUp?: Scenario;
}>;

/**
 * Starts dockerd and Shoal on hosts of their own for one test file. Returns a function that declares a test: it runs a scenario
 * on all engines at once, and fails on each difference between their observations that test/differential/DIFFERENCES.md does not list.
 */
export function differentialSuite(options: SuiteOptions): (title: string, run: Scenario) => void {
  const reference = referenceVersion();
  const runtimes = (options.runtimes ?? ['crun']).filter((runtime) => {
    const isThere = existsSync(RUNTIMES[runtime] ?? '/');
    if (!isThere) test.skip(`Shoal with ${runtime} (needs micromamba)`, (t) => t.fail());
    return isThere;
  });
  const hosts = [undefined, ...runtimes].map((runtime, i) => testHost(options, runtime, i));
  const known = readKnownDifferences();
  const unused = new Set(known.filter(({ section }) => section === options.section));
  let engines: EngineHost[] = [];
  let pendingScenarios = 0;

  test.before(async () => {
    engines = await all(hosts.map((host) => host.start()));
    await all(engines.map(async (running) => options.prepare?.(new Engine(running))));
  });
  test.after('every listed difference still occurs', (t) => {
    if (IS_FULL_RUN && pendingScenarios === 0) t.deepEqual([...unused], []);
  });
  test.after.always(async () => {
    try {
      await all(engines.map(async (running) => options.cleanUp?.(new Engine(running))));
    } finally {
      await all(hosts.map(({ cluster }) => cluster.down()));
    }
  });

  return (title, scenario) => {
    pendingScenarios++;
    test.serial(title, async (t) => {
      const [docker, ...shoals] = engines.map((running) => new Engine(running));
      if (docker === undefined) throw new Error('dockerd did not start');
      await all([docker, ...shoals].map(scenario));
      pendingScenarios--;
      t.true(docker.observations.length > 0, 'the scenario recorded nothing');
      const unlisted = new Map<string, string>();
      for (const shoal of shoals) {
        for (const { field, label, values } of compare(docker, shoal)) {
          const listed = known.filter(({ pattern }) => matches(pattern, field));
          for (const each of listed) unused.delete(each);
          report(field, listed.length > 0);
          if (listed.length === 0)
            unlisted.set(`${field} ${values}`, `${field}  (${label})${values}`);
        }
      }
      const lines = [...unlisted.values()];
      if (lines.length > 0) t.log(lines.join('\n'));
      t.is(
        lines.length,
        0,
        `differences from dockerd ${reference} that test/differential/DIFFERENCES.md does not list`,
      );
    });
  };
}

/** Returns all of `rows` in a full run, and `count` of them, chosen by the seed, in a short run. */
export function sample<T>(rows: readonly T[], count: number): T[] {
  return IS_FULL_RUN ? [...rows] : pick(rows, count, new SeededRandom(SEED));
}

/** Returns `count` of `rows`, in their original order. */
export function pick<T>(rows: readonly T[], count: number, random: SeededRandom): T[] {
  return rows
    .map((row, index) => ({ row, index, rank: random.next() }))
    .sort((a, b) => a.rank - b.rank)
    .slice(0, count)
    .sort((a, b) => a.index - b.index)
    .map(({ row }) => row);
}

/** Returns the host of dockerd if `runtime` is undefined, or else a host of Shoal. */
function testHost(options: SuiteOptions, runtime: Runtime | undefined, index: number) {
  const path = runtime === undefined ? undefined : RUNTIMES[runtime];
  const cluster = new TestCluster(`e2e-${options.name}${index}`, {
    // With a loopback resolver, dockerd would fall back to Google's servers. This address is reserved for documentation and never routed.
    SHOAL_LOCAL_RESOLVER: '192.0.2.53',
    ENGINE_DOCKERD: runtime === undefined ? DOCKERD : '',
    ENGINE_SETTINGS: JSON.stringify(options.settings) ?? '',
    ENGINE_CHECKOUT: CHECKOUT,
  });
  const flags = ['--root', here('host'), ...(path === undefined ? [] : ['--path', `h1=${path}`])];
  const start = async (): Promise<EngineHost> => {
    // An interrupted run leaves its hosts behind.
    await cluster.down();
    if (options.swarm) await cluster.up(1, 1, ...flags);
    const host = options.swarm ? cluster.host(1) : await cluster.alone('h1', ...flags);
    const name = runtime === undefined ? 'dockerd' : `shoal with ${runtime}`;
    const apiVersion = await cluster.ok(host, 'version -f {{.Server.APIVersion}}');
    return { name, cluster, host, directory: dirname(host.socket), apiVersion };
  };
  return { cluster, start };
}

function* compare(docker: Engine, shoal: Engine) {
  const [expected, found] = [byKey(docker.observations), byKey(shoal.observations)];
  for (const key of new Set([...expected.keys(), ...found.keys()])) {
    const [a, b] = [expected.get(key), found.get(key)];
    const { kind = '', options = {} } = a ?? b ?? {};
    const difference = (path: string, left: unknown, right: unknown) => ({
      field: `${kind} ${path}`,
      label: options.label ?? '',
      values: `\n    dockerd: ${show(left).slice(0, 600)}\n    ${shoal.running.name}: ${show(right).slice(0, 600)}`,
    });
    if (a === undefined || b === undefined) {
      yield difference('recorded', a?.parts, b?.parts);
    } else if (a.parts.status !== b.parts.status) {
      // Every other part differs as a consequence.
      yield difference(`status ${a.parts.status} ${b.parts.status}`, a.parts, b.parts);
    } else {
      for (const name of Object.keys(a.parts)) {
        for (const each of differences(a.parts[name], b.parts[name], options, name)) {
          yield difference(each.path || 'body', each.docker, each.shoal);
        }
      }
    }
  }
}

/** Indexes observations by kind, label and the number of earlier ones with the same kind and label. */
function byKey(observations: readonly Observation[]): Map<string, Observation> {
  const groups = Map.groupBy(observations, ({ kind, options }) => `${kind} ${options.label}`);
  return new Map(
    [...groups].flatMap(([key, group]) => group.map((each, i) => [`${key} ${i}`, each] as const)),
  );
}

function report(field: string, isListed: boolean): void {
  const file = process.env.SHOAL_DIFF_REPORT;
  if (file !== undefined) appendFileSync(file, `${isListed ? 'listed' : 'unlisted'} ${field}\n`);
}

/** Like Promise.all, but waits for every promise before it rejects, so that no work outlives a failed test. */
async function all<T>(promises: readonly Promise<T>[]): Promise<T[]> {
  await Promise.allSettled(promises);
  return Promise.all(promises);
}
