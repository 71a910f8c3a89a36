const LEAVE_MANAGER =
  'You are attempting to leave the swarm on a node that is participating as a manager. ';
const LAST_MANAGER =
  'Removing the last manager erases all current state of the swarm. Use `--force` to ignore this message. ';
const FORCE_HINT =
  'The only way to restore a swarm that has lost consensus is to reinitialize it with `--force-new-cluster`. Use `--force` to suppress this message.';

/** The number of reachable and unreachable members of the Raft group. */
export type ManagerCounts = Readonly<{ reachable: number; unreachable: number }>;

/** The cluster's view of its managers. `isDemoted` means that the requesting node no longer has the manager role. */
export type QuorumView = ManagerCounts & Readonly<{ isDemoted: boolean }>;

/**
 * Reports whether the cluster would lose its quorum if a reachable manager disappeared without leaving the Raft group.
 */
function losesQuorum({ reachable, unreachable }: ManagerCounts): boolean {
  return reachable - 1 < Math.floor((reachable + unreachable) / 2) + 1;
}

/**
 * Returns Docker's message for a manager that tries to leave. `counts` is undefined if the cluster could not be
 * queried.
 */
export function leaveRefusal(counts: ManagerCounts | undefined): string {
  if (counts === undefined || !losesQuorum(counts)) return LEAVE_MANAGER + FORCE_HINT;
  const { reachable, unreachable } = counts;
  const all = reachable + unreachable;
  if (all <= 1) return LEAVE_MANAGER + LAST_MANAGER;
  const left = `Removing this node leaves ${reachable - 1} managers out of ${all}. Without a Raft quorum your swarm will be inaccessible. `;
  return LEAVE_MANAGER + left + FORCE_HINT;
}
