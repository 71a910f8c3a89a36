import { ShoalError } from '../../../../shared/errors.ts';
import { DispatcherService, type VolumeUsers } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import type { IdentitySource } from '../../../../shared/pki/identity.ts';
import {
  clusterCredentials,
  localCredentials,
  openChannel,
  unary,
} from '../../../../shared/rpc/io/client.ts';

/** A call delays the request of a client, so an unreachable manager is given up quickly. */
const OPTIONS = { deadlineMs: 2_000 };
/** A prune keeps every named volume after one failed call, so a busy manager gets more time. */
const USERS_OPTIONS = { deadlineMs: 5_000 };
const MAX_FAILURES = 2;

type Channel = ReturnType<typeof openChannel>;

/** Returns those of the names that belong to cluster volumes. */
export function clusterVolumeNames(
  managers: readonly string[],
  identity: IdentitySource,
  names: readonly string[],
): Promise<readonly string[]> {
  return askInTurn(managers, identity, async (channel) => {
    const request = { names: [...names] };
    return (await unary(channel, DispatcherService.matchVolumeNames, request, OPTIONS)).names;
  });
}

/** Returns the users of this node's copy of a local volume. Throws if no manager can report them. */
export function servicesOfVolume(
  managers: readonly string[],
  identity: IdentitySource,
  volume: string,
): Promise<VolumeUsers> {
  return askInTurn(managers, identity, (channel) =>
    unary(channel, DispatcherService.listVolumeUsers, { volume }, USERS_OPTIONS),
  );
}

/** Returns the response of the first manager that responds. */
async function askInTurn<T>(
  managers: readonly string[],
  identity: IdentitySource,
  ask: (channel: Channel) => Promise<T>,
): Promise<T> {
  const failures: unknown[] = [];
  for (const target of managers) {
    if (failures.length === MAX_FAILURES) break;
    const credentials = target.startsWith('unix:')
      ? localCredentials()
      : clusterCredentials(identity);
    const channel = openChannel(target, credentials, { 'grpc.use_local_subchannel_pool': 1 });
    try {
      return await ask(channel);
    } catch (error) {
      failures.push(error);
    } finally {
      channel.close();
    }
  }
  throw failures.at(-1) ?? new ShoalError('unavailable', 'no manager is known');
}
