import { requestReason } from '../../../shared/reasons/read.ts';
import { DaemonGoneError } from '../../engine/io/connection.ts';
import { EngineError, NotManagerError } from '../../engine/io/engine.ts';
import { clearProgress } from '../../output/io/output.ts';
import { follow, outsidePoll } from './follow.ts';
import { isOutage } from './repeat.ts';

/** A transfer that breaks this often has another cause than an outage, such as a file that cannot be read. */
const MAX_INTERRUPTIONS = 5;
/** After an aborted upload, a node rejects the next one until it has discarded the files. */
const DISCARD_MS = 120_000;

export type Transfer = Readonly<{
  /** Completes "waiting for ...". */
  subject: string;
  /** Sends all of the data. It must end when `signal` aborts. */
  send(isRetry: boolean): Promise<unknown>;
  /** Reports whether an attempt without a response has succeeded. Omit it if a second transfer does no harm. */
  hasArrived?(): Promise<boolean>;
  signal?: AbortSignal;
}>;

/** Uploads or downloads a stream, and starts again if an outage interrupts it. The data never arrives twice. */
export async function transfer({ subject, send, hasArrived, signal }: Transfer): Promise<void> {
  let interruptions = 0;
  let busyUntilMs = performance.now() + DISCARD_MS;
  const isDone = async () => interruptions > 0 && (await hasArrived?.()) === true;
  // `follow` does not get the signal, because the caller must not clean up before `send` has ended.
  const outcome = await follow({ subject, check: 'shoal status', intervalMs: 500 }, async () => {
    signal?.throwIfAborted();
    if (await isDone()) return {};
    try {
      await outsidePoll(() => send(interruptions > 0));
      return {};
    } catch (error) {
      clearProgress();
      if (signal?.aborted) return { error };
      // Nothing was sent, so this only prolongs the outage.
      if (error instanceof DaemonGoneError) throw error;
      if (isBusy(error) && performance.now() < busyUntilMs) return undefined;
      if (isInterruption(error) && ++interruptions < MAX_INTERRUPTIONS) {
        busyUntilMs = performance.now() + DISCARD_MS;
        return undefined;
      }
      // The previous attempt can have finished just before this one.
      return (await isDone()) ? {} : { error };
    }
  });
  if ('error' in outcome) throw outcome.error;
}

/** Status 503 includes a lost connection between the manager and the node that has the data. */
function isInterruption(error: unknown): boolean {
  if (error instanceof NotManagerError) return false;
  return isOutage(error) || (error instanceof EngineError && error.status === 503);
}

function isBusy(error: unknown): boolean {
  return error instanceof EngineError && requestReason(error)?.code === 'restore-running';
}
