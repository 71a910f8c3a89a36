import type {
  AssignmentItem,
  Assignments,
  Sampling,
} from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { Config, Network, Secret, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import type { NetworkView } from '../../network/model/types.ts';

type Item = NonNullable<AssignmentItem['item']>;
type Case = Item['$case'];
type Values = { [C in Case]: Extract<Item, { $case: C }>['value'] };

/** The task changes from one assignment message, and whether that message changed this host's network state. */
export type AssignmentDiff = Readonly<{
  tasks: readonly Task[];
  removedTasks: readonly string[];
  networkChanged: boolean;
}>;

/**
 * Matches the keys of assignments that do not affect networking. These assignments are also not saved to disk, because
 * secrets and configs are confidential and sampling is pointless without a manager.
 */
const NOT_OF_NETWORKS = /^(secret|config|sampling)\//;

/**
 * The current assignments of a node, by key. The state depends only on the items, not on the sequence of messages that
 * produced them.
 */
export class AssignmentSet {
  #items = new Map<string, AssignmentItem>();
  #revision = 0;

  get revision(): number {
    return this.#revision;
  }

  /** Applies an incremental message, or a complete set whose parts have already been joined. */
  apply(message: Assignments): AssignmentDiff {
    const before = message.complete ? this.#items : undefined;
    if (message.complete) this.#items = new Map();
    const tasks: Task[] = [];
    const removedTasks: string[] = [];
    let networkChanged = message.complete;
    for (const { key, item } of message.changes) {
      if (item === undefined) this.#items.delete(key);
      else this.#items.set(key, item);
      if (!key.startsWith('task/')) {
        networkChanged ||= !NOT_OF_NETWORKS.test(key);
      } else if (item?.item?.$case === 'task') {
        tasks.push(item.item.value);
      } else {
        removedTasks.push(key.slice('task/'.length));
      }
    }
    for (const key of before?.keys() ?? []) {
      if (key.startsWith('task/') && !this.#items.has(key)) {
        removedTasks.push(key.slice('task/'.length));
      }
    }
    // The `NetworkView` for the data plane includes the revision number, so a new revision counts as a network change
    // even if no network assignment changed.
    networkChanged ||= message.revision !== this.#revision;
    this.#revision = message.revision;
    return { tasks, removedTasks, networkChanged };
  }

  tasks(): Task[] {
    return this.#all('task').map(([, task]) => task);
  }

  /**
   * Returns a description of the hosts that are unusually slow to stop sending the task new connections. Returns '' if
   * the task is draining and no host is slow, and undefined if the task is not draining.
   */
  drainWaitsFor(taskId: string): string | undefined {
    const item = this.#items.get(`task/${taskId}`);
    return item?.draining === true ? (item.drainWaitsFor ?? '') : undefined;
  }

  secret(id: string): Secret | undefined {
    return this.#get('secret', `secret/${id}`);
  }

  config(id: string): Config | undefined {
    return this.#get('config', `config/${id}`);
  }

  /** Returns the metrics to sample, keyed by service. */
  samplings(): ReadonlyMap<string, Sampling> {
    return new Map(this.#all('sampling'));
  }

  network(id: string): Network | undefined {
    return this.#get('network', `network/${id}`);
  }

  /** Returns the cluster networks that are assigned to this host. */
  networks(): Network[] {
    return this.#all('network').map(([, network]) => network);
  }

  view(nodeId: string, dataPathPort: number): NetworkView {
    return {
      revision: this.#revision,
      nodeId,
      dataPathPort,
      networks: new Map(this.#all('network')),
      vips: new Map(this.#all('vip')),
      endpoints: new Map(this.#all('endpoint')),
      hosts: new Map(this.#all('host')),
    };
  }

  /**
   * Returns all assignments as one complete message that is safe to save to disk. The message omits secrets, configs,
   * registry credentials and transient state.
   */
  forDisk(): Assignments {
    const changes = [...this.#items]
      .filter(([key]) => !NOT_OF_NETWORKS.test(key))
      .map(([key, item]) => ({ key, item: forDisk(item) }));
    return {
      complete: true,
      appliesTo: 0,
      resultsIn: 0,
      revision: this.#revision,
      changes,
      more: false,
    };
  }

  #get<C extends Case>(kind: C, key: string): Values[C] | undefined {
    const item = this.#items.get(key)?.item;
    return item?.$case === kind ? (item.value as Values[C]) : undefined;
  }

  /** Returns the assignments of one kind. The kind's prefix, such as `task/`, is removed from their keys. */
  #all<C extends Case>(kind: C): [string, Values[C]][] {
    const found: [string, Values[C]][] = [];
    for (const [key, { item }] of this.#items) {
      if (item?.$case === kind) found.push([key.slice(kind.length + 1), item.value as Values[C]]);
    }
    return found;
  }
}

function forDisk(item: AssignmentItem): AssignmentItem {
  if (item.item?.$case !== 'task') return item;
  const task = item.item.value;
  const container = task.spec?.container;
  if (task.spec === undefined || container === undefined || container.registryAuth === '')
    return { item: item.item };
  const spec = { ...task.spec, container: { ...container, registryAuth: '' } };
  return { item: { $case: 'task', value: { ...task, spec } } };
}
