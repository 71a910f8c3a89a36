import { printLine } from '../../output/io/output.ts';
import type { RollbackItem } from '../rollback.ts';
import {
  disableContainer,
  parkService,
  removeContainer,
  restartService,
  setRestartPolicy,
  startContainer,
} from './calls.ts';
import type { Engines } from './run.ts';

/**
 * Performs a rollback. All Shoal objects are stopped before the first Docker original starts, because they can share data
 * and ports.
 */
export async function runRollback(
  { from, engine }: Engines,
  returns: readonly RollbackItem[],
  signal: AbortSignal,
): Promise<void> {
  for (const { kind, here } of returns.toReversed()) {
    signal.throwIfAborted();
    if (here === undefined) continue;
    if (kind === 'service') await parkService(engine, here);
    else await disableContainer(engine, here);
  }
  for (const { kind, name, old, here, restartPolicy, starts } of returns) {
    signal.throwIfAborted();
    if (kind === 'service') {
      if (here !== undefined) await engine.remove(`/services/${here}`);
      await restartService(from, old);
    } else {
      if (restartPolicy !== undefined) await setRestartPolicy(from, old, restartPolicy);
      if (starts) await startContainer(from, old);
      // Remove the migrated container last, because a repeated rollback uses that container's labels to find unfinished
      // work.
      if (here !== undefined) await removeContainer(engine, here);
    }
    printLine(`${kind} ${name}: ${starts ? 'restarted' : 'restored'} in Docker`);
  }
}
