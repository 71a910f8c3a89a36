import type { Caller } from '../../../../shared/access/caller.ts';
import { type AccessObject, type Action, can } from '../../../../shared/access/can.ts';
import type { Named } from '../../../../shared/access/scope.ts';
import type { ReadView } from '../../../store/types.ts';

/**
 * The permission that a restricted setting requires:
 * - `hosts`: the permission to use hosts.
 * - `unscoped`: a caller without a scope, who can change every service anyway, or with the permission to use hosts.
 * - `admin`: the admin role.
 */
export type Permission =
  | 'hosts'
  | 'unscoped'
  | 'admin'
  | Readonly<{ action: Action; object: AccessObject }>;

/** A setting in a spec that has an effect outside its own object, and the permission that the setting requires. */
export type Restriction = Readonly<{
  permission: Permission;
  /** Completes the sentence "The service asks for ...". */
  reason: string;
  /**
   * Determines when the permission is checked:
   * - `setting`: when the setting is added or changed.
   * - `grant`: also when the workload changes, because the containers can use the privilege.
   * - `object`: for every update, and for the removal of the object.
   */
  kind: 'setting' | 'grant' | 'object';
  /**
   * Additional values that identify the restricted setting. If they or `reason` differ between the stored and the new
   * spec, the setting counts as changed.
   */
  details?: unknown;
}>;

/** A value that determines what the containers run, or what they have access to. */
type WorkloadValue = Readonly<{ kind: 'workload'; value: unknown }>;
export type Finding = Restriction | WorkloadValue;

/** Ports on which processes of one node listen, as `tcp/22`. */
export type NodeListeners = Readonly<{ nodeId: string; ports: readonly string[] }>;

export type Context<Spec extends Named = Named> = Readonly<{
  view: ReadView;
  caller: Caller;
  kind: 'service' | 'network' | 'secret' | 'config' | 'volume';
  spec: Spec;
  /**
   * The listening ports of this manager's node, read for this request. They replace the ports that the node last
   * reported.
   */
  listeners?: NodeListeners | undefined;
}>;

/** Classifies the value of one field. It is not called for a zero value, which must therefore always be safe. */
export type Rule<Value, Parent, Spec extends Named> = (
  value: Value,
  context: Context<Spec>,
  parent: Parent,
) => readonly Finding[];

/** Requires a rule for every field of a message. A nested message requires a table of its own. */
export type Table<Message, Spec extends Named> = {
  readonly [Field in keyof Message]-?: Entry<NonNullable<Message[Field]>, Message, Spec>;
};

type Scalar = string | number | boolean | Uint8Array | readonly string[];
type Variant = Readonly<{ $case: string; value: unknown }>;
type Entry<Value, Parent, Spec extends Named> = [Value] extends [Scalar]
  ? Rule<Value, Parent, Spec>
  : [Value] extends [readonly (infer Item)[]]
    ? Table<Item, Spec>
    : [Value] extends [Variant]
      ? { readonly [Each in Value as Each['$case']]: Entry<Each['value'], Parent, Spec> }
      : string extends keyof Value
        ? [Value[keyof Value]] extends [string]
          ? Rule<Value, Parent, Spec>
          : never
        : Table<Value, Spec>;

/** Rule for a spec field that affects only the object that it belongs to, and so needs no additional permission. */
export const own = (): readonly Finding[] => [];

/**
 * Rule for a spec field that affects only the service's own containers, but controls what they do with the privileges
 * that they have.
 */
export const workload = (value: unknown): readonly Finding[] => [{ kind: 'workload', value }];

export function setting(permission: Permission, reason: string, details?: unknown): Restriction {
  return { kind: 'setting', permission, reason, details };
}

export function grant(permission: Permission, reason: string): Restriction {
  return { kind: 'grant', permission, reason };
}

export function wholeObject(permission: Permission, reason: string): Restriction {
  return { kind: 'object', permission, reason };
}

export function unclassified(what: string, value: unknown): Restriction {
  return setting('admin', `${what}, which is not known to be safe`, value);
}

/** Reports whether the caller is allowed to change a service. */
export function ownsService({ caller }: Context, spec: Named | undefined): boolean {
  const { name = '', labels = {} } = spec ?? {};
  return can(caller, 'change', { kind: 'service', name, labels });
}

/**
 * Applies a table of rules to the fields of a message. Each resulting `WorkloadValue` is tagged with the path of its
 * field.
 */
export function classify<Message, Spec extends Named>(
  table: Table<Message, Spec>,
  message: Message,
  context: Context<Spec>,
): Finding[] {
  return visit(table, message, undefined, '', context);
}

function visit(
  entry: unknown,
  value: unknown,
  parent: unknown,
  path: string,
  context: Context,
): Finding[] {
  if (isZero(value)) return [];
  if (entry === undefined) return [unclassified(`the field ${path.slice(1)}`, value)];
  if (typeof entry === 'function') {
    const findings: readonly Finding[] = entry(value, context, parent);
    return findings.map((each) =>
      each.kind === 'workload' ? { ...each, value: [path, each.value] } : each,
    );
  }
  if (Array.isArray(value)) {
    return value.flatMap((item, i) => visit(entry, item, parent, `${path}[${i}]`, context));
  }
  const message = value as Readonly<Record<string, unknown>>;
  const fields: [string, unknown][] =
    typeof message.$case === 'string' ? [[message.$case, message.value]] : Object.entries(message);
  // Sort the fields by name, because equal protobuf messages can list their fields in different orders.
  return fields
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .flatMap(([name, field]) =>
      visit(entryOf(entry as object, name), field, message, `${path}.${name}`, context),
    );
}

/** Looks up a key that comes from a request, without matching inherited properties such as `constructor`. */
export function entryOf<T extends object>(table: T, key: string): T[keyof T] | undefined {
  return Object.hasOwn(table, key) ? table[key as keyof T] : undefined;
}

function isZero(value: unknown): boolean {
  if (value instanceof Uint8Array) return value.length === 0;
  if (typeof value === 'object' && value !== null) return Object.keys(value).length === 0;
  return value === undefined || value === '' || value === 0 || value === false;
}
