import { World, type WorldOptions } from '../world/world.ts';
import { availabilityRule } from './availability.ts';
import { blockerRule, interruptionRule } from './blockers.ts';
import { dataRule, oneWriterRule } from './data.ts';
import { deferredWorkRule } from './deferred-work.ts';
import { problemRule } from './problems.ts';
import { spreadRule } from './spread.ts';
import { workingCopyRule } from './working-copy.ts';

const RULES = [
  availabilityRule,
  oneWriterRule,
  workingCopyRule,
  blockerRule,
  interruptionRule,
  deferredWorkRule,
  dataRule,
  problemRule,
  spreadRule,
];

/** Starts a cluster in which every rule is checked after every commit. */
export async function startCluster(options: WorldOptions): Promise<World> {
  const world = await World.start(options);
  world.observers.push(...RULES.map((rule) => rule(world)));
  return world;
}
