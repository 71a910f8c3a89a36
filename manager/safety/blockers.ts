// The table of everything that delays the reboot, upgrade or removal of a node. docs/reference/blockers.md is generated
// from it.

import {
  type Node,
  NodeState,
  type Service,
  type Task,
} from '../../shared/gen/shoal/v1/objects.ts';
import { BLOCK_MAINTENANCE_LABEL, STACK_LABEL } from '../../shared/labels/names.ts';
import { runsToCompletion } from '../../shared/model/jobs/jobs.ts';
import { isOneOff } from '../../shared/model/service/one-off.ts';
import { restartPolicyOf } from '../../shared/model/service/restart-policy.ts';
import { reasonText } from '../../shared/reasons/text.ts';
import { disruptionOf, isDrained } from '../model/nodes/node-state.ts';
import { dnsWait } from '../model/routes/dns.ts';
import { addressWait } from '../model/routes/floating-addresses.ts';
import { isUpdating } from '../model/services/service-policy.ts';
import { nameOf } from '../model/volumes/locations/bindings.ts';
import { leavesForReboot } from '../model/volumes/locations/placed.ts';
import { isActive, setOfLocation } from '../model/volumes/locations/volume-set.ts';
import type { MemberStatus } from '../raft/client/consensus.ts';
import type { ReadView } from '../store/types.ts';
import { isReady } from './availability.ts';
import { quorumHazard, volumeHazard } from './redundancy.ts';
import { mayUse, outstandingSteps, type Step, stepReason } from './steps.ts';
import { openTransfers, type Transfer } from './transfers.ts';

export type NodeAction = 'reboot' | 'upgrade' | 'removal';

/** The moments at which a reboot checks its blockers, in order. The other actions check them only when they begin. */
const MOMENTS = ['begin', 'stop-tasks', 'restart'] as const;
export type Moment = (typeof MOMENTS)[number];

/** `reason` includes the way to end the wait. */
export type Block = Readonly<{ reason: string; isTemporary: boolean }>;

type Subject = Readonly<{
  view: ReadView;
  members: readonly MemberStatus[];
  action: NodeAction;
  node: Node;
  /** The node's tasks that are meant to run, without those of jobs and steps. */
  tasks: readonly Task[];
  /** The services that have a ready task on the node. A broken task blocks nothing, because a restart may repair it. */
  serving: readonly Service[];
  steps: readonly Step[];
}>;

export type Blocker = Readonly<{
  name: string;
  /** When the blocker applies, in Markdown. */
  condition: string;
  /** How to end the wait, in Markdown. */
  remedy: string;
  delays: readonly NodeAction[];
  /** True for another operation or a decision of the operator, and false for a fault. */
  isTemporary: boolean;
  /** The last moment of a reboot at which the blocker applies. */
  until: Moment;
  reason(subject: Subject): string | undefined;
}>;

const ALL = ['reboot', 'upgrade', 'removal'] as const;
const MAX_LABEL_TEXT = 100;

export const BLOCKERS: readonly Blocker[] = [
  {
    name: 'Maintenance',
    condition: 'The node is being rebooted or upgraded.',
    remedy: '`shoal cluster maintenance cancel`',
    delays: ['removal'],
    isTemporary: true,
    until: 'begin',
    reason: ({ node }) => {
      const disruption = disruptionOf(node);
      return (
        disruption &&
        `the node is being ${disruption} (to override, run "shoal cluster maintenance cancel")`
      );
    },
  },
  {
    name: 'Label',
    condition: `The node, or a service with a task on it, has the label \`${BLOCK_MAINTENANCE_LABEL}\`.`,
    remedy: 'Remove the label.',
    delays: ALL,
    isTemporary: true,
    until: 'stop-tasks',
    reason: ({ view, node }) => {
      const tasks = [...view.tasksOfNode(node.id)].filter(isActive);
      const services = tasks.flatMap(({ serviceId }) => view.get('service', serviceId) ?? []);
      const service = services.find(
        ({ spec }) => spec?.labels[BLOCK_MAINTENANCE_LABEL] !== undefined,
      );
      const value = (service ?? node).spec?.labels[BLOCK_MAINTENANCE_LABEL];
      if (value === undefined) return undefined;
      const owner = service === undefined ? 'the node' : `service ${nameOf(service)}`;
      return `${owner} has the label ${BLOCK_MAINTENANCE_LABEL}=${JSON.stringify(value.slice(0, MAX_LABEL_TEXT))} (to override, remove the label)`;
    },
  },
  {
    name: 'Step',
    condition:
      'A [`pre_start` step](../guides/migrations.md) or a one-off task from `shoal run` is running or about to run. The blocker applies to the node that runs the step or task. It also applies to every node that has a ready task in the same stack or on the same network.',
    remedy:
      'To cancel a step that has not started, run `shoal rollout abort`. A step that is already running ends at its timeout at the latest. To stop a one-off task, run `shoal run --stop`.',
    delays: ALL,
    isTemporary: true,
    until: 'stop-tasks',
    reason: ({ node, serving, steps }) => {
      const step = steps.find(
        ({ service, task }) =>
          task?.nodeId === node.id || serving.some((used) => mayUse(service, used)),
      );
      if (step?.task !== undefined && isOneOff(step.task)) return reasonText(stepReason(step));
      return step && `${reasonText(stepReason(step))} (a step ends at its timeout at the latest)`;
    },
  },
  {
    name: 'Release',
    condition:
      'A stack that has a ready task on the node is being deployed or rolled back. If that operation is paused, it delays a reboot, but not an upgrade or a removal.',
    remedy: '`shoal stack cancel`',
    delays: ALL,
    isTemporary: true,
    until: 'stop-tasks',
    reason: ({ view, action, serving }) => {
      const states = action === 'reboot' ? ['deploying', 'paused'] : ['deploying'];
      const release = states
        .flatMap((state) => view.byKey('release', 'state', state))
        .find(({ stack }) => serving.some(({ spec }) => spec?.labels[STACK_LABEL] === stack));
      return (
        release &&
        `release ${release.number} of stack ${release.stack} is ${release.state} (to override, run "shoal stack cancel ${release.stack}")`
      );
    },
  },
  {
    name: 'Update',
    condition: 'A service that has a ready task on the node is being updated.',
    remedy: '`shoal rollout pause`',
    delays: ['reboot'],
    isTemporary: true,
    until: 'stop-tasks',
    reason: ({ serving }) => {
      const name = serving.find(isUpdating)?.spec?.name;
      return (
        name && `service ${name} is being updated (to override, run "shoal rollout pause ${name}")`
      );
    },
  },
  {
    name: 'Move',
    condition:
      'A local volume is being copied from or to the node. A volume move that is waiting, and is not copying data, is not a blocker.',
    remedy:
      'Interrupt `shoal volume move`, or run `shoal node activate` if a drain has started the move.',
    delays: ALL,
    isTemporary: true,
    until: 'stop-tasks',
    reason: ({ view, node }) => {
      const volume = transferredOn(
        view,
        node,
        (one) => isCopying(one) && !emptiesNode(view, one, node),
      );
      return (
        volume && `volume ${volume} is being moved (to override, cancel the move or the drain)`
      );
    },
  },
  {
    name: 'Replacement',
    condition:
      '`shoal backup restore --replace` or `shoal volume empty` is replacing the content of a local volume on the node.',
    remedy: '`shoal volume revert`',
    delays: ALL,
    isTemporary: true,
    until: 'begin',
    reason: ({ view, node }) => {
      const volume = transferredOn(view, node, ({ kind }) => kind === 'replacement');
      return (
        volume &&
        `the content of volume ${volume} is being replaced (to override, run "shoal volume revert ${volume}")`
      );
    },
  },
  {
    name: 'Unwritten volume',
    condition:
      'To prepare for the reboot, Shoal is moving a task to another node together with its [unwritten volumes](local-volumes.md#unwritten-volumes), which are volumes that no task has changed.',
    remedy: 'No action is needed. The wait ends when the move has finished.',
    delays: ['reboot'],
    isTemporary: false,
    until: 'stop-tasks',
    reason: ({ view, node }) => {
      const volume = transferredOn(
        view,
        node,
        (one) => isCopying(one) && emptiesNode(view, one, node),
      );
      return volume && `volume ${volume} is moving to another node`;
    },
  },
  {
    name: 'Backup',
    condition:
      'A scheduled backup, or a backup from `shoal backup now`, is due or running. The backup delays the removal of a node only if that node is up and has a volume.',
    remedy: '`shoal backup off`, which also removes the schedule',
    delays: ALL,
    isTemporary: true,
    // A backup waits for a reboot that has begun.
    until: 'begin',
    reason: ({ view, action, node: { id, status } }) => {
      const run = view.cluster()?.backupStatus?.run;
      if (run === undefined) return undefined;
      const hasVolume =
        view.countByKey('claim', 'node', id) > 0 ||
        view.byKey('location', 'node', id).some(({ nodeId }) => nodeId === id);
      if (action === 'removal' && !(hasVolume && status?.state === NodeState.READY))
        return undefined;
      return `a backup is ${run.awaitedNode === '' ? 'running' : 'due'} (to override, run "shoal backup off", which also removes the schedule)`;
    },
  },
  {
    name: 'Recovery',
    condition:
      '`shoal backup recover` has not finished. The recovery does not delay an upgrade, because a service that the recovery has not started yet may need the newer version.',
    remedy: 'Run `shoal backup recover` again until it finishes.',
    delays: ['reboot', 'removal'],
    isTemporary: true,
    until: 'stop-tasks',
    reason: ({ view }) =>
      view.cluster()?.recovery?.isFinished === false
        ? 'a recovery is in progress (finish it with "shoal backup recover")'
        : undefined,
  },
  {
    name: 'DNS',
    condition:
      "The node is drained and up, and its address can still be in [DNS records](../guides/dns.md) or caches. A reboot also waits for the address to leave DNS, but only after the node's tasks have moved.",
    remedy: 'Wait for one TTL, or run `shoal dns disable`.',
    delays: ['removal'],
    isTemporary: true,
    until: 'begin',
    reason: ({ view, node }) =>
      isDrained(node) && node.status?.state === NodeState.READY ? dnsWait(view, node) : undefined,
  },
  {
    name: 'Floating address',
    condition:
      'The node is drained and up, and a [floating address](../guides/floating-address.md) is moving away from it. A reboot and an upgrade also wait for that move.',
    remedy: 'Wait for 30 s, or see in `shoal address ls` why the address cannot move.',
    delays: ['removal'],
    isTemporary: true,
    until: 'begin',
    reason: ({ view, node }) => (isDrained(node) ? addressWait(view, node) : undefined),
  },
  {
    name: 'Quorum',
    condition:
      'The node is a manager, and without it, the reachable managers would not be a majority of all managers. This blocker does not apply to a cluster with one manager. In a cluster with two managers, an upgrade proceeds if the other manager is reachable, but a reboot does not.',
    remedy: 'Repair or add a manager.',
    delays: ['reboot', 'upgrade'],
    isTemporary: false,
    until: 'restart',
    reason: ({ view, members, node, action }) =>
      quorumHazard(view, members, node, action === 'reboot'),
  },
  {
    name: 'Replicated volume',
    condition:
      'The node stores a copy of a replicated volume, and no other node that is up has an up-to-date copy of that volume.',
    remedy: 'Repair or add a copy.',
    delays: ['reboot'],
    isTemporary: false,
    until: 'restart',
    reason: ({ view, node }) => volumeHazard(view, node),
  },
  {
    name: 'Disk pressure',
    condition:
      'The node runs tasks and is [low on disk space](disks.md#disk-pressure), so the tasks might not start again after the reboot.',
    remedy: 'Free space on the node.',
    delays: ['reboot'],
    isTemporary: false,
    until: 'begin',
    reason: ({ node: { description }, tasks }) =>
      description?.diskPressure && tasks.length > 0
        ? `its tasks might not start again (${description.diskPressure})`
        : undefined,
  },
  {
    name: 'No restart',
    condition:
      'A task on the node has the restart condition `none`, so the task would not start again after the reboot.',
    remedy: "Change the service's restart condition, or remove the service.",
    delays: ['reboot'],
    isTemporary: false,
    until: 'begin',
    reason: ({ tasks }) => {
      const task = tasks.find((one) => restartPolicyOf(one).condition === 'none');
      return (
        task &&
        `service ${task.serviceName} has the restart condition none, so its task would not start again`
      );
    },
  },
];

/** Returns a volume on which a matching transfer works on the node. */
function transferredOn(
  view: ReadView,
  node: Node,
  matches: (transfer: Transfer) => boolean,
): string | undefined {
  for (const transfer of openTransfers(view)) {
    const site = transfer.sites.find(({ nodeId }) => nodeId === node.id);
    if (site !== undefined && matches(transfer)) return site.volume;
  }
  return undefined;
}

function isCopying({ kind, problem }: Transfer): boolean {
  return kind === 'move' && problem === '';
}

/** Reports whether a move is part of the node's reboot, which must then wait for the move and not yield to it. */
function emptiesNode(view: ReadView, { location }: Transfer, node: Node): boolean {
  if (location?.nodeId !== node.id || location.move?.isRequested) return false;
  return leavesForReboot(setOfLocation(view, location), node);
}

/** Evaluates the table for one state of the store. `members` is the leader's view of the Raft group. */
export class Blockers {
  readonly #view: ReadView;
  readonly #members: readonly MemberStatus[];
  #steps: readonly Step[] | undefined;

  constructor(view: ReadView, members: readonly MemberStatus[]) {
    this.#view = view;
    this.#members = members;
  }

  /** Returns the first blocker of an action on a node, or undefined if the action can proceed. */
  of(node: Node, action: NodeAction, moment: Moment = 'begin'): Block | undefined {
    const view = this.#view;
    const tasks = [...view.tasksOfNode(node.id)].filter(
      (task) => isActive(task) && !runsToCompletion(task),
    );
    const servingIds = new Set(
      tasks.filter((task) => isReady(view, task)).map(({ serviceId }) => serviceId),
    );
    const serving = [...servingIds].flatMap((id) => view.get('service', id) ?? []);
    this.#steps ??= outstandingSteps(view);
    const subject = {
      view,
      members: this.#members,
      action,
      node,
      tasks,
      serving,
      steps: this.#steps,
    };
    for (const blocker of BLOCKERS) {
      if (!blocker.delays.includes(action)) continue;
      if (MOMENTS.indexOf(blocker.until) < MOMENTS.indexOf(moment)) continue;
      const reason = blocker.reason(subject);
      if (reason !== undefined) return { reason, isTemporary: blocker.isTemporary };
    }
    return undefined;
  }
}
