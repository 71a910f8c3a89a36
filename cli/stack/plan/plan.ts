// Step 3 of a deployment computes its steps and its plan, and has the managers check them.

import type { Engine } from '../../engine/io/engine.ts';
import type { LoadedStack } from '../load/load.ts';
import type { DeployOptions } from '../options.ts';
import { type StackChange, stackChange } from './change.ts';
import { type CheckedChange, checkChange } from './check.ts';
import { printNotes } from './notes.ts';

export type Planned = CheckedChange & Readonly<{ change: StackChange }>;

export async function plan(
  engine: Engine,
  loaded: LoadedStack,
  options: DeployOptions,
): Promise<Planned> {
  const change = await stackChange(engine, loaded, { rerunsAlone: !options.unattended });
  const { advice, isVerbose } = options.reporting;
  advice.load(loaded.live);
  const due = change.notes.filter((note) => {
    const topic = change.standingNotes.get(note);
    return topic === undefined || advice.isDue(topic);
  });
  printNotes(due, change.standingNotes, process.stderr.isTTY && !isVerbose);
  options.onSteps();
  checkExpiry(change, options);
  return { change, ...(await checkChange(engine, change, options)) };
}

/** Rejects an expiry that the release would be refused for, before anything is created. */
function checkExpiry({ stack, isNew, newest }: StackChange, { expiresInMs }: DeployOptions): void {
  if (expiresInMs && !isNew && !newest?.ExpiresAt) {
    throw new Error(`stack ${stack} is permanent, so it cannot expire: use another name`);
  }
}
