import { isShoalError, ShoalError } from '../../../../shared/errors.ts';
import { DispatcherService } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import type { IdentitySource } from '../../../../shared/pki/identity.ts';
import {
  clusterCredentials,
  localCredentials,
  openChannel,
  unary,
} from '../../../../shared/rpc/io/client.ts';

/** The call delays the creation of a container, so an unreachable manager is given up quickly. */
const DEADLINE_MS = 2_000;
const MAX_MANAGERS = 2;

/** Asks the managers in turn which of the names belong to cluster volumes. */
export async function clusterVolumeNames(
  managers: readonly string[],
  identity: IdentitySource,
  names: readonly string[],
): Promise<readonly string[]> {
  let failure: unknown = new ShoalError('unavailable', 'no manager is known');
  for (const target of managers.slice(0, MAX_MANAGERS)) {
    const credentials = target.startsWith('unix:')
      ? localCredentials()
      : clusterCredentials(identity);
    const channel = openChannel(target, credentials, { 'grpc.use_local_subchannel_pool': 1 });
    try {
      const request = { names: [...names] };
      const options = { deadlineMs: DEADLINE_MS };
      return (await unary(channel, DispatcherService.matchVolumeNames, request, options)).names;
    } catch (error) {
      // A cluster has no cluster volumes while one of its managers predates them.
      if (isShoalError(error, 'unimplemented')) return [];
      failure = error;
    } finally {
      channel.close();
    }
  }
  throw failure;
}
