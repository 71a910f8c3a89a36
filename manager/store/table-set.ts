import type { Task } from '../../shared/gen/shoal/v1/objects.ts';
import { type AnyObject, uniqueName } from './tables.ts';
import type { Change, TableName, Tables } from './types.ts';

type Maps = { [K in TableName]: Map<string, Tables[K]> };

/**
 * Holds the objects and their indexes in plain maps. A read is a lookup, and a commit's cost is proportional to its
 * changes. Iteration order differs between replicas, for example after a restore, so sort first if the order matters.
 */
export class TableSet {
  readonly #maps: Maps = {
    cluster: new Map(),
    node: new Map(),
    network: new Map(),
    secret: new Map(),
    config: new Map(),
    service: new Map(),
    task: new Map(),
    autoscaling: new Map(),
    sink: new Map(),
    alert: new Map(),
    user: new Map(),
    credential: new Map(),
  };
  /** Maps names to ids for the tables with unique names. */
  readonly #names = new Map<TableName, Map<string, string>>();
  /** Maps each hostname to all of its nodes, so that lookups do not depend on insertion order. */
  readonly #hostnames = new Map<string, Set<string>>();
  readonly #tasksOfService = new Map<string, Map<string, Task>>();
  readonly #tasksOfNode = new Map<string, Map<string, Task>>();

  get<K extends TableName>(table: K, id: string): Tables[K] | undefined {
    return this.#maps[table].get(id);
  }

  all<K extends TableName>(table: K): Iterable<Tables[K]> {
    return this.#maps[table].values();
  }

  count(table: TableName): number {
    return this.#maps[table].size;
  }

  idOfName(table: TableName, name: string): string | undefined {
    if (table !== 'node') return this.#names.get(table)?.get(name);
    const ids = this.#hostnames.get(name);
    return ids === undefined ? undefined : [...ids].sort()[0];
  }

  tasksOfService(serviceId: string): Iterable<Task> {
    return this.#tasksOfService.get(serviceId)?.values() ?? [];
  }

  tasksOfNode(nodeId: string): Iterable<Task> {
    return this.#tasksOfNode.get(nodeId)?.values() ?? [];
  }

  /** Applies changes that have already been validated. */
  commit(changes: readonly Change[]): void {
    // Remove old index entries first, because a transaction can move a name from one object to another.
    for (const change of changes) {
      if (change.previous !== undefined && !keepsIndexes(change)) {
        this.#unindex(change.table, change.previous);
      }
    }
    for (const { action, table, object } of changes) {
      if (action === 'remove') this.#maps[table].delete(object.id);
      else this.put(table, object);
    }
  }

  /** Adds a new object. Use `commit` to replace an existing one. */
  put(table: TableName, object: AnyObject): void {
    (this.#maps[table] as Map<string, AnyObject>).set(object.id, object);
    this.#index(table, object);
  }

  /** Returns a copy of a table's object list, in no particular order. */
  copy(table: TableName): AnyObject[] {
    return [...this.#maps[table].values()];
  }

  #index(table: TableName, object: AnyObject): void {
    const name = uniqueName(table, object);
    if (name !== undefined) getOrAdd(this.#names, table, newNames).set(name, object.id);
    if (table === 'node') {
      const hostname = (object as Tables['node']).description?.hostname;
      if (hostname) getOrAdd(this.#hostnames, hostname, () => new Set<string>()).add(object.id);
    }
    if (table === 'task') {
      const task = object as Task;
      for (const [index, key] of this.#taskIndexes(task)) {
        // Unassigned tasks are not indexed by node. Network attachments are indexed under the empty service id.
        if (key !== '' || index === this.#tasksOfService)
          getOrAdd(index, key, () => new Map<string, Task>()).set(task.id, task);
      }
    }
  }

  #unindex(table: TableName, object: AnyObject): void {
    const name = uniqueName(table, object);
    if (name !== undefined) this.#names.get(table)?.delete(name);
    if (table === 'node') {
      const hostname = (object as Tables['node']).description?.hostname ?? '';
      const ids = this.#hostnames.get(hostname);
      ids?.delete(object.id);
      if (ids?.size === 0) this.#hostnames.delete(hostname);
    }
    if (table === 'task') {
      for (const [index, key] of this.#taskIndexes(object as Task)) {
        const tasks = index.get(key);
        tasks?.delete(object.id);
        if (tasks?.size === 0) index.delete(key);
      }
    }
  }

  #taskIndexes(task: Task): [Map<string, Map<string, Task>>, string][] {
    return [
      [this.#tasksOfService, task.serviceId],
      [this.#tasksOfNode, task.nodeId],
    ];
  }
}

/** Reports whether a change keeps all index keys, like most task status updates. It then only replaces the value. */
function keepsIndexes(change: Change): boolean {
  return (
    change.table === 'task' &&
    change.action === 'update' &&
    change.object.serviceId === change.previous?.serviceId &&
    change.object.nodeId === change.previous.nodeId
  );
}

const newNames = () => new Map<string, string>();

function getOrAdd<K, V>(map: Map<K, V>, key: K, create: () => V): V {
  let value = map.get(key);
  if (value === undefined) {
    value = create();
    map.set(key, value);
  }
  return value;
}
