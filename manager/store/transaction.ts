import type {
  Autoscaling,
  Meta,
  Service,
  StoreObject,
  Task,
} from '../../shared/gen/shoal/v1/objects.ts';
import type {
  ObjectRef,
  ScaleDecision,
  StoreAction,
  StoreTransaction,
} from '../../shared/gen/shoal/v1/store.ts';
import { sameValue } from '../../shared/model/equal.ts';
import { taskSpecOf } from '../../shared/model/volume/kept-mounts.ts';
import { FEATURES } from '../../shared/version-gates/table.ts';
import { withRecord } from './scale-log.ts';
import { type AnyObject, isTableName, uniqueName } from './tables.ts';
import { forbiddenTaskChange } from './task-rules.ts';
import { tasksAfterStatus } from './task-runs.ts';
import type { Change, TableName, Tables } from './types.ts';

/** The state that a transaction is validated against. */
export interface TransactionBase {
  get<K extends TableName>(table: K, id: string): Tables[K] | undefined;
  count(table: TableName): number;
  idOfName(table: TableName, name: string): string | undefined;
}

/** The reason why a whole transaction was rejected. It is the same on every replica. */
export type Rejection = Readonly<{
  kind: 'rejected';
  code:
    | 'already-exists'
    | 'not-found'
    | 'out-of-sequence'
    | 'failed-precondition'
    | 'invalid-argument';
  message: string;
}>;
export type Evaluation = Readonly<{ kind: 'accepted'; changes: readonly Change[] }> | Rejection;

/**
 * Validates a transaction and returns the net change to each object, in the order in which they were first touched.
 * Each action sees the earlier ones. The function is pure.
 *
 * `index` becomes the version of the written objects. Multiple updates of one object must all specify its version from
 * before the transaction, or 0 if the transaction created it.
 */
export function evaluate(
  base: TransactionBase,
  transaction: StoreTransaction,
  index: number,
): Evaluation {
  const draft = new Draft(base, index, transaction.atMs);
  for (const action of transaction.actions) {
    const rejection = draft.take(action);
    if (rejection !== undefined) return rejection;
  }
  return { kind: 'accepted', changes: draft.changes() };
}

type Entry = {
  readonly table: TableName;
  readonly before: AnyObject | undefined;
  now: AnyObject | undefined;
  isWritten: boolean;
};

class Draft {
  readonly #base: TransactionBase;
  readonly #index: number;
  readonly #atMs: number;
  /** The objects that this transaction has read or written, by table and id. Each is looked up in the base only once. */
  readonly #entries = new Map<TableName, Map<string, Entry>>();
  /** The written entries, in the order of their first write. */
  readonly #written: Entry[] = [];
  /** The owner of each name that this transaction touched, or undefined if the name was released. */
  readonly #names = new Map<string, string | undefined>();
  #clusters: number;

  constructor(base: TransactionBase, index: number, atMs: number) {
    this.#base = base;
    this.#index = index;
    this.#atMs = atMs;
    this.#clusters = base.count('cluster');
  }

  take({ action }: StoreAction): Rejection | undefined {
    switch (action?.$case) {
      case 'create':
        return this.#create(action.value);
      case 'update':
        return this.#update(action.value);
      case 'remove':
        return this.#remove(action.value);
      case 'expect':
        return this.#expect(action.value);
      case 'taskStatus': {
        const { taskId, status } = action.value;
        const task = this.#get('task', taskId);
        const commit = { index: this.#index, atMs: this.#atMs };
        if (task && status)
          for (const one of tasksAfterStatus(task, status, commit)) this.#put('task', one);
        return undefined;
      }
      case 'taskDesiredState': {
        const { taskId, desiredState } = action.value;
        const task = this.#get('task', taskId);
        if (task && desiredState > task.desiredState) {
          this.#put('task', { ...task, desiredState, meta: this.#metaAfter(task) });
        }
        return undefined;
      }
      case 'scaleDecision':
        this.#decided(action.value);
        return undefined;
      case 'require':
        if (FEATURES.includes(action.value.name)) return undefined;
        throw new TypeError(`cannot apply an entry that needs the feature ${action.value.name}`);
      case undefined:
        // A newer version wrote this action. Skipping it would make the replicas diverge silently.
        throw new TypeError(
          'cannot apply an entry with an action that this version does not support',
        );
    }
  }

  changes(): Change[] {
    const changes: Change[] = [];
    for (const { table, before, now } of this.#written) {
      if (before === now) continue;
      if (now === undefined) {
        changes.push({ action: 'remove', table, object: before, previous: before } as Change);
      } else {
        const action = before === undefined ? 'create' : 'update';
        changes.push({ action, table, object: now, previous: before } as Change);
      }
    }
    return changes;
  }

  #create({ kind }: StoreObject): Rejection | undefined {
    if (kind === undefined)
      return reject('invalid-argument', 'the store action has no object to create');
    const { $case: table, value: object } = kind;
    if (object.id === '')
      return reject('invalid-argument', `cannot create a ${table} without an ID`);
    if (this.#get(table, object.id) !== undefined) {
      return reject('already-exists', `${table} ${object.id} already exists`);
    }
    if (table === 'cluster' && this.#clusters > 0) {
      return reject('already-exists', 'the cluster object already exists');
    }
    const rejection = this.#claimName(table, undefined, object);
    if (rejection !== undefined) return rejection;
    if (table === 'cluster') this.#clusters += 1;
    const created = { ...object, meta: this.#metaAfter(undefined) };
    this.#put(table, table === 'task' ? this.#shared(created as Task) : created);
    return undefined;
  }

  #shared(task: Task): Task {
    return shareWithService(task, this.#get('service', task.serviceId));
  }

  #update({ kind }: StoreObject): Rejection | undefined {
    if (kind === undefined)
      return reject('invalid-argument', 'the store action has no object to update');
    const { $case: table, value: object } = kind;
    const stored = this.#get(table, object.id);
    if (stored === undefined) return reject('not-found', `${table} ${object.id} not found`);
    if ((object.meta?.version ?? 0) !== this.#versionBefore(table, object.id)) return outOfSequence;
    if (table === 'task') {
      const forbidden = forbiddenTaskChange(stored as Task, object);
      if (forbidden !== undefined) return reject('failed-precondition', forbidden);
    }
    const rejection = this.#claimName(table, stored, object);
    if (rejection !== undefined) return rejection;
    const shared = shareContent<AnyObject>(stored, object);
    shared.meta = this.#metaAfter(stored);
    if (table === 'task') {
      // All tasks of a node share one copy of its id, which saves memory and speeds up lookups.
      const task = shared as Task;
      task.nodeId = this.#get('node', task.nodeId)?.id ?? task.nodeId;
    }
    this.#put(table, shared);
    return undefined;
  }

  #decided(decision: ScaleDecision): void {
    const { serviceId: id, record, serviceName, size } = decision;
    if (this.#get('service', id) === undefined) return;
    const stored = this.#get('autoscaling', id);
    const { memory, setReplicas } = size === undefined ? decision : (stored ?? decision);
    const records = stored?.records ?? [];
    const model = decision.model ?? stored?.model;
    const object: Autoscaling = {
      id,
      meta: this.#metaAfter(stored),
      records: record === undefined ? records : withRecord(records, record),
      memory,
      setReplicas,
      serviceName,
      model: model !== undefined && model.observedMs > 0 ? model : undefined,
      size: size ?? stored?.size,
    };
    this.#put('autoscaling', object);
  }

  #expect({ kind: table, id, version }: ObjectRef): Rejection | undefined {
    if (!isTableName(table)) return reject('invalid-argument', `unknown table "${table}"`);
    return this.#get(table, id)?.meta?.version === version ? undefined : outOfSequence;
  }

  #remove({ kind: table, id, version }: ObjectRef): Rejection | undefined {
    if (!isTableName(table)) return reject('invalid-argument', `unknown table "${table}"`);
    const stored = this.#get(table, id);
    if (stored === undefined) return reject('not-found', `${table} ${id} not found`);
    if (version !== 0 && version !== this.#versionBefore(table, id)) return outOfSequence;
    const name = uniqueName(table, stored);
    if (name !== undefined) this.#names.set(`${table}/${name}`, undefined);
    if (table === 'cluster') this.#clusters -= 1;
    this.#put(table, stored, true);
    return undefined;
  }

  #claimName(
    table: TableName,
    stored: AnyObject | undefined,
    object: AnyObject,
  ): Rejection | undefined {
    const [oldName, newName] = [stored && uniqueName(table, stored), uniqueName(table, object)];
    if (oldName === newName) return undefined;
    if (newName !== undefined) {
      const key = `${table}/${newName}`;
      const owner = this.#names.has(key)
        ? this.#names.get(key)
        : this.#base.idOfName(table, newName);
      if (owner !== undefined) return reject('already-exists', nameConflict(table, newName));
      this.#names.set(key, object.id);
    }
    if (oldName !== undefined) this.#names.set(`${table}/${oldName}`, undefined);
    return undefined;
  }

  #entry(table: TableName, id: string): Entry {
    let entries = this.#entries.get(table);
    if (entries === undefined) {
      entries = new Map();
      this.#entries.set(table, entries);
    }
    let entry = entries.get(id);
    if (entry === undefined) {
      const before = this.#base.get(table, id);
      entry = { table, before, now: before, isWritten: false };
      entries.set(id, entry);
    }
    return entry;
  }

  #get<K extends TableName>(table: K, id: string): Tables[K] | undefined {
    return this.#entry(table, id).now as Tables[K] | undefined;
  }

  #put(table: TableName, object: AnyObject, removed = false): void {
    const entry = this.#entry(table, object.id);
    entry.now = removed ? undefined : object;
    if (!entry.isWritten) this.#written.push(entry);
    entry.isWritten = true;
  }

  #versionBefore(table: TableName, id: string): number {
    return this.#entry(table, id).before?.meta?.version ?? 0;
  }

  #metaAfter(stored: AnyObject | undefined): Meta {
    const createdAtMs = stored?.meta?.createdAtMs ?? this.#atMs;
    return { version: this.#index, createdAtMs, updatedAtMs: this.#atMs };
  }
}

/**
 * Returns Swarm's error message for a name conflict. Secrets and configs use different wording, which `docker stack
 * deploy` and scripts match on.
 */
export function nameConflict(table: TableName, name: string): string {
  const taken = `${table} ${name} already exists`;
  if (table === 'secret' || table === 'config') return taken;
  return `name conflicts with an existing object: ${taken}`;
}

/**
 * Returns a copy of a decoded object that reuses the stored object's unchanged fields. Repeated updates of a task
 * then share one spec, and equal values are usually `===`.
 */
export function shareContent<T extends AnyObject>(stored: T, decoded: T): T {
  const shared: T = { ...decoded };
  for (const key in decoded) {
    const [before, after] = [stored[key], decoded[key]];
    const isShareable = typeof after === 'object' || typeof after === 'string';
    if (isShareable && sameValue(before, after)) shared[key] = before;
  }
  return shared;
}

/** Reuses a service's id, name, spec and labels in its task, so that 100 replicas share one spec. */
export function shareWithService(task: Task, service: Service | undefined): Task {
  if (service === undefined) return task;
  const candidates = [taskSpecOf(service), service.previousSpec?.task];
  const spec = candidates.find((candidate) => candidate && sameValue(candidate, task.spec));
  const labels = service.spec?.labels;
  const sameLabels = labels !== undefined && sameValue(labels, task.serviceLabels);
  const name = service.spec?.name;
  return {
    ...task,
    serviceId: service.id,
    serviceName: name === task.serviceName ? name : task.serviceName,
    spec: spec ?? task.spec,
    serviceLabels: sameLabels ? labels : task.serviceLabels,
  };
}

export const outOfSequence = reject('out-of-sequence', 'update out of sequence');

function reject(code: Rejection['code'], message: string): Rejection {
  return { kind: 'rejected', code, message };
}
