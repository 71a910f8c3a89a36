import {
  Node,
  NodeAvailability,
  type NodeDescription,
  NodeState,
  type Service,
  type Task,
  TaskState,
} from '../../shared/gen/shoal/v1/objects.ts';
import { POOL_HOST_LABEL } from '../../shared/model/host-pool.ts';
import { type ClusterView, type Group, groupKey, plan } from '../scheduler/plan.ts';
import { claimOf, MutableUsage } from '../scheduler/usage.ts';

/** Tasks that no node has room for, by service and version. */
export type WaitingTasks = Readonly<{
  serviceName: string;
  tasks: readonly Task[];
  plugins: readonly string[];
}>;

export type DemandView = Readonly<{
  waiting: readonly WaitingTasks[];
  /** What a host of the pool is like; undefined: none has joined yet. */
  sample: NodeDescription | undefined;
  /** Any node of the cluster, for what is not known of the pool. */
  other: NodeDescription | undefined;
  /** Services that run on each node: they take room of a new one, too. */
  everywhere: readonly Service[];
  /** Hosts that are being made. */
  adding: number;
  /** Hosts that may be asked for beside them. */
  most: number;
}>;

export type Demand = Readonly<{ hosts: number; reason: string; note: string }>;

/**
 * How many hosts it takes to run the tasks that wait, beside those that are being made. The scheduler's own rules place
 * them on empty hosts like the last one that joined, one host after the other. Of a pool that never had a host the size is
 * not known: then one is made, and the next ones when it has shown what fits.
 */
export function demandOf(view: DemandView): Demand {
  const { sample, other, adding, most } = view;
  let left: Group[] = view.waiting.flatMap(({ tasks, plugins }) => {
    const [first] = tasks;
    return first === undefined
      ? []
      : [{ key: groupKey(first), serviceId: first.serviceId, tasks, plugins }];
  });
  if (left.length === 0) return { hosts: 0, reason: '', note: '' };
  const cluster = emptyHost(sample ?? withoutLimits(other), view.everywhere);
  const helped = new Set<string>();
  let hosts = 0;
  let refusal = '';
  while (left.length > 0 && hosts < adding + most) {
    const waits = new Map<Group, Task[]>();
    let placed = 0;
    for (const decision of plan(cluster, left)) {
      if (decision.kind === 'assign') {
        placed += 1;
        helped.add(decision.task.serviceId);
      } else {
        waits.set(decision.group, [...(waits.get(decision.group) ?? []), decision.task]);
        refusal = decision.message.replace(/^pending task scheduling: 1 node: /, '');
      }
    }
    if (placed === 0) break;
    hosts += 1;
    left = [...waits].map(([group, tasks]) => ({ ...group, tasks }));
  }
  const isHelped = ({ tasks }: WaitingTasks) => helped.has(tasks[0]?.serviceId ?? '');
  const unhelped = view.waiting.filter((each) => !isHelped(each));
  const names = (list: readonly WaitingTasks[]) => list.map(({ serviceName }) => serviceName);
  return {
    hosts: Math.max(0, hosts - adding),
    reason:
      hosts === 0 ? '' : `no room for tasks of ${listed(names(view.waiting.filter(isHelped)))}`,
    note:
      unhelped.length === 0 || hosts === adding + most
        ? ''
        : `a host of the pool is no help to ${listed(names(unhelped))}: ${refusal}`,
  };
}

const MOST_NAMED = 3;

function listed(names: readonly string[]): string {
  const sorted = [...new Set(names)].sort();
  const others = sorted.length - MOST_NAMED;
  const shown = sorted.slice(0, MOST_NAMED).join(', ');
  return others > 0 ? `${shown} and ${others} more services` : shown;
}

const TEMPLATE_ID = 'a host of the pool';

/** A cluster of one ready node on which nothing runs but what runs on each node. */
function emptyHost(
  description: NodeDescription | undefined,
  everywhere: readonly Service[],
): ClusterView {
  const node = Node.fromPartial({
    id: TEMPLATE_ID,
    spec: { labels: { [POOL_HOST_LABEL]: TEMPLATE_ID }, availability: NodeAvailability.ACTIVE },
    // A task that is bound to a host by its name finds no other one.
    description: { ...description, hostname: '', diskPressure: undefined },
    status: { state: NodeState.READY },
  });
  const view = (usage: MutableUsage): ClusterView => ({
    nodes: () => [node],
    node: (id) => (id === node.id ? node : undefined),
    usage: () => usage,
    failures: () => 0,
  });
  const usage = new MutableUsage();
  for (const { id, spec } of everywhere) {
    const task = taskOf(id, spec);
    const group = { key: id, serviceId: id, tasks: [task], nodeId: node.id };
    if (plan(view(usage), [group])[0]?.kind === 'assign') usage.add(claimOf(task));
  }
  return view(usage);
}

function taskOf(serviceId: string, spec: Service['spec']): Task {
  return {
    id: serviceId,
    meta: undefined,
    spec: spec?.task,
    specVersion: 0,
    serviceId,
    serviceName: spec?.name ?? '',
    serviceLabels: {},
    slot: 0,
    nodeId: '',
    desiredState: TaskState.RUNNING,
    status: undefined,
    networks: [],
    ports: spec?.endpoint?.ports ?? [],
    startNotBeforeMs: 0,
    jobIteration: undefined,
    assignedResources: [],
  };
}

function withoutLimits(other: NodeDescription | undefined): NodeDescription | undefined {
  if (other === undefined) return undefined;
  const generic = other.resources?.generic ?? [];
  const unlimited = Number.MAX_SAFE_INTEGER;
  return {
    ...other,
    engineLabels: {},
    resources: { pids: 0, nanoCpus: unlimited, memoryBytes: unlimited, generic },
  };
}
