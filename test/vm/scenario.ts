// Runs the steps of a scenario on the servers of servers.sh.
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { loadavg, tmpdir } from 'node:os';
import { join } from 'node:path';
import { messageOf } from '../../shared/errors.ts';
import { diagnostics, run, type Server, servers } from './servers.ts';

/** The command-line options that every scenario has. */
export const SCENARIO_OPTIONS = {
  keep: { type: 'boolean', default: false },
  reuse: { type: 'boolean', default: false },
} as const;

type Scenario<T> = Readonly<{
  servers: readonly Server[];
  /** Whether the servers already have Shoal's dependencies. */
  preinstall?: boolean;
  /** Each step returns a summary of what it has verified. */
  steps: Readonly<Record<string, (context: T) => Promise<string>>>;
  /** The steps to run. If empty, all steps run. */
  names: readonly string[];
  keep: boolean;
  reuse: boolean;
  /** Returns the argument of the steps. `work` is a temporary directory. */
  prepare(work: string): Promise<T>;
}>;

/** Prints one line per step, and stops at the first failure. */
export async function runScenario<T>(scenario: Scenario<T>): Promise<void> {
  const known = Object.keys(scenario.steps);
  const steps = (scenario.names.length > 0 ? scenario.names : known).map((name) => {
    const step = scenario.steps[name];
    if (step === undefined) throw new RangeError(`the steps are: ${known.join(', ')}`);
    return { name, step };
  });
  const work = await mkdtemp(join(tmpdir(), 'shoal-scenario-'));
  async function tearDown(): Promise<void> {
    if (!scenario.keep) await servers('down');
    await rm(work, { recursive: true, force: true });
  }
  for (const signal of ['SIGINT', 'SIGTERM']) {
    process.once(signal, () => tearDown().finally(() => process.exit(130)));
  }

  const stamp = () => `[${Math.round(process.uptime())} s, load ${loadavg()[0]?.toFixed(1)}]`;
  let current = 'start';
  try {
    const context = await scenario.prepare(work);
    const flags = scenario.preinstall ? ['--preinstall'] : [];
    if (!scenario.reuse) await servers('up', String(scenario.servers.length), ...flags);
    for (const { name, step } of steps) {
      current = name;
      const result = await step(context);
      console.log(`ok    ${stamp()} ${name}: ${result}`);
    }
  } catch (error) {
    console.log(`FAIL  ${stamp()} ${current}: ${messageOf(error)}`);
    console.error(await diagnostics(scenario.servers));
    process.exitCode = 1;
  } finally {
    await tearDown();
  }
}

/** Builds a Debian package and its SHA256SUMS in a new directory of `work`, and returns its path. `flags` are those of deb.sh. */
export async function buildPackage(work: string, ...flags: string[]): Promise<string> {
  const directory = await mkdtemp(join(work, 'deb-'));
  await run('test/vm/deb.sh', directory, ...flags);
  return join(directory, (await readdir(directory)).find((name) => name.endsWith('.deb')) ?? '');
}
