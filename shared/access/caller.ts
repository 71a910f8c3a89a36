import type { CallerJson } from '../docker/api/caller.ts';
import type { Role } from './roles.ts';
import { type Scope, WHOLE_CLUSTER } from './scope.ts';

/** How a request was authenticated: through a local socket, or with one of the credential types. */
export type AuthMethod = 'socket' | 'certificate' | 'token' | 'session';

/** The user or program that makes a request. */
export type Caller = Readonly<{
  /** The user name. It is the certificate name if the cluster has no users, and `root` for the local socket. */
  name: string;
  role: Role;
  scope: Scope;
  /**
   * Whether the caller has host access: standalone containers, builds, `exec` and bind mounts. This is equivalent to
   * root on the hosts. Admins always have it.
   */
  mayUseHosts: boolean;
  way: AuthMethod;
  /** The ID of the token or session, which managers use to look up its permissions. Empty for other callers. */
  credentialId: string;
  /** The client's address, or empty for the local socket. */
  from: string;
}>;

/**
 * The caller on the local socket, which is root or a member of the socket's group. These users administer the host, and
 * also the cluster if the host is a manager.
 */
export const SOCKET_CALLER: Caller = {
  name: 'root',
  role: 'admin',
  scope: WHOLE_CLUSTER,
  mayUseHosts: true,
  way: 'socket',
  credentialId: '',
  from: '',
};

export function callerJson({ name, role, scope, mayUseHosts, way }: Caller): CallerJson {
  return {
    Name: name,
    Role: role,
    Scope: scope.map(({ prefixes, labels }) => ({ Prefixes: prefixes, Labels: labels })),
    UseHosts: mayUseHosts,
    Method: way,
  };
}

export function callerOfJson({ Name, Role, Scope, UseHosts, Method }: CallerJson): Caller {
  return {
    name: Name,
    role: Role,
    scope: Scope.map(({ Prefixes, Labels }) => ({ prefixes: Prefixes, labels: Labels })),
    mayUseHosts: UseHosts,
    way: Method,
    credentialId: '',
    from: '',
  };
}
