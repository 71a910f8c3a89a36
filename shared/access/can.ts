import type { Caller } from './caller.ts';
import { hasRole, type Role } from './roles.ts';
import { isInScope, type Named } from './scope.ts';

/**
 * An action on an object. `use` means referring to it from a service, which gives the service's containers access to
 * it.
 */
export type Action = 'read' | 'use' | 'change';

export type AccessKind =
  | 'service'
  | 'task'
  | 'secret'
  | 'config'
  | 'network'
  | 'volume'
  | 'node'
  | 'cluster'
  | 'user'
  | 'audit'
  | 'host';

/**
 * An object to authorize. A task uses the name and labels of its service. A token or session uses the name of its user.
 */
export type AccessObject = Named & Readonly<{ kind: AccessKind }>;

type Need = Readonly<{ role: Role; isScoped: boolean }>;

const all = (role: Role): Need => ({ role, isScoped: false });
const within = (role: Role): Need => ({ role, isScoped: true });

/**
 * The role required for each action. Networks and nodes are readable regardless of scope, because services refer to
 * them.
 */
const NEEDS: Readonly<Record<Exclude<AccessKind, 'host'>, Readonly<Record<Action, Need>>>> = {
  service: { read: within('viewer'), use: within('operator'), change: within('operator') },
  task: { read: within('viewer'), use: within('operator'), change: within('operator') },
  secret: { read: within('viewer'), use: within('operator'), change: within('operator') },
  config: { read: within('viewer'), use: within('operator'), change: within('operator') },
  network: { read: all('viewer'), use: within('operator'), change: within('operator') },
  volume: { read: within('viewer'), use: within('operator'), change: within('operator') },
  node: { read: all('viewer'), use: all('operator'), change: all('admin') },
  cluster: { read: all('viewer'), use: all('admin'), change: all('admin') },
  user: { read: all('admin'), use: all('admin'), change: all('admin') },
  audit: { read: all('admin'), use: all('admin'), change: all('admin') },
};

export function can(caller: Caller, action: Action, object: AccessObject): boolean {
  return denialReason(caller, action, object) === undefined;
}

/** Returns a message that explains which permission the caller lacks, or undefined if the action is allowed. */
export function denialReason(
  caller: Caller,
  action: Action,
  object: AccessObject,
): string | undefined {
  if (object.kind === 'host') {
    if (caller.role === 'admin' || caller.mayUseHosts) return undefined;
    return `${named(caller)} is not allowed to access the hosts: this requires the admin role or the "hosts" permission`;
  }
  const { role, isScoped } = NEEDS[object.kind][action];
  if (!hasRole(caller.role, role)) {
    return `${named(caller)} is not allowed to ${action} ${shown(object)}: this requires the ${role} role`;
  }
  if (!isScoped || isInScope(caller.scope, object)) return undefined;
  return `${named(caller)} is not allowed to ${action} ${shown(object)}: it is outside of the scope of this user or token`;
}

function named({ role, name }: Caller): string {
  return `${role} ${JSON.stringify(name)}`;
}

function shown({ kind, name }: AccessObject): string {
  if (kind === 'cluster') return 'the cluster';
  if (kind === 'audit') return 'the audit log';
  return name === '' ? `${kind}s` : `${kind} ${JSON.stringify(name)}`;
}
