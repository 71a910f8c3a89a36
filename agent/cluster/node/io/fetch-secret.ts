import { isShoalError, messageOf, ShoalError } from '../../../../shared/errors.ts';
import { DispatcherService } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import type { IdentitySource } from '../../../../shared/pki/identity.ts';
import {
  clusterCredentials,
  localCredentials,
  openChannel,
  unary,
} from '../../../../shared/rpc/io/client.ts';
import type { FetchSecret } from '../../task/driver-secrets.ts';

/** Longer than a manager's timeout for a secret plugin. */
const DEADLINE_MS = 40_000;

/**
 * Returns a function that fetches a secret from each manager in turn, because a manager may lack the secret plugin or
 * may not have replicated the task yet. If the secret driver rejects the request, no other manager is tried.
 */
export function secretFetcher(
  identity: IdentitySource,
  targets: () => readonly string[],
): FetchSecret {
  return async (request, signal) => {
    const reasons = new Set<string>();
    for (const target of targets()) {
      const credentials = target.startsWith('unix:')
        ? localCredentials()
        : clusterCredentials(identity);
      const channel = openChannel(target, credentials, { 'grpc.use_local_subchannel_pool': 1 });
      try {
        return await unary(channel, DispatcherService.getDriverSecret, request, {
          signal,
          deadlineMs: DEADLINE_MS,
        });
      } catch (error) {
        signal.throwIfAborted();
        if (isShoalError(error, 'failed-precondition')) throw error;
        reasons.add(messageOf(error));
      } finally {
        channel.close();
      }
    }
    throw new ShoalError(
      'unavailable',
      [...reasons].sort().join('; ') || 'no manager address is known',
    );
  };
}
