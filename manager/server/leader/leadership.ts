import { aborted } from '../../../shared/async/abort.ts';
import { type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { Log } from '../../../shared/log.ts';
import type { Consensus, ConsensusStatus } from '../../raft/client/consensus.ts';

const RESTART_AFTER_MS = 1_000;

export type LeaderLoop = Readonly<{ name: string; run: (signal: AbortSignal) => Promise<void> }>;

/**
 * Runs the leader loops while this manager is the leader. The loops are restarted in each term and rebuild their state
 * from the store. Returns after the signal aborts and all loops have exited.
 */
export async function superviseLeadership(
  consensus: Pick<Consensus, 'onStatus'>,
  loops: readonly LeaderLoop[],
  clock: Clock,
  log: Log,
  signal: AbortSignal,
): Promise<void> {
  let currentTerm: { term: number; end: AbortController; done: Promise<unknown> } | undefined;
  let changes: Promise<void> = Promise.resolve();
  const follow = async ({ isLeader, term }: ConsensusStatus): Promise<void> => {
    if (currentTerm !== undefined && (!isLeader || currentTerm.term !== term || signal.aborted)) {
      log.info('leadership ended', { term: currentTerm.term });
      currentTerm.end.abort(new Error('leadership ended'));
      await currentTerm.done;
      currentTerm = undefined;
    }
    if (!isLeader || currentTerm !== undefined || signal.aborted) return;
    log.info('leading', { term });
    const end = new AbortController();
    currentTerm = {
      term,
      end,
      done: runAll(loops, clock, log, end.signal),
    };
  };
  // Handle status changes sequentially, so that loops from two terms never run concurrently.
  const unsubscribe = consensus.onStatus((status) => {
    changes = changes.then(() => follow(status));
  });
  await aborted(signal);
  unsubscribe();
  await changes;
  currentTerm?.end.abort(new Error('the manager is shutting down'));
  await currentTerm?.done;
}

/** Starts the loops in order, each in a turn of its own, because each begins with a pass over the store. */
async function runAll(
  loops: readonly LeaderLoop[],
  clock: Clock,
  log: Log,
  signal: AbortSignal,
): Promise<void> {
  const running: Promise<void>[] = [];
  for (const loop of loops) {
    if (running.length > 0) await sleepOrAbort(clock, 0, signal);
    running.push(guarded(loop, clock, log, signal));
  }
  await Promise.all(running);
}

/**
 * Runs a loop and restarts it if it fails or returns. Either is a bug and is logged as an error, but the cluster needs
 * the loop.
 */
async function guarded(
  { name, run }: LeaderLoop,
  clock: Clock,
  log: Log,
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted) {
    try {
      await run(signal);
      if (!signal.aborted)
        log.error('a control loop of the leader exited unexpectedly', { loop: name });
    } catch (error) {
      if (signal.aborted) return;
      const stack = error instanceof Error ? error.stack : undefined;
      log.error('a control loop of the leader failed', {
        loop: name,
        error: messageOf(error),
        stack,
      });
    }
    await sleepOrAbort(clock, RESTART_AFTER_MS, signal);
  }
}
