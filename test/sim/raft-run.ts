import { RaftCluster } from './raft-cluster.ts';
import { RaftNemesis } from './raft-nemesis.ts';
import { drawProfile, type ProfileName } from './raft-profile.ts';
import type { Production } from './raft-world.ts';
import { SeededRandom } from './random.ts';

const CONVERGE_MS = 60_000;
/** Makes the profile's random numbers independent of the run's. */
const PROFILE_SALT = 0x5eed;
const EVENTS_TOLD = 40;

export type RunOptions = Readonly<{
  /** If omitted, the profile is chosen from the seed. */
  profile?: ProfileName;
  /** A mutant to test instead of the production code. */
  production?: Production;
  /** Number of recent events to include in a failure report. */
  events?: number;
}>;
export type RunResult = Readonly<{
  profile: ProfileName | 'managers';
  acknowledged: number;
  reads: number;
  /** Number of calls in the clients' history. */
  calls: number;
  /** Number of those calls whose outcome is unknown. */
  unknown: number;
  lastTerm: number;
  /** True if the linearizability checker reached its step limit without a verdict. */
  undecided: boolean;
  /** Number of events that the clock scheduled. */
  events: number;
  /** A hash of the run's outcome. Identical runs have the same fingerprint. */
  fingerprint: number;
}>;

/** A failed run. The message has the violated invariant, the state of the nodes and the last events. */
export class RunFailure extends Error {
  readonly seed: number;
  constructor(seed: number, message: string, cause: unknown) {
    super(message, { cause });
    this.seed = seed;
  }
}

/** Simulates one seed, with a phase of faults followed by healing. Throws RunFailure at the first violation. */
export function runRaft(
  seed: number,
  { profile, production, events = EVENTS_TOLD }: RunOptions = {},
): RunResult {
  const drawn = drawProfile(new SeededRandom(seed ^ PROFILE_SALT), profile);
  const cluster = new RaftCluster({ ...drawn.cluster, seed, ...(production && { production }) });
  try {
    const nemesis = new RaftNemesis(cluster, drawn.nemesis);
    cluster.clock.runFor(drawn.chaosMs);
    nemesis.stop();
    cluster.healAndConverge(CONVERGE_MS);
  } catch (error) {
    throw new RunFailure(seed, describeFailure(cluster, error, seed, profile, events), error);
  }
  const { operations } = cluster.history;
  const [leader] = cluster.leaders();
  return {
    profile: drawn.name,
    acknowledged: cluster.checks.acknowledgedCount,
    reads: cluster.checks.readCount,
    calls: operations.length,
    unknown: operations.filter((one) => one.return === Number.POSITIVE_INFINITY).length,
    lastTerm: leader?.status().term ?? 0,
    undecided: cluster.undecided,
    events: cluster.clock.count,
    fingerprint: ((leader?.digest ?? 0) ^ Math.imul(cluster.clock.count, 0x9e3779b9)) >>> 0,
  };
}

function describeFailure(
  cluster: RaftCluster,
  error: unknown,
  seed: number,
  profile: ProfileName | undefined,
  events: number,
): string {
  const nameOf = (id: string) => cluster.nameOf(id);
  const what = error instanceof Error ? error.message : String(error);
  const named = what.replace(/\b[0-9a-z]{25}\b/g, nameOf);
  return [
    named,
    `members ${cluster.describe()}`,
    `last events:`,
    ...cluster.events.last(events, nameOf).map((line) => `  ${line}`),
    `again: npm run sim -- --from ${seed} --seeds 1${profile === undefined ? '' : ` --profile ${profile}`}`,
  ].join('\n');
}
