import { printLine } from '../../output/io/output.ts';
import type { RollbackItem } from '../rollback.ts';
import {
  parkService,
  removeContainer,
  restartService,
  setRestartPolicy,
  startContainer,
  stopContainer,
} from './calls.ts';
import type { Engines } from './run.ts';

/**
 * Performs a rollback. Each Shoal object is stopped before its Docker original starts, because they may use the same
 * ports.
 */
export async function runRollback(
  { from, engine }: Engines,
  returns: readonly RollbackItem[],
  signal: AbortSignal,
): Promise<void> {
  for (const { kind, name, old, here, restartPolicy } of returns) {
    signal.throwIfAborted();
    if (kind === 'service') {
      if (here !== undefined) {
        await parkService(engine, here);
        await engine.remove(`/services/${here}`);
      }
      await restartService(from, old);
    } else {
      if (here !== undefined) await stopContainer(engine, here);
      if (restartPolicy !== undefined) await setRestartPolicy(from, old, restartPolicy);
      await startContainer(from, old);
      // Remove the migrated container last, because a repeated rollback uses that container's labels to find unfinished
      // work.
      if (here !== undefined) await removeContainer(engine, here);
    }
    printLine(`${kind} ${name}: restarted in Docker`);
  }
}
