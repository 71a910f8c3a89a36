import { isShoalError, ShoalError } from '../../../../shared/errors.ts';
import { DispatcherService } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import type { IdentitySource } from '../../../../shared/pki/identity.ts';
import {
  clusterCredentials,
  localCredentials,
  openChannel,
  unary,
} from '../../../../shared/rpc/io/client.ts';

/** A call delays the request of a client, so an unreachable manager is given up quickly. */
const OPTIONS = { deadlineMs: 2_000 };
const MAX_MANAGERS = 2;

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

/** Returns the services whose specs use this node's copy of a local volume. */
export function servicesOfVolume(
  managers: readonly string[],
  identity: IdentitySource,
  volume: string,
): Promise<readonly string[]> {
  return askInTurn(managers, identity, async (channel) => {
    return (await unary(channel, DispatcherService.listVolumeUsers, { volume }, OPTIONS)).services;
  });
}

/** Returns the response of the first manager that has one. A manager that predates the call has an empty response. */
async function askInTurn(
  managers: readonly string[],
  identity: IdentitySource,
  ask: (channel: Channel) => Promise<readonly string[]>,
): Promise<readonly string[]> {
  let failure: unknown = new ShoalError('unavailable', 'no manager is known');
  for (const target of managers.slice(0, MAX_MANAGERS)) {
    const credentials = target.startsWith('unix:')
      ? localCredentials()
      : clusterCredentials(identity);
    const channel = openChannel(target, credentials, { 'grpc.use_local_subchannel_pool': 1 });
    try {
      return await ask(channel);
    } catch (error) {
      if (isShoalError(error, 'unimplemented')) return [];
      failure = error;
    } finally {
      channel.close();
    }
  }
  throw failure;
}
