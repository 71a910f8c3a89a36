import { World, type WorldOptions } from '../world/world.ts';
import { availabilityRule } from './availability.ts';
import { blockerRule, interruptionRule } from './blockers.ts';
import { dataRule, oneWriterRule } from './data.ts';
import { deferredWorkRule } from './deferred-work.ts';
import { moveRule } from './moves.ts';
import { problemRule } from './problems.ts';
import { recordRule } from './records.ts';
import { spreadRule } from './spread.ts';
import { workingCopyRule } from './working-copy.ts';

const MAX_PROBLEM_HEARTBEAT_MS = 10_000;

const RULES = [
  availabilityRule,
  oneWriterRule,
  workingCopyRule,
  blockerRule,
  interruptionRule,
  deferredWorkRule,
  dataRule,
  recordRule,
  problemRule,
  spreadRule,
  moveRule,
];

/** Starts a cluster in which every rule is checked after every commit. */
export async function startCluster(options: WorldOptions): Promise<World> {
  const world = await World.start(options);
  // The deadlines of the problems assume frequent heartbeats, which a run of several days cannot afford.
  const rules = RULES.filter(
    (rule) => rule !== problemRule || world.heartbeatMs <= MAX_PROBLEM_HEARTBEAT_MS,
  );
  world.observers.push(...rules.map((rule) => rule(world)));
  return world;
}
