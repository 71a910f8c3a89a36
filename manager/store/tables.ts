import type { StoreObject } from '../../shared/gen/shoal/v1/objects.ts';
import type {
  ScaleDecision,
  StoreAction,
  TaskStatusChange,
} from '../../shared/gen/shoal/v1/store.ts';
import type { Feature } from '../../shared/version-gates/table.ts';
import type { TableName, Tables } from './types.ts';

/**
 * All tables, in the order used for snapshots and for the changes of a restore. Referenced tables come before the
 * tables that refer to them.
 */
export const TABLE_NAMES = [
  'cluster',
  'node',
  'network',
  'secret',
  'config',
  'volume',
  'claim',
  'location',
  'service',
  'task',
  'autoscaling',
  'sink',
  'alert',
  'user',
  'credential',
  'issuer',
  'certificate',
  'releaseSpec',
  'release',
  'gitSource',
  'gitLog',
] as const satisfies readonly TableName[];

const NAMED_TABLES = ['service', 'network', 'secret', 'config', 'user', 'volume'] as const;
type NamedTable = (typeof NAMED_TABLES)[number];

export type AnyObject = Tables[TableName];

export function isTableName(name: string): name is TableName {
  return (TABLE_NAMES as readonly string[]).includes(name);
}

function isNamedTable(table: TableName): table is NamedTable {
  return (NAMED_TABLES as readonly string[]).includes(table);
}

/** Returns the object's unique name, or undefined if it has no name or its table does not require unique names. */
export function uniqueName(table: TableName, object: AnyObject): string | undefined {
  if (!isNamedTable(table)) return undefined;
  return (object as Tables[NamedTable]).spec?.name || undefined;
}

export function toStoreObject<K extends TableName>(table: K, object: Tables[K]): StoreObject {
  // TypeScript cannot correlate the table with its object type when K is generic.
  return { kind: { $case: table, value: object } as unknown as NonNullable<StoreObject['kind']> };
}

// ---- Store actions: build the writes that make up a transaction ----

/** Creates an object. Fails with `already-exists` if the id or unique name is taken. */
export function createAction<K extends TableName>(table: K, object: Tables[K]): StoreAction {
  return { action: { $case: 'create', value: toStoreObject(table, object) } };
}

/**
 * Replaces an object. `object.meta.version` must be the version that was read, which `{ ...read, field: changed }`
 * preserves. If the stored version differs, the whole transaction fails with `out-of-sequence`.
 */
export function updateAction<K extends TableName>(table: K, object: Tables[K]): StoreAction {
  return { action: { $case: 'update', value: toStoreObject(table, object) } };
}

/** Removes an object. A `version` of 0 skips the version check. Fails with `not-found` if the object does not exist. */
export function removeAction(table: TableName, id: string, version = 0): StoreAction {
  return { action: { $case: 'remove', value: { kind: table, id, version } } };
}

/**
 * Fails the transaction with `out-of-sequence` if the object has changed since it was read, even by an earlier action of
 * the same transaction.
 */
export function expectAction(table: TableName, { id, meta }: AnyObject): StoreAction {
  return { action: { $case: 'expect', value: { kind: table, id, version: meta?.version ?? 0 } } };
}

/** Updates a task's status. It never conflicts, because a status that does not advance the task is ignored. See `task-runs.ts`. */
export function taskStatusAction(
  taskId: string,
  status: NonNullable<TaskStatusChange['status']>,
): StoreAction {
  return { action: { $case: 'taskStatus', value: { taskId, status } } };
}

/**
 * Returns an action that precedes actions that older versions cannot store. A manager without the named feature fails
 * to apply the Raft entry.
 */
export function requireAction(name: Feature): StoreAction {
  return { action: { $case: 'require', value: { name } } };
}

/** Appends to a service's decision log. It never conflicts, and is ignored if the service no longer exists. */
export function scaleDecisionAction(decision: ScaleDecision): StoreAction {
  return { action: { $case: 'scaleDecision', value: decision } };
}
