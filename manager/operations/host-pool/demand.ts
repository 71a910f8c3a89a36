import {
  Node,
  NodeAvailability,
  type NodeDescription,
  NodeState,
  type Service,
  type Task,
  TaskState,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { POOL_HOST_LABEL } from '../../../shared/labels/names.ts';
import { findReason } from '../../../shared/reasons/read.ts';
import { reasonText } from '../../../shared/reasons/text.ts';
import type { StorageView } from '../../model/volumes/claims.ts';
import type { ClusterView } from '../../scheduling/scheduler/cluster-view.ts';
import {
  type Decision,
  type Group,
  groupKey,
  Planner,
  plan,
} from '../../scheduling/scheduler/plan.ts';
import type { Sizes } from '../../scheduling/scheduler/sizes.ts';
import { claimOf, MutableUsage } from '../../scheduling/scheduler/usage.ts';

/** Tasks of one service version that no node has capacity for. */
export type WaitingTasks = Readonly<{
  serviceName: string;
  tasks: readonly Task[];
  plugins: readonly string[];
  /** Set if the tasks mount a cluster volume. */
  storage?: StorageView | undefined;
  /** True if the tasks do not exist yet, because the autoscaler adds them only if they have room. */
  needsRoom?: boolean;
  /** Set if no new host can run the tasks, because they are tied to existing nodes. */
  obstacle?: string | undefined;
  /** True if one client's abandoned requests may have caused the tasks. One client must not be able to order hosts. */
  isOneClient?: boolean;
}>;

export type DemandView = Readonly<{
  waiting: readonly WaitingTasks[];
  /** Description of a typical pool host, or undefined if none has joined yet. */
  sample: NodeDescription | undefined;
  /** Description of any other node, used as a template until a pool host has joined. */
  other: NodeDescription | undefined;
  /** Global services, which also use capacity on a new host. */
  everywhere: readonly Service[];
  /** By default, only reservations count. */
  sizes?: Sizes | undefined;
  /** Number of hosts that are being provisioned. */
  adding: number;
  /** Maximum number of additional hosts to request. */
  most: number;
}>;

export type Demand = Readonly<{ hosts: number; reason: string; note: string }>;

/**
 * Returns how many hosts the pending tasks need in addition to those being provisioned. It simulates the scheduler on
 * one empty host after another, each modelled on the last host that joined. If no host has ever joined, the size is
 * unknown, so only one is requested at first.
 */
export function demandOf(view: DemandView): Demand {
  const demand = demandOfFree({
    ...view,
    waiting: view.waiting.filter((group) => exclusionOf(group) === undefined),
  });
  const excluded = [...new Set(view.waiting.flatMap((group) => exclusionOf(group) ?? []))];
  const notes = [demand.note, ...excluded.slice(0, MAX_NAMED)];
  return { ...demand, note: notes.filter(Boolean).join('; ') };
}

/** Returns why no host is provisioned for the tasks, whatever its size. */
function exclusionOf({ serviceName, obstacle, isOneClient }: WaitingTasks): string | undefined {
  if (obstacle !== undefined)
    return `a newly provisioned host could not run tasks of ${serviceName}: ${obstacle}`;
  return isOneClient
    ? `no host is provisioned for ${serviceName}, because nearly all of its abandoned requests come from one client: in a load test, use several addresses or a longer timeout, and behind a load balancer, run "shoal route proxy update --trusted-proxy CIDR"`
    : undefined;
}

function demandOfFree(view: DemandView): Demand {
  const { sample, other, adding, most } = view;
  let left: Group[] = view.waiting.flatMap(({ tasks, plugins, storage, needsRoom = false }) => {
    const [first] = tasks;
    return first === undefined
      ? []
      : [{ key: groupKey(first), serviceId: first.serviceId, tasks, plugins, storage, needsRoom }];
  });
  if (left.length === 0) return { hosts: 0, reason: '', note: '' };
  const cluster = emptyHost(sample ?? withoutLimits(other), view.everywhere, view.sizes);
  const satisfied = new Set<string>();
  let hosts = 0;
  let refusal = '';
  while (left.length > 0 && hosts < adding + most) {
    const waits = new Map<Group, Task[]>();
    let placed = 0;
    for (const decision of fillHost(cluster, left)) {
      if (decision.kind === 'assign') {
        placed += 1;
        satisfied.add(decision.task.serviceId);
      } else {
        const tasks = waits.get(decision.group) ?? [];
        waits.set(decision.group, tasks);
        tasks.push(decision.task);
        refusal = reasonText(findReason(decision.reason, 'on-nodes')?.cause ?? decision.reason);
      }
    }
    if (placed === 0) break;
    hosts += 1;
    left = [...waits].map(([group, tasks]) => ({ ...group, tasks }));
  }
  const isSatisfied = ({ tasks }: WaitingTasks) => satisfied.has(tasks[0]?.serviceId ?? '');
  const unsatisfied = view.waiting.filter((each) => !isSatisfied(each));
  const names = (list: readonly WaitingTasks[]) => list.map(({ serviceName }) => serviceName);
  return {
    hosts: Math.max(0, hosts - adding),
    reason:
      hosts === 0
        ? ''
        : `insufficient capacity for tasks of ${listed(names(view.waiting.filter(isSatisfied)))}`,
    note:
      unsatisfied.length === 0 || hosts === adding + most
        ? ''
        : `a newly provisioned host could not run tasks of ${listed(names(unsatisfied))}: ${refusal}`,
  };
}

/** Fills a host up to its expected use. A pending task that is expected to need more than a host still gets one. */
function fillHost(host: ClusterView, groups: readonly Group[]): Decision[] {
  const planner = new Planner(host);
  let isEmpty = true;
  return groups.flatMap((group) => {
    const exempt = isEmpty && !group.needsRoom ? 1 : 0;
    const decisions = [
      ...planner.place({ ...group, tasks: group.tasks.slice(0, exempt) }),
      ...planner.place({ ...group, tasks: group.tasks.slice(exempt), needsRoom: true }),
    ];
    isEmpty &&= decisions.every(({ kind }) => kind === 'wait');
    return decisions.map((one) => (one.kind === 'wait' ? { ...one, group } : one));
  });
}

const MAX_NAMED = 3;

function listed(names: readonly string[]): string {
  const sorted = [...new Set(names)].sort();
  const others = sorted.length - MAX_NAMED;
  const shown = sorted.slice(0, MAX_NAMED).join(', ');
  return others > 0 ? `${shown} and ${others} more services` : shown;
}

const TEMPLATE_ID = 'a host of the pool';

/** Returns a simulated cluster of one ready node that runs only global services. */
function emptyHost(
  description: NodeDescription | undefined,
  everywhere: readonly Service[],
  sizes: Sizes | undefined,
): ClusterView {
  const node = Node.fromPartial({
    id: TEMPLATE_ID,
    spec: { labels: { [POOL_HOST_LABEL]: TEMPLATE_ID }, availability: NodeAvailability.ACTIVE },
    // Clear the hostname and addresses, because a new host cannot run a task that requires those of an existing host.
    description: {
      ...description,
      hostname: '',
      diskPressure: undefined,
      isCpuSaturated: undefined,
      memory: description?.memory && { ...description.memory, isLow: false },
      overlayReach: undefined,
      joinProblem: undefined,
      inventory: { ...description?.inventory, addresses: [] },
    },
    status: { state: NodeState.READY },
  });
  const view = (usage: MutableUsage): ClusterView => ({
    nodes: () => [node],
    node: (id) => (id === node.id ? node : undefined),
    usage: () => usage,
    failures: () => 0,
  });
  const usage = new MutableUsage(undefined, sizes);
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
