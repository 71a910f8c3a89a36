import {
  type GenericResource,
  type Resources,
  type Task,
  TaskState,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { isAttachment } from '../../../shared/model/network/attachment.ts';
import { hasHostAddress, hostAddressesOf } from '../../../shared/model/network/port-address.ts';
import { portKey } from '../../../shared/model/network/port-key.ts';
import { isPreStart } from '../../../shared/model/service/pre-start.ts';
import { isTerminal, isWanted } from '../../../shared/model/service/task-state.ts';
import { type Counts, MutableCounts } from './counts.ts';
import { NO_SIZES, type Sizes, sizeWithin } from './sizes.ts';

/** The resources that are reserved by the tasks assigned to one node. */
export type NodeUsage = Readonly<{
  reservedNanoCpus: number;
  reservedMemoryBytes: number;
  /** The reserved memory, plus what the tasks that are meant to run are expected to use beyond their reservations. */
  expectedMemoryBytes: number;
  /** The sizes that `expectedMemoryBytes` is based on. */
  sizes: Sizes;
  /** Reserved units of each kind of generic resource. */
  generic: Counts;
  /** Named resources in use, by `kind=name`. */
  names: Counts;
  /** Number of tasks that hold each host-mode port, by `protocol/number` or `protocol/number on address`. */
  hostPorts: Counts;
  /**
   * Number of tasks that are meant to run, in total and by service. Stopping tasks hold resources but are not counted
   * here.
   */
  tasks: number;
  tasksOfService: Counts;
  /** Number of those tasks that reserve or limit memory, by `service reservation limit`. An update can change both. */
  declaringTasks: Counts;
}>;

export const NO_USAGE: NodeUsage = {
  reservedNanoCpus: 0,
  reservedMemoryBytes: 0,
  expectedMemoryBytes: 0,
  sizes: NO_SIZES,
  generic: new MutableCounts(),
  names: new MutableCounts(),
  hostPorts: new MutableCounts(),
  tasks: 0,
  tasksOfService: new MutableCounts(),
  declaringTasks: new MutableCounts(),
};

/** The resources that one task reserves. */
export type Claim = Readonly<{
  nanoCpus: number;
  memoryBytes: number;
  /** The task's memory limit, or 0 if it has none. */
  limitBytes: number;
  generic: readonly (readonly [kind: string, units: number])[];
  names: readonly string[];
  hostPorts: readonly string[];
  /** The service whose task count includes this task. Undefined if the task has been asked to stop. */
  countsFor: string | undefined;
}>;

/**
 * Reports whether a task holds its reservations, which it does from assignment to termination. Standalone containers
 * never do.
 */
export function isOnNode(task: Task): boolean {
  if (isAttachment(task)) return false;
  const state = task.status?.state ?? TaskState.NEW;
  return task.nodeId !== '' && state >= TaskState.ASSIGNED && !isTerminal(state);
}

export function claimOf(task: Task): Claim {
  const reserved = task.spec?.resources?.reservations;
  return {
    nanoCpus: reserved?.nanoCpus ?? 0,
    memoryBytes: reserved?.memoryBytes ?? 0,
    limitBytes: task.spec?.resources?.limits?.memoryBytes ?? 0,
    generic: genericUnits(reserved),
    names: task.assignedResources.filter(({ value }) => value?.$case === 'named').map(nameKey),
    hostPorts: hostPortsOf(task),
    countsFor: isWanted(task.desiredState) && !isPreStart(task) ? task.serviceId : undefined,
  };
}

export function nameKey({ kind, value }: GenericResource): string {
  return `${kind}=${value?.value ?? ''}`;
}

/** Returns the task's fixed host-mode ports. A port that the agent picks dynamically never conflicts. */
function hostPortsOf(task: Task): string[] {
  return task.ports
    .filter((port) => port.publishMode === 'host' && port.publishedPort !== 0)
    .flatMap((port) =>
      hasHostAddress(port)
        ? hostAddressesOf(port).map((address) => `${portKey(port)}${ON_ADDRESS}${address}`)
        : portKey(port),
    );
}

const ON_ADDRESS = ' on ';

/** Reports whether a task on the node holds a host-mode port that conflicts with `port`, an entry of `Claim.hostPorts`. */
export function isPortTaken({ hostPorts }: NodeUsage, port: string): boolean {
  if (hostPorts.has(port)) return true;
  const [key = '', address] = port.split(ON_ADDRESS);
  if (address !== undefined) return hostPorts.has(key);
  return hostPorts.keys().some((other) => other.startsWith(key + ON_ADDRESS));
}

/** Returns the number of units of each kind. A named resource counts as one unit. */
export function genericUnits(resources: Resources | undefined): [string, number][] {
  if (resources === undefined || resources.generic.length === 0) return [];
  const units = new Map<string, number>();
  for (const resource of resources.generic) {
    units.set(resource.kind, (units.get(resource.kind) ?? 0) + unitsOf(resource));
  }
  return [...units];
}

function unitsOf({ value }: GenericResource): number {
  return value?.$case === 'discrete' ? value.value : 1;
}

/**
 * A mutable `NodeUsage`. `Mirror` updates it from commits, and `Overlay` from simulated placements. It stores only its
 * differences from `from`, which must not change while this object is in use.
 */
export class MutableUsage implements NodeUsage {
  reservedNanoCpus: number;
  reservedMemoryBytes: number;
  readonly generic: MutableCounts;
  readonly names: MutableCounts;
  readonly hostPorts: MutableCounts;
  tasks: number;
  readonly tasksOfService: MutableCounts;
  readonly declaringTasks: MutableCounts;
  readonly sizes: Sizes;
  /** The expected use beyond the reservations, and the version of `sizes` for which it was computed. */
  #excessBytes: number;
  #sizesVersion: number;

  constructor(from?: NodeUsage, sizes = from?.sizes ?? NO_SIZES) {
    this.sizes = sizes;
    this.#excessBytes = from ? from.expectedMemoryBytes - from.reservedMemoryBytes : 0;
    this.#sizesVersion = from && from.sizes !== sizes ? -1 : sizes.version;
    this.reservedNanoCpus = from?.reservedNanoCpus ?? 0;
    this.reservedMemoryBytes = from?.reservedMemoryBytes ?? 0;
    this.generic = new MutableCounts(from?.generic);
    this.names = new MutableCounts(from?.names);
    this.hostPorts = new MutableCounts(from?.hostPorts);
    this.tasks = from?.tasks ?? 0;
    this.tasksOfService = new MutableCounts(from?.tasksOfService);
    this.declaringTasks = new MutableCounts(from?.declaringTasks);
  }

  get expectedMemoryBytes(): number {
    const { sizes, tasksOfService, declaringTasks } = this;
    if (this.#sizesVersion !== sizes.version) {
      this.#sizesVersion = sizes.version;
      this.#excessBytes = 0;
      for (const id of tasksOfService.keys())
        this.#excessBytes += (tasksOfService.get(id) ?? 0) * sizes.learnedOf(id);
      for (const key of declaringTasks.keys()) {
        const [id = '', reserved, limit] = key.split(' ');
        const learned = sizes.learnedOf(id);
        const excess = excessOf(learned, Number(reserved), Number(limit));
        this.#excessBytes += (declaringTasks.get(key) ?? 0) * (excess - learned);
      }
    }
    return this.reservedMemoryBytes + this.#excessBytes;
  }

  add(claim: Claim): void {
    this.#change(claim, 1);
  }

  subtract(claim: Claim): void {
    this.#change(claim, -1);
  }

  get isEmpty(): boolean {
    if (this.tasks !== 0 || this.reservedNanoCpus !== 0 || this.reservedMemoryBytes !== 0)
      return false;
    const counts = [
      this.generic,
      this.names,
      this.hostPorts,
      this.tasksOfService,
      this.declaringTasks,
    ];
    return counts.every((each) => each.keys().length === 0);
  }

  #change(claim: Claim, sign: 1 | -1): void {
    this.reservedNanoCpus += sign * claim.nanoCpus;
    this.reservedMemoryBytes += sign * claim.memoryBytes;
    for (const [kind, units] of claim.generic) this.generic.add(kind, sign * units);
    for (const name of claim.names) this.names.add(name, sign);
    for (const port of claim.hostPorts) this.hostPorts.add(port, sign);
    const { countsFor: id, memoryBytes, limitBytes } = claim;
    if (id === undefined) return;
    this.tasks += sign;
    this.tasksOfService.add(id, sign);
    this.#excessBytes += sign * excessOf(this.sizes.learnedOf(id), memoryBytes, limitBytes);
    if (memoryBytes + limitBytes > 0)
      this.declaringTasks.add(`${id} ${memoryBytes} ${limitBytes}`, sign);
  }
}

/** Returns by how much a task's expected size exceeds its reservation. */
function excessOf(learnedBytes: number, reservedBytes: number, limitBytes: number): number {
  return sizeWithin(learnedBytes, reservedBytes, limitBytes) - reservedBytes;
}
