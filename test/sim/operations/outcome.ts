import type { Code } from './world/environment.ts';
import { Violation, type World } from './world/world.ts';

/** `violation` is undefined if the run has passed. */
export type Outcome = Readonly<{ world: World; violation: string | undefined }>;

/** A numbered series of runs, such as seeds or the steps at which a fault strikes. The first number is 1. */
export type Trials = Readonly<{ count: number; run(trial: number, code?: Code): Promise<Outcome> }>;

/** Runs a script, and returns the violation that has ended it. */
export async function outcomeOf(world: World, script: () => Promise<void>): Promise<Outcome> {
  try {
    await script();
    await world.run(0);
    return { world, violation: undefined };
  } catch (error) {
    if (!(error instanceof Violation)) throw error;
    return { world, violation: error.message };
  }
}

/** Returns the violation and the last lines of the journal, or undefined if the run has passed. */
export function failureReport({ world, violation }: Outcome, lines = 60): string | undefined {
  return (
    violation && [violation, ...(lines > 0 ? world.journal.lines().slice(-lines) : [])].join('\n')
  );
}
