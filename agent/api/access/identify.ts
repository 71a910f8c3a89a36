import type { Caller } from '../../../shared/access/caller.ts';
import type { Clock } from '../../../shared/clock.ts';
import { ShoalError } from '../../../shared/errors.ts';
import type { HostUsers } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { Authenticator } from './authenticator.ts';
import { bearerIn } from './browser.ts';
import { callerWithCertificate } from './certificates.ts';

/**
 * Returns a function that authenticates a TCP request by its bearer token, or by its client certificate if it has no
 * token. Tokens are ignored while the cluster has no users.
 */
export function requestAuthenticator(
  authenticator: Pick<Authenticator, 'identify'>,
  hostUsers: () => HostUsers | undefined,
  clock: Pick<Clock, 'now'>,
) {
  return (
    client: Readonly<{ certificateName: string; address: string; expiresAtMs?: number }>,
    authorization: string | undefined,
  ): Caller | Promise<Caller> => {
    const { certificateName, address, expiresAtMs } = client;
    if (expiresAtMs !== undefined && expiresAtMs < clock.now()) {
      throw new ShoalError(
        'unauthenticated',
        'the client certificate has expired: use a new certificate',
      );
    }
    const users = hostUsers();
    const secret = bearerIn(authorization);
    if (secret !== undefined && (users?.users.length ?? 0) > 0) {
      return authenticator.identify({ kind: 'token', secret }, address);
    }
    return callerWithCertificate(users, certificateName, address);
  };
}
