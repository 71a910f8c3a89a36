import type { Caller } from '../shared/access/caller.ts';
import { can, denialReason } from '../shared/access/can.ts';
import { type Named, WHOLE_CLUSTER } from '../shared/access/scope.ts';
import { STACK_LABEL } from '../shared/labels/names.ts';

export type OtherManager = Readonly<{ nodeId: string; url: string }>;

/** The current user and the managers that serve the dashboard. */
export type SessionInfo = Readonly<{
  caller: Caller;
  /** The dashboard URLs of the other managers. */
  others: readonly OtherManager[];
  /** The name of the host that serves this page. */
  host: string;
  /** The context of `shoal dashboard`, if it has one. */
  context?: string;
}>;

type Owned = Readonly<{ name: string; labels?: Named['labels'] }>;

/**
 * Returns the reason why the user is not allowed to change an object, or undefined if the change is allowed. This only
 * disables buttons. The managers authorize every request themselves.
 */
export function changeDeniedReason(
  caller: Caller,
  kind: 'service' | 'network' | 'volume' | 'secret' | 'config' | 'node',
  object: Owned,
): string | undefined {
  return denialReason(caller, 'change', { kind, name: object.name, labels: object.labels ?? {} });
}

/**
 * Like `changeDeniedReason`, for a listed or a new service. The managers list only the services in the user's scope,
 * and a new service has no name or labels yet, so only the role is checked.
 */
export function serviceDeniedReason(caller: Caller, name: string): string | undefined {
  return changeDeniedReason({ ...caller, scope: WHOLE_CLUSTER }, 'service', { name });
}

/** Like `changeDeniedReason`, for a new service without labels. Only a name prefix can put it in the user's scope. */
export function unlabelledDeniedReason(caller: Caller): string | undefined {
  const scope = caller.scope.filter(({ prefixes }) => prefixes.length === 0);
  return changeDeniedReason({ ...caller, scope }, 'service', { name: '' });
}

/** Like `changeDeniedReason`, for the settings of a stack, such as its Git branch. */
export function stackDeniedReason(caller: Caller, stack: string): string | undefined {
  const labels = { [STACK_LABEL]: stack };
  return changeDeniedReason(caller, 'service', { name: `${stack}_`, labels });
}

/**
 * Like `changeDeniedReason`, for an action on all services of a stack. The page cannot see whether a service lacks a label
 * of the scope, so only the role and the limits without labels are checked.
 */
export function allServicesDeniedReason(caller: Caller, stack: string): string | undefined {
  const scope = caller.scope.filter(({ labels }) => labels.length === 0);
  return stackDeniedReason({ ...caller, scope }, stack);
}

/**
 * Reports whether the user can use `exec` and standalone containers, which is equivalent to root access on the hosts.
 */
export function canUseHosts(caller: Caller): boolean {
  return can(caller, 'change', { kind: 'host', name: '', labels: {} });
}

/** Like `changeDeniedReason`, for the cluster's settings, such as its backup schedule and its alert sinks. */
export function clusterDeniedReason(caller: Caller): string | undefined {
  return denialReason(caller, 'change', { kind: 'cluster', name: '', labels: {} });
}

export function canManageUsers(caller: Caller): boolean {
  return can(caller, 'change', { kind: 'user', name: '', labels: {} });
}
