import type { Clock } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { BuildEvent, Vertex } from '../../builder/types.ts';

export type StepContext = Readonly<{
  onEvent: (event: BuildEvent) => void;
  digest: (bytes: Uint8Array) => string;
  clock: Clock;
}>;

/**
 * Runs `work` and shows it as a step in the client's progress display. `work` calls `onBytes` with the number of bytes
 * of `what` that it transferred, which is displayed below the step.
 */
export async function internalStep<T>(
  { onEvent, digest, clock }: StepContext,
  name: string,
  what: string,
  work: (onBytes: (bytes: number) => void) => Promise<T>,
): Promise<T> {
  const startedMs = clock.now();
  const label = `transferring ${what}:`;
  const id = digest(Buffer.from(name));
  const vertex: Vertex = { id, inputs: [], name, startedMs };
  onEvent({ kind: 'vertex', vertex });
  const onBytes = (bytes: number) => {
    const completedMs = clock.now();
    const amounts = { current: bytes, total: 0, startedMs, completedMs };
    onEvent({ kind: 'transfer', vertex: id, id: label, name: label, ...amounts });
  };
  try {
    const result = await work(onBytes);
    onEvent({ kind: 'vertex', vertex: { ...vertex, completedMs: clock.now() } });
    return result;
  } catch (error) {
    const completedMs = clock.now();
    onEvent({ kind: 'vertex', vertex: { ...vertex, completedMs, error: messageOf(error) } });
    throw error;
  }
}
