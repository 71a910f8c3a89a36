import {
  type GenericResource,
  type Resources,
  type Task,
  TaskState,
} from '../../shared/gen/shoal/v1/objects.ts';
import { isAttachment } from '../../shared/model/network/attachment.ts';
import { portKey } from '../../shared/model/network/port-key.ts';
import { isTerminal, isWanted } from '../../shared/model/service/task-state.ts';

/** The resources that are reserved by the tasks assigned to one node. */
export type NodeUsage = Readonly<{
  reservedNanoCpus: number;
  reservedMemoryBytes: number;
  /** Reserved units of each kind of generic resource. */
  generic: ReadonlyMap<string, number>;
  /** Named resources in use, by `kind=name`. */
  names: ReadonlyMap<string, number>;
  /** Number of tasks that hold each host-mode port, by `protocol/number`. */
  hostPorts: ReadonlyMap<string, number>;
  /**
   * Number of tasks that are meant to run, in total and by service. Stopping tasks hold resources but are not counted
   * here.
   */
  tasks: number;
  tasksOfService: ReadonlyMap<string, number>;
}>;

export const NO_USAGE: NodeUsage = {
  reservedNanoCpus: 0,
  reservedMemoryBytes: 0,
  generic: new Map(),
  names: new Map(),
  hostPorts: new Map(),
  tasks: 0,
  tasksOfService: new Map(),
};

/** The resources that one task reserves. */
export type Claim = Readonly<{
  nanoCpus: number;
  memoryBytes: number;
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
    generic: genericUnits(reserved),
    names: task.assignedResources.filter(({ value }) => value?.$case === 'named').map(nameKey),
    hostPorts: hostPortsOf(task),
    countsFor: isWanted(task.desiredState) ? task.serviceId : undefined,
  };
}

export function nameKey({ kind, value }: GenericResource): string {
  return `${kind}=${value?.value ?? ''}`;
}

/** Returns the task's fixed host-mode ports. A port that the agent picks dynamically never conflicts. */
function hostPortsOf(task: Task): string[] {
  return task.ports
    .filter((port) => port.publishMode === 'host' && port.publishedPort !== 0)
    .map(portKey);
}

/** Returns the number of units of each kind. A named resource counts as one unit. */
export function genericUnits(resources: Resources | undefined): [string, number][] {
  const units = new Map<string, number>();
  for (const resource of resources?.generic ?? []) {
    units.set(resource.kind, (units.get(resource.kind) ?? 0) + unitsOf(resource));
  }
  return [...units];
}

function unitsOf({ value }: GenericResource): number {
  return value?.$case === 'discrete' ? value.value : 1;
}

/** A mutable `NodeUsage`. `Mirror` updates it from commits, and `plan` updates it from new placements. */
export class MutableUsage implements NodeUsage {
  reservedNanoCpus: number;
  reservedMemoryBytes: number;
  readonly generic: Map<string, number>;
  readonly names: Map<string, number>;
  readonly hostPorts: Map<string, number>;
  tasks: number;
  readonly tasksOfService: Map<string, number>;

  constructor(from: NodeUsage = NO_USAGE) {
    this.reservedNanoCpus = from.reservedNanoCpus;
    this.reservedMemoryBytes = from.reservedMemoryBytes;
    this.generic = new Map(from.generic);
    this.names = new Map(from.names);
    this.hostPorts = new Map(from.hostPorts);
    this.tasks = from.tasks;
    this.tasksOfService = new Map(from.tasksOfService);
  }

  add(claim: Claim): void {
    this.#change(claim, 1);
  }

  subtract(claim: Claim): void {
    this.#change(claim, -1);
  }

  get isEmpty(): boolean {
    const { reservedNanoCpus, reservedMemoryBytes, generic, hostPorts, tasks } = this;
    const reserved = reservedNanoCpus + reservedMemoryBytes + generic.size;
    return tasks === 0 && hostPorts.size === 0 && reserved === 0;
  }

  #change(claim: Claim, sign: 1 | -1): void {
    this.reservedNanoCpus += sign * claim.nanoCpus;
    this.reservedMemoryBytes += sign * claim.memoryBytes;
    for (const [kind, units] of claim.generic) shift(this.generic, kind, sign * units);
    for (const name of claim.names) shift(this.names, name, sign);
    for (const port of claim.hostPorts) shift(this.hostPorts, port, sign);
    if (claim.countsFor !== undefined) {
      this.tasks += sign;
      shift(this.tasksOfService, claim.countsFor, sign);
    }
  }
}

function shift(counts: Map<string, number>, key: string, by: number): void {
  const count = (counts.get(key) ?? 0) + by;
  if (count === 0) counts.delete(key);
  else counts.set(key, count);
}
