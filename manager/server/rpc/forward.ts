import type { Clock, Timer } from '../../../shared/clock.ts';
import { isShoalError, NotLeaderError, ShoalError } from '../../../shared/errors.ts';
import type { Consensus, ConsensusStatus } from '../../raft/client/consensus.ts';
import { DISK_FULL_MESSAGE } from '../../raft/node/full-disk.ts';

export type LeaderRoute =
  | Readonly<{ kind: 'here' }>
  | Readonly<{ kind: 'there'; nodeId: string; address: string; term: number }>
  | Readonly<{ kind: 'unknown' }>;

/** Returns the route to the leader according to this manager's Raft status. */
export function routeTo(status: ConsensusStatus): LeaderRoute {
  if (status.isLeader) return { kind: 'here' };
  if (status.leaderRaftId === undefined || status.leaderRaftId === status.raftId) {
    return { kind: 'unknown' }; // No leader yet, or this manager was elected but cannot write yet.
  }
  const leader = status.members.find(({ member }) => member.raftId === status.leaderRaftId);
  if (leader === undefined || leader.member.address === '') return { kind: 'unknown' };
  const { nodeId, address } = leader.member;
  return { kind: 'there', nodeId, address, term: status.term };
}

export type ForwardDeps = Readonly<{
  consensus: Pick<Consensus, 'status' | 'onStatus'>;
  clock: Clock;
}>;

export type LeaderCall<T> = Readonly<{
  /** Executes the call on this manager. NotLeaderError means that nothing was done. */
  local: (signal: AbortSignal) => Promise<T>;
  /**
   * Forwards the call. `unavailable` must mean that nothing was done. Any other transport failure after sending must be
   * reported as `unknown-outcome`.
   */
  remote: (address: string, signal: AbortSignal) => Promise<T>;
  /** Whether another manager forwarded the call. If so, it is never forwarded again. */
  isForwarded: boolean;
  signal: AbortSignal;
  /** The caller's deadline in wall time. */
  deadlineAtMs?: number | undefined;
}>;

/**
 * Time to wait for a leader. An election takes one to two seconds, and a write that arrives during one waits for it.
 */
const WAIT_FOR_LEADER_MS = 2_500;
/** Minimum delay before retrying a presumed leader that did not accept the call. */
const RETRY_MS = 100;
/**
 * Time to wait for a response after the leader changes. A deposed leader that is still alive can report the outcome.
 */
const LOST_LEADER_GRACE_MS = 500;

/**
 * Executes a leader-only call, locally or by forwarding it. If there is no leader, it waits briefly for one. It retries
 * only if the call certainly had no effect, and never if the outcome is unknown.
 */
export async function onLeader<T>(deps: ForwardDeps, call: LeaderCall<T>): Promise<T> {
  const { consensus, clock } = deps;
  const waitMs = Math.min(
    WAIT_FOR_LEADER_MS,
    call.deadlineAtMs === undefined ? WAIT_FOR_LEADER_MS : call.deadlineAtMs - clock.now(),
  );
  const untilMs = clock.monotonicMs() + waitMs;
  let refusal: ShoalError | undefined;
  for (;;) {
    call.signal.throwIfAborted();
    const route = routeTo(consensus.status());
    if (call.isForwarded && route.kind !== 'here') {
      throw new NotLeaderError(route.kind === 'there' ? route.nodeId : undefined);
    }
    try {
      if (route.kind === 'here') return await call.local(call.signal);
      if (route.kind === 'there') return await whileLeader(deps, call, route);
    } catch (error) {
      if (call.isForwarded || !wasNotDone(error, route)) throw error;
      refusal = error as ShoalError;
    }
    const leftMs = untilMs - clock.monotonicMs();
    if (leftMs <= 0) {
      throw consensus.status().withoutRoom
        ? new ShoalError('unavailable', DISK_FULL_MESSAGE)
        : (refusal ?? new ShoalError('unavailable', 'the cluster currently has no leader'));
    }
    await changeOf(
      deps,
      route.kind === 'unknown' ? leftMs : Math.min(leftMs, RETRY_MS),
      call.signal,
    );
  }
}

function wasNotDone(error: unknown, route: LeaderRoute): boolean {
  if (error instanceof NotLeaderError) return true;
  // From a remote leader, `unavailable` means that the call had no effect. A local `unavailable` can have other causes,
  // so it is not retried.
  return route.kind === 'there' && isShoalError(error, 'unavailable');
}

/**
 * Forwards a call, and gives up shortly after the leader changes. The old leader may have lost power and would never
 * respond.
 */
async function whileLeader<T>(
  { consensus, clock }: ForwardDeps,
  call: LeaderCall<T>,
  route: Extract<LeaderRoute, { kind: 'there' }>,
): Promise<T> {
  const lost = new AbortController();
  let timer: Timer | undefined;
  const stop = consensus.onStatus((status) => {
    const now = routeTo(status);
    if (now.kind === 'there' && now.nodeId === route.nodeId && now.term === route.term) return;
    timer ??= clock.after(LOST_LEADER_GRACE_MS, () => lost.abort());
  });
  try {
    return await call.remote(route.address, AbortSignal.any([call.signal, lost.signal]));
  } catch (error) {
    if (!lost.signal.aborted || call.signal.aborted) throw error;
    throw new ShoalError(
      'unknown-outcome',
      'the leader was lost while it was handling the request: check the current state before retrying',
      { cause: error },
    );
  } finally {
    timer?.cancel();
    stop();
  }
}

/** Resolves when the leader changes, `waitMs` elapses, or the signal aborts. */
function changeOf({ consensus, clock }: ForwardDeps, waitMs: number, signal: AbortSignal) {
  const before = consensus.status();
  return new Promise<void>((resolve) => {
    let stop = (): void => undefined;
    const done = () => {
      timer.cancel();
      stop();
      signal.removeEventListener('abort', done);
      resolve();
    };
    const timer = clock.after(waitMs, done);
    signal.addEventListener('abort', done, { once: true });
    stop = consensus.onStatus(({ isLeader, leaderRaftId }) => {
      if (isLeader !== before.isLeader || leaderRaftId !== before.leaderRaftId) done();
    });
  });
}
