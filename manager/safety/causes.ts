// The planned causes for which a ready task stops, and how the availability rule applies to each.
import { NodeAvailability, type Service, type Task } from '../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../shared/labels/names.ts';
import { isOpen } from '../../shared/maintenance/plan.ts';
import { isDrained, meets } from '../model/nodes/node-state.ts';
import { runningReleases } from '../model/services/releases.ts';
import { hostnameOf } from '../model/volumes/claims.ts';
import { isActive, nameOf } from '../model/volumes/locations/volume-set.ts';
import type { ReadView } from '../store/types.ts';

export type StopCause =
  | 'update'
  | 'drain'
  | 'constraint'
  | 'scale-in'
  | 'rebalance'
  | 'unreachable'
  | 'volume-move'
  | 'reboot'
  | 'preemption';

type OfTask<T> = (view: ReadView, service: Service, task: Task) => T;

type Cause = Readonly<{
  /** If true, the rule applies only to tasks with data. The others stop as they do in Swarm. */
  needsData: boolean;
  /** Reports whether the operator has overridden the rule, or it cannot be met. */
  isExempt: OfTask<boolean>;
  /** Returns how to override the rule. The result completes "to override, ...". */
  remedy: OfTask<string>;
}>;

/** A cause that has no flag of its own. An operator can still remove the task from its node with a drain. */
const BY_DRAIN = {
  isExempt: (view, _, { nodeId }) => {
    const node = view.get('node', nodeId);
    return node !== undefined && isDrained(node) && node.spec?.allowDowntime === true;
  },
  remedy: (view, _, { nodeId }) =>
    `run "shoal node drain ${hostnameOf(view, nodeId)} --allow-downtime"`,
} satisfies Partial<Cause>;

export const CAUSES: Readonly<Record<StopCause, Cause>> = {
  update: {
    needsData: true,
    isExempt: (view, service) =>
      service.downtimeSpecVersion === service.specVersion ||
      runningReleases(view).some(
        ({ stack, allowDowntime }) => allowDowntime && stack === service.spec?.labels[STACK_LABEL],
      ),
    remedy: (_, service) =>
      `${service.spec?.labels[STACK_LABEL] === undefined ? '' : 'deploy with --allow-downtime, or '}run "shoal rollout resume ${nameOf(service)} --allow-downtime"`,
  },
  drain: { needsData: true, ...BY_DRAIN },
  constraint: { needsData: true, ...BY_DRAIN },
  'scale-in': { needsData: false, ...BY_DRAIN },
  rebalance: { needsData: false, ...BY_DRAIN },
  unreachable: { needsData: false, ...BY_DRAIN },
  preemption: { needsData: false, ...BY_DRAIN },
  'volume-move': {
    needsData: false,
    isExempt: (view, service, task) =>
      BY_DRAIN.isExempt(view, service, task) ||
      locationsOf(view, task).some(({ move }) => move?.allowDowntime),
    remedy: (view, service, task) => {
      const node = view.get('node', task.nodeId);
      return node && isDrained(node)
        ? BY_DRAIN.remedy(view, service, task)
        : 'run "shoal volume move" with --allow-downtime';
    },
  },
  reboot: {
    needsData: false,
    isExempt: (view, service, task) => {
      const plan = view.cluster()?.maintenance?.plan;
      const isAllowed = isOpen(plan) && plan?.spec?.allowDowntime === true;
      return isAllowed || isOnlyNode(view, service, task.nodeId);
    },
    remedy: () =>
      'add --allow-downtime to "shoal cluster reboot" or "shoal cluster maintenance resume"',
  },
};

function locationsOf(view: ReadView, { localVolumes, nodeId }: Task) {
  return (localVolumes?.uses ?? [])
    .flatMap(({ name }) => view.byKey('location', 'volume', name))
    .filter((location) => location.nodeId === nodeId);
}

/** Reports whether no other node can run a service. A node that is down can, and so can one that has a replica or its data. */
function isOnlyNode(view: ReadView, service: Service, nodeId: string): boolean {
  const constraints = service.spec?.task?.placement?.constraints ?? [];
  const tasks = [...view.tasksOfService(service.id)].filter(isActive);
  const locations = view.byKey('location', 'service', nameOf(service));
  const used = new Set([...tasks, ...locations].map((one) => one.nodeId));
  return ![...view.all('node')].some(
    (node) =>
      node.id !== nodeId &&
      (used.has(node.id) ||
        (node.spec?.availability === NodeAvailability.ACTIVE && meets(constraints, node))),
  );
}
