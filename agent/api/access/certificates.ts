import { type Caller, SOCKET_CALLER } from '../../../shared/access/caller.ts';
import { parseRole } from '../../../shared/access/roles.ts';
import { ShoalError } from '../../../shared/errors.ts';
import type { HostUsers } from '../../../shared/gen/shoal/v1/dispatcher.ts';

/**
 * Returns the caller for a client certificate with this name. If the cluster has no users, any certificate from the
 * trusted CA belongs to an administrator. If the cluster has users and none of them has this name, throws ShoalError
 * `permission-denied`.
 */
export function callerWithCertificate(
  known: HostUsers | undefined,
  name: string,
  from: string,
): Caller {
  const users = known?.users ?? [];
  const caller = { ...SOCKET_CALLER, name, way: 'certificate', from } as const;
  if (users.length === 0) return caller;
  const user = users.find((each) => each.name === name);
  if (user !== undefined) {
    const role = parseRole(user.role);
    return { ...caller, role, mayUseHosts: role === 'admin' || user.mayUseHosts };
  }
  throw new ShoalError(
    'permission-denied',
    `the client certificate is for user ${JSON.stringify(name)}, who does not exist in the cluster: ask an administrator to run "shoal user add"`,
  );
}
