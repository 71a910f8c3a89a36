import { isShoalError } from '../../../../shared/errors.ts';
import {
  DispatcherService,
  type InboundCheck,
} from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import type { IdentitySource } from '../../../../shared/pki/identity.ts';
import { clusterCredentials, openChannel, unary } from '../../../../shared/rpc/io/client.ts';

/** Longer than a manager's timeout for connecting back. */
const DEADLINE_MS = 8_000;
const MAX_MANAGERS = 2;

/**
 * Asks the managers in turn to connect to this node. Resolves to undefined if there is no manager to ask, or if the
 * managers' version does not support the check.
 */
export async function checkInbound(
  managers: readonly string[],
  identity: IdentitySource,
  own: InboundCheck,
  signal: AbortSignal,
): Promise<boolean | undefined> {
  let failure: unknown;
  for (const target of managers.slice(0, MAX_MANAGERS)) {
    const channel = openChannel(target, clusterCredentials(identity), {
      'grpc.use_local_subchannel_pool': 1,
    });
    try {
      const options = { signal, deadlineMs: DEADLINE_MS };
      return (await unary(channel, DispatcherService.checkInbound, own, options)).reachable;
    } catch (error) {
      signal.throwIfAborted();
      if (!isShoalError(error, 'unimplemented')) failure = error;
    } finally {
      channel.close();
    }
  }
  if (failure !== undefined) throw failure;
  return undefined;
}
