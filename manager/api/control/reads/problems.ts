import type { Caller } from '../../../../shared/access/caller.ts';
import { can } from '../../../../shared/access/can.ts';
import type { Clock } from '../../../../shared/clock.ts';
import { isShoalError } from '../../../../shared/errors.ts';
import type { ListProblemsResponse } from '../../../../shared/gen/shoal/v1/control.ts';
import { Alert, type Service } from '../../../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../../../shared/labels/names.ts';
import type { ProblemKind } from '../../../../shared/problems/kinds.ts';
import { problemId, problemOf, type Subject } from '../../../../shared/problems/problem.ts';
import { hostnameOf } from '../../../model/volumes/claims.ts';
import type { Consensus, ConsensusStatus, MemberStatus } from '../../../raft/client/consensus.ts';
import { DISK_FULL_MESSAGE } from '../../../raft/node/full-disk.ts';
import type { ReadView } from '../../../store/types.ts';
import { servicesOfHost } from '../ingress/certificates.ts';

type Deps = Readonly<{
  store: ReadView;
  consensus: Pick<Consensus, 'readBarrier' | 'status'>;
  clock: Pick<Clock, 'now' | 'monotonicMs'>;
}>;

type Now = Readonly<{ wallMs: number; monotonicMs: number }>;

const NO_LEADER =
  'this manager cannot reach a leader: nothing can be changed or moved, and the state of the other nodes and their tasks is unknown';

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
  const listed = listProblems(store, status, now, isCurrent);
  const all = isCurrent ? listed : listed.map(asLastKnown);
  const problems =
    caller.scope.length === 0
      ? all
      : all
          .filter((alert) => isInScope(store, caller, problemOf(alert).subject))
          .map(withoutUnscopedCause);
  return { problems, isCurrent, knownAtMs: isCurrent ? 0 : lastContactMs(status, now) };
}

/** Marks a stored problem, which no leader has confirmed. */
function asLastKnown(alert: Alert): Alert {
  if (alert.kind === 'no-quorum') return alert;
  return Alert.fromPartial({ ...alert, details: { ...alert.details, isUnobserved: true } });
}

function withoutUnscopedCause(alert: Alert): Alert {
  return { ...alert, details: alert.details && { ...alert.details, unscopedCause: undefined } };
}

/** Returns the stored problems, and `no-quorum` if there is no leader to store it. */
export function listProblems(
  view: ReadView,
  status: ConsensusStatus,
  now: Now,
  hasLeader = status.leaderRaftId !== undefined,
): Alert[] {
  const stored = [...view.sorted('alert')];
  if (!hasLeader) {
    const sinceMs = lastContactMs(status, now) || now.wallMs;
    const [cause, remedy] = status.withoutRoom
      ? [DISK_FULL_MESSAGE, 'free space on the state disk of this manager']
      : [NO_LEADER, quorumRemedy(view, status)];
    return [ofCluster(view, 'no-quorum', cause, sinceMs, remedy), ...stored];
  }
  return stored;
}

/** Without a leader, a manager knows the lost ones only if there are at most two others: any of them would give it a quorum. */
function quorumRemedy(view: ReadView, { members, raftId }: ConsensusStatus): string {
  const nameOf = ({ member }: MemberStatus) => hostnameOf(view, member.nodeId);
  const self = members.find(({ member }) => member.raftId === raftId);
  const others = members
    .filter((one) => one !== self && !one.learner)
    .map(nameOf)
    .sort();
  if (self === undefined || others.length === 0) return '';
  const force = `run "shoal cluster create --force-new-cluster" on ${nameOf(self)}`;
  if (others.length > 2) {
    const needed = Math.floor((others.length + 1) / 2);
    return `start or reconnect at least ${needed} of ${others.join(', ')}. Only if too many are gone for good, ${force}, and then remove the lost ones`;
  }
  const remove = others.map((name) => `"shoal node rm --force ${name}"`).join(' and ');
  return `start or reconnect ${others.join(' or ')}. Only if ${others.length === 1 ? 'it is' : 'both are'} gone for good, ${force}, and then ${remove}`;
}

/** Returns 0 if this process has never had contact with a leader. */
function lastContactMs({ leaderHeardAtMs }: ConsensusStatus, now: Now): number {
  return leaderHeardAtMs > 0 ? Math.round(now.wallMs - (now.monotonicMs - leaderHeardAtMs)) : 0;
}

function ofCluster(
  view: ReadView,
  kind: ProblemKind,
  message: string,
  sinceMs: number,
  remedy = '',
): Alert {
  const { id = '', spec } = view.cluster() ?? {};
  const subject = { subjectId: id, subjectName: spec?.name ?? '' };
  return Alert.fromPartial({
    id: problemId(kind, id),
    kind,
    ...subject,
    message,
    details: { sinceMs, remedy },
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
      const users = (view.get('location', id)?.bindings ?? []).map(({ service }) => service);
      return (
        can(caller, 'read', { kind: 'volume', name, labels }) ||
        users.some((user) => reads(view.byName('service', user)))
      );
    }
    case 'sink':
      return false;
  }
}
