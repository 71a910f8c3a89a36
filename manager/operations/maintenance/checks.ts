import type { NodeMaintenance } from '../../../shared/gen/shoal/v1/maintenance.ts';
import {
  type Node,
  type Service,
  type Task,
  TaskState,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type { PlanKind } from '../../../shared/maintenance/plan.ts';
import { runsToCompletion } from '../../../shared/model/jobs/jobs.ts';
import { replicasOf } from '../../../shared/model/service/replicas.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { isTrusted } from '../../../shared/replication/record.ts';
import { hostnameOf, isLost } from '../../model/claims.ts';
import { displayName } from '../../model/find.ts';
import { isReplicatedService, rebootEffect } from '../../model/reboot.ts';
import { replicaTasks } from '../../model/replica-tasks.ts';
import type { MemberStatus } from '../../raft/client/consensus.ts';
import { meets, takesNewTasks } from '../../scheduling/orchestrator/nodes.ts';
import { isOnNode } from '../../scheduling/scheduler/usage.ts';
import type { ReadView } from '../../store/types.ts';
import { type Fit, fitCheck } from './fit.ts';

/** The conditions that a plan waits for. A check returns a message for the operator, or undefined if it passes. */
export type Checks = Readonly<{
  /** Checks that the quorum and the replicated volumes survive a restart of the node. */
  hazard(node: Node, kind: PlanKind): string | undefined;
  /** Reports whether the node is a Raft member that does not respond to the leader. */
  isUnreachable(node: Node): boolean;
  fit(node: Node): Fit;
  /** Returns the number of ready tasks of each service that has a task on the node. */
  readyTasks(node: Node): Record<string, number>;
  /** Checks that those services have as many ready tasks as before. */
  unready(record: NodeMaintenance): string | undefined;
  /** Checks that only tasks that restart in place are left on the node. */
  unmoved(node: Node): string | undefined;
  /** Checks that no task is left on the node, and that it has released its cluster volumes. */
  unstopped(node: Node): string | undefined;
  /** Checks that the node's manager and its copies of replicated volumes have caught up. */
  unrecovered(node: Node): string | undefined;
}>;

/** Returns the checks for the current state of the store. `members` is the leader's view of the Raft group. */
export function checksOf(view: ReadView, members: readonly MemberStatus[], nowMs: number): Checks {
  const tasksOn = ({ id }: Node) => [...view.tasksOfNode(id)].filter(isOnNode);
  return {
    hazard: (node, kind) =>
      quorumHazard(view, members, node, kind) ??
      (kind === 'reboot' ? volumeHazard(view, node) : undefined),
    isUnreachable: ({ id }) =>
      members.some(({ member, active }) => member.nodeId === id && !active),
    fit: fitCheck(view, nowMs),
    readyTasks(node) {
      const replicas = tasksOn(node).filter((task) => !runsToCompletion(task));
      const ids = new Set(replicas.map(({ serviceId }) => serviceId));
      const services = [...ids].flatMap((id) => view.get('service', id) ?? []);
      return Object.fromEntries(services.map(({ id }) => [id, readyCount(view, id)]));
    },
    unready({ readyTasks }) {
      for (const [id, before] of Object.entries(readyTasks)) {
        const service = view.get('service', id);
        if (service === undefined) continue;
        const [ready, needed] = [
          readyCount(view, id),
          Math.min(before, desiredCount(view, service)),
        ];
        if (ready < needed)
          return `waiting for service ${service.spec?.name} (${ready} of ${needed} tasks are ready)`;
      }
      return undefined;
    },
    unmoved(node) {
      for (const task of tasksOn(node)) {
        const service = view.get('service', task.serviceId);
        if (runsToCompletion(task)) return waitingFor(task, 'finish');
        if (service && rebootEffect(view, node, service, task) === 'move')
          return waitingFor(task, 'move');
      }
      return undefined;
    },
    unstopped(node) {
      const [task] = tasksOn(node);
      if (task !== undefined) return waitingFor(task, 'stop');
      const [claim] = view.byKey('claim', 'node', node.id);
      const name = claim && view.get('volume', claim.volumeId)?.spec?.name;
      return name && `waiting for volume ${name} to be released`;
    },
    unrecovered({ id, maintenance }) {
      const own = members.find(({ member }) => member.nodeId === id);
      if (own && !(own.active && own.matchIndex >= (maintenance?.returnedAtIndex ?? 0)))
        return 'waiting for the manager to catch up';
      const behind = view
        .byKey('volume', 'copy', id)
        .find(
          ({ replication: it }) => it?.formatted && it.copies.includes(id) && !isTrusted(it, id),
        );
      return behind && `waiting for the copy of volume ${behind.spec?.name} to become current`;
    },
  };
}

/**
 * A single manager has no quorum to keep. An upgrade also restarts one of two managers, because it takes seconds and
 * there is no other way.
 */
function quorumHazard(
  view: ReadView,
  members: readonly MemberStatus[],
  node: Node,
  kind: PlanKind,
) {
  const voters = members.filter(({ learner }) => !learner);
  const others = voters.filter(({ member }) => member.nodeId !== node.id);
  if (others.length === voters.length || others.length === 0) return undefined;
  const isReachable = ({ active, member }: MemberStatus) =>
    active && !isLost(view.get('node', member.nodeId));
  if (others.filter(isReachable).length > voters.length / 2) return undefined;
  const missing = others.find((other) => !isReachable(other));
  if (missing !== undefined)
    return `the managers would lose their quorum, because ${hostnameOf(view, missing.member.nodeId)} is unreachable`;
  return kind === 'reboot'
    ? 'two managers lose their quorum without either: add a third'
    : undefined;
}

function volumeHazard(view: ReadView, { id }: Node): string | undefined {
  const exposed = view.byKey('volume', 'copy', id).find(({ replication: record }) => {
    if (!record?.formatted || !record.copies.includes(id)) return false;
    return !record.copies.some(
      (other) => other !== id && isTrusted(record, other) && !isLost(view.get('node', other)),
    );
  });
  return exposed && `volume ${exposed.spec?.name} has no current copy on another node`;
}

/** Counts slots, because a slot has two tasks during a start-first move. */
function readyCount(view: ReadView, serviceId: string): number {
  const ready = replicaTasks(view, serviceId).filter(
    ({ desiredState, status, nodeId }) =>
      isWanted(desiredState) &&
      status?.state === TaskState.RUNNING &&
      status.healthy &&
      !isLost(view.get('node', nodeId)),
  );
  return new Set(ready.map(({ slot, nodeId }) => slot || nodeId)).size;
}

function desiredCount(view: ReadView, service: Service): number {
  if (isReplicatedService(service)) return replicasOf(service.spec) ?? 1;
  const constraints = service.spec?.task?.placement?.constraints ?? [];
  return [...view.all('node')].filter((node) => takesNewTasks(node) && meets(constraints, node))
    .length;
}

function waitingFor(task: Task, verb: string): string {
  return `waiting for task ${displayName('task', task)} to ${verb}`;
}
