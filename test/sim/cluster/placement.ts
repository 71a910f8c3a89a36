// An independent implementation of the placement rules, so that the checks share no code with the scheduler.
import type { ReadView } from '../../../manager/store/types.ts';
import {
  type Node,
  NodeAvailability,
  NodeState,
  type Resources,
  type Task,
  type TaskSpec,
  TaskState,
} from '../../../shared/gen/shoal/v1/objects.ts';

export const stateOf = (task: Task): TaskState => task.status?.state ?? TaskState.NEW;
export const shallRun = (task: Task): boolean => task.desiredState <= TaskState.RUNNING;
/** Returns the task's slot, or its node for a global service. */
export const placeOf = (task: Task): number | string => task.slot || task.nodeId;

export function reservesResources(task: Task): boolean {
  return stateOf(task) >= TaskState.ASSIGNED && stateOf(task) <= TaskState.RUNNING;
}

export function isSchedulable({ status, spec }: Node): boolean {
  return status?.state === NodeState.READY && spec?.availability === NodeAvailability.ACTIVE;
}

export function meets(node: Node, spec: TaskSpec | undefined): boolean {
  return (spec?.placement?.constraints ?? []).every((constraint) => {
    const [, key = '', operator, value] = /^node\.labels\.(\w+)(.=)(\w+)$/.exec(constraint) ?? [];
    return (node.spec?.labels[key] === value) === (operator === '==');
  });
}

const AMOUNTS: Readonly<Record<string, (of: Resources | undefined) => number>> = {
  CPUs: (of) => of?.nanoCpus ?? 0,
  memory: (of) => of?.memoryBytes ?? 0,
  GPUs: (of) => of?.generic.length ?? 0,
};

/** Returns the resource that the node would lack if it also ran `task`, or undefined if the task fits. */
export function missingResource(
  view: ReadView,
  node: Node,
  task: Task,
  gone?: Task,
): string | undefined {
  const others = [...view.tasksOfNode(node.id)].filter(
    (one) => one !== task && one !== gone && reservesResources(one),
  );
  const tasks = [task, ...others];
  for (const [name, amount] of Object.entries(AMOUNTS)) {
    const taken = tasks.reduce((sum, { spec }) => sum + amount(spec?.resources?.reservations), 0);
    if (taken > amount(node.description?.resources)) return name;
  }
  const named = tasks.flatMap(({ ports, assignedResources }) => [
    ...ports.flatMap((port) => (port.publishMode === 'host' ? `port ${port.publishedPort}` : [])),
    ...assignedResources.map(({ value }) => String(value?.value)),
  ]);
  const siblings = others.filter((one) => one.serviceId === task.serviceId && shallRun(one));
  const most = task.spec?.placement?.maxReplicasPerNode || Number.POSITIVE_INFINITY;
  return siblings.length >= most ? 'replicas' : named.find((one, i) => named.indexOf(one) < i);
}

/**
 * Returns the nodes that could run another task like this one. If `gone` is given, checks only its node, without that
 * task.
 */
export function nodesWithCapacity(view: ReadView, like: Task, gone?: Task): Node[] {
  const task = { ...like, assignedResources: [] };
  const rules = neighbourRules(view, task.serviceName);
  return [...view.all('node')].filter(
    (node) =>
      (gone === undefined || gone.nodeId === node.id) &&
      (task.slot > 0 || task.nodeId === node.id) &&
      isSchedulable(node) &&
      meets(node, task.spec) &&
      missingResource(view, node, task, gone) === undefined &&
      rules.every((passes) => passes(node)),
  );
}

function neighbourRules(view: ReadView, own: string): ((node: Node) => boolean)[] {
  return [...view.all('service')].flatMap(({ spec }) =>
    ['near', 'apart'].flatMap((kind) => {
      const [named, by] = spec?.labels[`shoal.place-${kind}`]?.split(' by ') ?? [];
      const isAvoided = kind === 'apart' && named === own;
      const other = spec?.name === own ? named : isAvoided ? spec?.name : undefined;
      if (other === undefined) return [];
      const placeOf = (node?: Node) => (by === undefined ? node?.id : node?.spec?.labels.zone);
      const places = [...view.tasksOfService(view.byName('service', other)?.id ?? 'none')]
        .filter((task) => reservesResources(task) && shallRun(task))
        .map(({ nodeId }) => placeOf(view.get('node', nodeId)));
      if (other === own && places.length === 0) return [];
      return (node: Node) => places.includes(placeOf(node)) === (kind === 'near');
    }),
  );
}
