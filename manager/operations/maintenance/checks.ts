import type { NodeMaintenance } from '../../../shared/gen/shoal/v1/maintenance.ts';
import {
  type Node,
  type Service,
  type Task,
  TaskState,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { type PlanKind, recordIn } from '../../../shared/maintenance/plan.ts';
import { runsToCompletion } from '../../../shared/model/jobs/jobs.ts';
import { replicasOf } from '../../../shared/model/service/replicas.ts';
import { awaitsRestart } from '../../../shared/model/service/restart-policy.ts';
import { newestFirst } from '../../../shared/model/service/task-order.ts';
import { reasonText } from '../../../shared/reasons/text.ts';
import { isTrusted } from '../../../shared/replication/record.ts';
import { displayName } from '../../model/find.ts';
import type { Presence } from '../../model/loop/presence.ts';
import { meets, takesNewTasks } from '../../model/nodes/node-state.ts';
import { dnsWait } from '../../model/routes/dns.ts';
import { addressWait } from '../../model/routes/floating-addresses.ts';
import { replicaTasks } from '../../model/services/replica-tasks.ts';
import { isRestartHeld } from '../../model/services/restart-request.ts';
import { tyingCopies } from '../../model/volumes/locations/volume-set.ts';
import { isReplicatedService, rebootEffect } from '../../model/volumes/reboot.ts';
import type { MemberStatus } from '../../raft/client/consensus.ts';
import { isReady } from '../../safety/availability.ts';
import { type Block, Blockers, type Moment } from '../../safety/blockers.ts';
import type { Grant } from '../../safety/grant.ts';
import { grantReboot, rebootRefusal } from '../../safety/reboot.ts';
import { type Fit, fitCheck } from '../../scheduling/rebalancer/reboot-fit.ts';
import { isOnNode } from '../../scheduling/scheduler/usage.ts';
import type { ReadView } from '../../store/types.ts';
import type { FoundFiles } from './file-searches.ts';

/** The conditions that a plan waits for. A check returns a message for the operator, or undefined if it passes. */
export type Checks = Readonly<{
  blocker(node: Node, kind: PlanKind, moment?: Moment): Block | undefined;
  /** Requests the permission to stop the tasks that restart on the node. */
  grant(node: Node): Grant;
  /** Reports whether the node is a Raft member that does not respond to the leader. */
  isUnreachable(node: Node): boolean;
  /** Checks that the node's tasks fit elsewhere or can restart in place, and that their services can spare them. Returns undefined while the node searches its containers for data. */
  fit(node: Node): Fit | undefined;
  /** Returns the number of ready tasks of each service that has a task on the node. */
  readyTasks(node: Node): Record<string, number>;
  /** Checks that those services have recovered, which means that they have as many ready tasks as before. */
  unready(record: NodeMaintenance): string | undefined;
  /** Checks that only tasks that restart in place are left on the node. */
  unmoved(node: Node): string | undefined;
  /**
   * Returns the services with a bind mount whose replacement another node has rejected, for example for a missing path, and
   * those with an unwritten volume that cannot move.
   */
  immovable(node: Node): string[];
  /** Checks that visitors no longer get the node's address from DNS. */
  unwithdrawn(node: Node): string | undefined;
  /** Checks that the node's floating addresses have moved, unless no other node can take them. */
  unreleased(node: Node): string | undefined;
  /** Checks that no task runs on the node, and that it has released its cluster volumes. */
  unstopped(node: Node): string | undefined;
  /** Checks that the node's manager and its copies of replicated volumes have caught up. */
  unrecovered(node: Node): string | undefined;
}>;

/** Returns the checks for the current state of the store. `members` is the leader's view of the Raft group. */
export function checksOf(
  view: ReadView,
  members: readonly MemberStatus[],
  nowMs: number,
  presence?: Presence,
  filesOf: (node: Node) => FoundFiles = () => ({ serviceIds: [], isFresh: true }),
): Checks {
  const tasksOn = ({ id }: Node) => [...view.tasksOfNode(id)].filter(isOnNode);
  const [blockers, fitOf] = [new Blockers(view, members), fitCheck(view, nowMs)];
  const moving = (node: Node) =>
    tasksOn(node).flatMap((task) => {
      const service = view.get('service', task.serviceId);
      return service && rebootEffect(node, service, task) === 'move' ? { task, service } : [];
    });
  return {
    blocker: (node, kind, moment) => blockers.of(node, kind, moment),
    grant: (node) => grantReboot(view, node, node.maintenance?.pinnedServiceIds ?? [], presence),
    isUnreachable: ({ id }) =>
      members.some(({ member, active }) => member.nodeId === id && !active),
    fit(node) {
      const { serviceIds, isFresh } = filesOf(node);
      const fit = fitOf(node, serviceIds);
      // A service that has failed to move in an earlier turn of this plan would fail again.
      const plan = view.cluster()?.maintenance?.plan;
      const earlier = (plan && recordIn(plan, node)?.pinnedServiceIds) ?? [];
      const pinnedServiceIds = [...new Set([...earlier, ...(fit.pinnedServiceIds ?? [])])];
      if (fit.obstacle !== undefined) return { obstacle: fit.obstacle };
      // The phase `moving` ends when the permission is refused, so it must not begin without it.
      const refusal =
        rebootRefusal(view, node, pinnedServiceIds) ??
        grantReboot(view, node, pinnedServiceIds, presence).refusal;
      if (refusal !== undefined) return { obstacle: reasonText(refusal) };
      return isFresh ? { pinnedServiceIds } : undefined;
    },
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
      const job = tasksOn(node).find(runsToCompletion);
      if (job !== undefined) return waitingFor(job, 'finish');
      const [first] = moving(node);
      const problem = first?.service.moveProblem;
      return first && `${waitingFor(first.task, 'move')}${problem ? `: ${problem}` : ''}`;
    },
    immovable(node) {
      const stuck = moving(node).filter(
        ({ task }) =>
          (hasBind(task) && isRejectedElsewhere(view, task)) || hasStuckVolume(view, task),
      );
      return [...new Set(stuck.map(({ service }) => service.id))];
    },
    unwithdrawn: (node) => dnsWait(view, node),
    unreleased: (node) => addressWait(view, node),
    unstopped(node) {
      const task = tasksOn(node).find((one) => !isRestartHeld(one) || awaitsRestart(one));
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

/** Counts slots, because a slot has two tasks during a start-first move. */
function readyCount(view: ReadView, serviceId: string): number {
  const ready = replicaTasks(view, serviceId).filter((task) => isReady(view, task));
  return new Set(ready.map(({ slot, nodeId }) => slot || nodeId)).size;
}

/** Reports whether a task has an unwritten volume whose move does not advance. */
function hasStuckVolume(view: ReadView, task: Task): boolean {
  return tyingCopies(view, task).some(({ move }) => !move?.toNodeId || move.problem !== '');
}

function hasBind({ spec }: Task): boolean {
  return (spec?.container?.mounts ?? []).some(({ type }) => type === 'bind');
}

function isRejectedElsewhere(view: ReadView, task: Task): boolean {
  return replicaTasks(view, task.serviceId).some(
    (other) =>
      other.slot === task.slot &&
      other.status?.state === TaskState.REJECTED &&
      newestFirst(other, task) < 0,
  );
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
