import type { Caller } from '../../../../shared/access/caller.ts';
import { can } from '../../../../shared/access/can.ts';
import type { Clock } from '../../../../shared/clock.ts';
import { isShoalError } from '../../../../shared/errors.ts';
import type { ListProblemsResponse } from '../../../../shared/gen/shoal/v1/control.ts';
import { Alert, type Service } from '../../../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../../../shared/labels/names.ts';
import type { ProblemKind } from '../../../../shared/problems/kinds.ts';
import { problemId, problemOf, type Subject } from '../../../../shared/problems/problem.ts';
import { shoalVersionOf, supports } from '../../../../shared/version-gates/support.ts';
import { displayName } from '../../../model/find.ts';
import { managerWithoutAlerts } from '../../../model/version-gates.ts';
import type { Consensus, ConsensusStatus } from '../../../raft/client/consensus.ts';
import { DISK_FULL_MESSAGE } from '../../../raft/node/full-disk.ts';
import type { ReadView } from '../../../store/types.ts';
import { servicesOfHost } from '../ingress/certificates.ts';

type Deps = Readonly<{
  store: ReadView;
  consensus: Pick<Consensus, 'readBarrier' | 'status'>;
  clock: Pick<Clock, 'now' | 'monotonicMs'>;
}>;

type Now = Readonly<{ wallMs: number; monotonicMs: number }>;

/** Returns the problems that the caller is allowed to read. Without a leader, it returns those of the local replica. */
export async function readProblems(
  { store, consensus, clock }: Deps,
  caller: Caller,
  signal?: AbortSignal,
): Promise<ListProblemsResponse> {
  let isCurrent = true;
  try {
    await consensus.readBarrier(signal);
  } catch (error) {
    if (signal?.aborted || !isShoalError(error, 'unavailable')) throw error;
    isCurrent = false;
  }
  const status = consensus.status();
  const now = { wallMs: clock.now(), monotonicMs: clock.monotonicMs() };
  const problems = listProblems(store, status, now, isCurrent).filter(
    (alert) => caller.scope.length === 0 || isInScope(store, caller, problemOf(alert).subject),
  );
  return { problems, isCurrent, knownAtMs: isCurrent ? 0 : lastContactMs(status, now) };
}

/** Returns the stored problems, and those that a leader cannot store because it is missing or a manager is too old. */
export function listProblems(
  view: ReadView,
  status: ConsensusStatus,
  now: Now,
  hasLeader = status.leaderRaftId !== undefined,
): Alert[] {
  const stored = [...view.sorted('alert')];
  if (!hasLeader) {
    const cause = status.withoutRoom
      ? DISK_FULL_MESSAGE
      : 'this manager cannot reach a leader: tasks keep running, but nothing can be changed or replaced, and the state of the cluster is unknown';
    return [
      ofCluster(view, 'no-quorum', cause, lastContactMs(status, now) || now.wallMs),
      ...stored,
    ];
  }
  const leader = status.members.find(({ member }) => member.raftId === status.leaderRaftId);
  const remote = status.isLeader ? undefined : view.get('node', leader?.member.nodeId ?? '');
  const isOutdated = remote?.description && !supports(remote.description.features, 'problems');
  const node = isOutdated ? remote : managerWithoutAlerts(view);
  if (node === undefined) return stored;
  const cause = `this list is incomplete, because the manager ${displayName('node', node)} runs Shoal ${shoalVersionOf(node)}`;
  return [ofCluster(view, 'health-unknown', cause, node.meta?.updatedAtMs ?? 0), ...stored];
}

/** Returns 0 if this process has never had contact with a leader. */
function lastContactMs({ leaderHeardAtMs }: ConsensusStatus, now: Now): number {
  return leaderHeardAtMs > 0 ? Math.round(now.wallMs - (now.monotonicMs - leaderHeardAtMs)) : 0;
}

function ofCluster(view: ReadView, kind: ProblemKind, message: string, sinceMs: number): Alert {
  const { id = '', spec } = view.cluster() ?? {};
  const subject = { subjectId: id, subjectName: spec?.name ?? '' };
  return Alert.fromPartial({
    id: problemId(kind, id),
    kind,
    ...subject,
    message,
    details: { sinceMs },
  });
}

/** Every role can read the nodes and the cluster, whatever its scope. */
function isInScope(view: ReadView, caller: Caller, { type, id, name }: Subject): boolean {
  const reads = (service: Service | undefined) =>
    service?.spec !== undefined && can(caller, 'read', { kind: 'service', ...service.spec });
  switch (type) {
    case 'cluster':
    case 'node':
      return true;
    case 'service':
      return reads(view.get('service', id));
    case 'stack':
      return can(caller, 'read', {
        kind: 'service',
        name: `${name}_`,
        labels: { [STACK_LABEL]: name },
      });
    case 'certificate':
      return servicesOfHost(view, id).some(reads);
    case 'volume': {
      const labels = view.get('volume', id)?.spec?.labels ?? {};
      const users = view.get('location', id)?.services ?? [];
      return (
        can(caller, 'read', { kind: 'volume', name, labels }) ||
        users.some((user) => reads(view.byName('service', user)))
      );
    }
    case 'sink':
      return false;
  }
}
