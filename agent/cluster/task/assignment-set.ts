import type {
  AssignmentChange,
  AssignmentItem,
  Assignments,
  Host,
  Sampling,
} from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { HttpIngressSettings } from '../../../shared/gen/shoal/v1/ingress.ts';
import {
  type Config,
  type Network,
  type Secret,
  type Task,
  TaskState,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { isTerminal, isWanted } from '../../../shared/model/service/task-state.ts';
import { INTERNAL_PROXY_KEY, keyOf, PROXY_SETTINGS_KEY } from '../../../shared/topics/keys.ts';
import type { NetworkView, ViewUpdate } from '../../network/model/types.ts';
import { itemForDisk, UNSAVED_KINDS } from './saved-items.ts';

type Item = NonNullable<AssignmentItem['item']>;
type Case = Item['$case'];
type Values = { [C in Case]: Extract<Item, { $case: C }>['value'] };

/** The task changes from one assignment message, and whether that message changed this host's network state. */
export type AssignmentDiff = Readonly<{
  tasks: readonly Task[];
  removedTasks: readonly string[];
  /** The tasks that the message stops or removes, and that the previous assignments would start after a reboot. */
  revoked: readonly Task[];
  networkChanged: boolean;
}>;

/** The kinds of assignments that do not affect the data plane. */
const NOT_OF_NETWORKS: ReadonlySet<string> = new Set([
  'secret',
  'config',
  'sampling',
  'proxy',
  'routes',
  'certificate',
  'challenge',
  'volume',
]);

/**
 * The current assignments of a node, by key. The state depends only on the items, not on the sequence of messages that
 * produced them.
 */
export class AssignmentSet {
  /** Items by kind and then by key. The kind is the first segment of the key, such as `task`. */
  #items = new Map<string, Map<string, AssignmentItem>>();
  #revision = 0;
  /** The keys of the tasks that have ended on this node, although the managers still want them. */
  readonly #ended = new Set<string>();

  get revision(): number {
    return this.#revision;
  }

  /** Applies an incremental message, or a complete set whose parts have already been joined. */
  apply(message: Assignments): AssignmentDiff {
    const before = message.complete ? this.#items.get('task') : undefined;
    const keys = before?.keys() ?? message.changes.map(({ key }) => key);
    const revocable = [...keys].flatMap((key) => this.#startable(key) ?? []);
    if (message.complete) this.#items = new Map();
    const tasks: Task[] = [];
    const removedTasks: string[] = [];
    let networkChanged = message.complete;
    for (const { key, item } of message.changes) {
      const kind = kindOf(key);
      const items = this.#items.get(kind) ?? new Map<string, AssignmentItem>();
      this.#items.set(kind, items);
      if (item === undefined) items.delete(key);
      else items.set(key, item);
      if (kind !== 'task') {
        networkChanged ||= !NOT_OF_NETWORKS.has(kind);
      } else if (item?.item?.$case === 'task') {
        tasks.push(item.item.value);
      } else {
        removedTasks.push(idOf(key));
      }
    }
    for (const key of before?.keys() ?? []) {
      if (this.item(key) === undefined) removedTasks.push(idOf(key));
    }
    // The `NetworkView` for the data plane includes the revision number, so a new revision counts as a network change
    // even if no network assignment changed.
    networkChanged ||= message.revision !== this.#revision;
    this.#revision = message.revision;
    for (const id of removedTasks) this.#ended.delete(keyOf.task(id));
    const revoked = revocable.filter(({ id }) => !this.#startable(keyOf.task(id)));
    return { tasks, removedTasks, revoked, networkChanged };
  }

  /** Omits a task that has ended from the saved assignments. Returns the task if they would have started it after a reboot. */
  markEnded(taskId: string): Task | undefined {
    const task = this.#startable(keyOf.task(taskId));
    if (task !== undefined) this.#ended.add(keyOf.task(taskId));
    return task;
  }

  #startable(key: string): Task | undefined {
    const task = valueOfKind('task', this.#items.get('task')?.get(key));
    return task && startsAfterBoot(task) && !this.#ended.has(key) ? task : undefined;
  }

  tasks(): Task[] {
    return [...this.#all('task').values()];
  }

  /**
   * Returns a description of the hosts that are unusually slow to stop sending the task new connections. Returns '' if
   * the task is draining and no host is slow, and undefined if the task is not draining.
   */
  drainWaitsFor(taskId: string): string | undefined {
    const item = this.item(`task/${taskId}`);
    return item?.draining === true ? (item.drainWaitsFor ?? '') : undefined;
  }

  /** Reports whether a service has a ready task on one of this node's networks. */
  hasBackend(serviceId: string): boolean {
    return this.#all('endpoint')
      .values()
      .some((each) => each.serviceId === serviceId && each.ready);
  }

  /** Reports whether a service has HTTP routes. */
  hasRoutes(): boolean {
    return this.#all('vip')
      .values()
      .some(({ http }) => http !== undefined);
  }

  secret(id: string): Secret | undefined {
    return valueOfKind('secret', this.item(`secret/${id}`));
  }

  config(id: string): Config | undefined {
    return valueOfKind('config', this.item(`config/${id}`));
  }

  /** Returns the metrics to sample, keyed by service. */
  samplings(): ReadonlyMap<string, Sampling> {
    return this.#all('sampling');
  }

  /** Returns the settings of the HTTP proxy, or undefined if this node should not run one. */
  proxySettings(): HttpIngressSettings | undefined {
    return valueOfKind('proxy', this.item(PROXY_SETTINGS_KEY) ?? this.item(INTERNAL_PROXY_KEY));
  }

  *items(): Iterable<AssignmentChange> {
    for (const items of this.#items.values()) for (const [key, item] of items) yield { key, item };
  }

  network(id: string): Network | undefined {
    return valueOfKind('network', this.item(`network/${id}`));
  }

  /** Returns the cluster networks that are assigned to this host. */
  networks(): Network[] {
    return [...this.#all('network').values()];
  }

  /** Returns the hosts that take part in an overlay network. The result is empty if this host does not. */
  networkPeers(networkId: string): Host[] {
    const hosts = [...this.#all('host').values()];
    if (this.network(networkId)?.spec?.ingress) return hosts;
    const endpoints = this.#all('endpoint')
      .values()
      .filter((each) => each.networkId === networkId);
    const nodeIds = new Set(endpoints.map(({ nodeId }) => nodeId));
    return hosts.filter(({ nodeId }) => nodeIds.has(nodeId));
  }

  view(nodeId: string, dataPathPort: number): NetworkView {
    return {
      revision: this.#revision,
      nodeId,
      dataPathPort,
      networks: this.#all('network'),
      vips: this.#all('vip'),
      endpoints: this.#all('endpoint'),
      hosts: this.#all('host'),
    };
  }

  /** Returns the assignments that are safe to save to disk (`saved-items.ts`), as one complete message. */
  forDisk(): Assignments {
    const keys = [...this.#items.values()].flatMap((items) => [...items.keys()]);
    const message = this.changesForDisk(keys);
    return { ...message, changes: message.changes.filter(({ item }) => item), complete: true };
  }

  /** Like `forDisk`, but returns an incremental message with the current state of some keys. */
  changesForDisk(keys: Iterable<string>): Assignments {
    const changes: AssignmentChange[] = [];
    for (const key of keys) {
      if (UNSAVED_KINDS.has(kindOf(key))) continue;
      const item = this.item(key);
      const task = valueOfKind('task', item);
      const isOmitted = task !== undefined && this.#ended.has(key) && startsAfterBoot(task);
      changes.push({ key, item: item && !isOmitted ? itemForDisk(item) : undefined });
    }
    const revision = this.#revision;
    return { complete: false, appliesTo: 0, resultsIn: 0, revision, changes, more: false };
  }

  item(key: string): AssignmentItem | undefined {
    return this.#items.get(kindOf(key))?.get(key);
  }

  /** Returns the assignments of one kind. The kind's prefix, such as `task/`, is removed from their keys. */
  #all<C extends Case>(kind: C): Map<string, Values[C]> {
    const found = new Map<string, Values[C]>();
    for (const [key, item] of this.#items.get(kind) ?? []) {
      const value = valueOfKind(kind, item);
      if (value !== undefined) found.set(idOf(key), value);
    }
    return found;
  }
}

/** The assignments that the HTTP proxy reads. */
export type Assigned = Pick<AssignmentSet, 'proxySettings' | 'networks' | 'items'>;

/** Returns the changes that an incremental message makes to the result of `AssignmentSet.view`. */
export function viewUpdateOf(
  { revision, changes }: Pick<Assignments, 'revision' | 'changes'>,
  dataPathPort: number,
): ViewUpdate {
  const changed = <C extends Case>(kind: C) => {
    const prefix = `${kind}/`;
    const found = new Map<string, Values[C] | undefined>();
    for (const { key, item } of changes) {
      if (key.startsWith(prefix)) found.set(idOf(key), valueOfKind(kind, item));
    }
    return found;
  };
  return {
    revision,
    dataPathPort,
    networks: changed('network'),
    vips: changed('vip'),
    endpoints: changed('endpoint'),
    hosts: changed('host'),
  };
}

export function kindOf(key: string): string {
  return key.slice(0, key.indexOf('/'));
}

export function idOf(key: string): string {
  return key.slice(key.indexOf('/') + 1);
}

export function valueOfKind<C extends Case>(kind: C, item: AssignmentItem | undefined) {
  return item?.item?.$case === kind ? (item.item.value as Values[C]) : undefined;
}

function startsAfterBoot({ restartsInPlace = false, desiredState, status }: Task): boolean {
  return restartsInPlace && isWanted(desiredState) && !isTerminal(status?.state ?? TaskState.NEW);
}
