import type { Clock } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { BuildEvent } from '../types.ts';

/** Runs `work` and reports it as a sub-item of the export step in the progress output. */
export type ExportSubstep = <T>(name: string, work: () => Promise<T>) => Promise<T>;

/** Shows `exporting to image` while `work` runs. */
export async function withExportProgress<T>(
  id: string,
  clock: Clock,
  onEvent: (event: BuildEvent) => void,
  work: (part: ExportSubstep) => Promise<T>,
): Promise<T> {
  const vertex = { id, inputs: [], name: 'exporting to image', startedMs: clock.now() };
  onEvent({ kind: 'vertex', vertex });
  const part: ExportSubstep = async (name, runSubstep) => {
    const startedMs = clock.now();
    const transfer = { vertex: id, id: name, name, current: 0, total: 0, startedMs } as const;
    onEvent({ kind: 'transfer', ...transfer });
    const done = await runSubstep();
    onEvent({ kind: 'transfer', ...transfer, completedMs: clock.now() });
    return done;
  };
  try {
    const done = await work(part);
    onEvent({ kind: 'vertex', vertex: { ...vertex, completedMs: clock.now() } });
    return done;
  } catch (error) {
    const failed = { ...vertex, completedMs: clock.now(), error: messageOf(error) };
    onEvent({ kind: 'vertex', vertex: failed });
    throw error;
  }
}
