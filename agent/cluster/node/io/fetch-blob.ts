import { buffer } from 'node:stream/consumers';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import { DispatcherService } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import type { IdentitySource } from '../../../../shared/pki/identity.ts';
import {
  clusterCredentials,
  localCredentials,
  openChannel,
  unary,
} from '../../../../shared/rpc/io/client.ts';
import { BLOB } from '../../../containers/shipped/io/blob-store.ts';
import type { ShippedMountsDeps } from '../../../containers/shipped/io/shipped-mounts.ts';
import type { Blobs } from '../../../containers/shipped/types.ts';
import { verified } from '../../../host/disk/io/digest-store.ts';
import { PeerClient } from '../../../image/peers/io/peer-client.ts';

const LOCATE_TIMEOUT_MS = 3_000;

/** Returns a function that reads the blob of shipped files from this node, or else from any manager node. */
export function blobFetcher(
  blobs: Pick<Blobs, 'has' | 'read'>,
  identity: IdentitySource,
  targets: () => readonly string[],
): ShippedMountsDeps['readBlob'] {
  const peers = new PeerClient(identity, () => 0);
  return async (digest, taskId, signal) => {
    if (!/^[0-9a-f]{64}$/.test(digest))
      throw new ShoalError('invalid-argument', 'the secret of shipped files names no valid blob');
    const reasons = new Set<string>();
    const attempt = <T>(work: Promise<T>) =>
      work.catch((error: unknown) => {
        signal.throwIfAborted();
        reasons.add(messageOf(error));
      });
    const own =
      blobs.has(digest) && (await attempt(buffer(verified(BLOB, digest, blobs.read(digest)))));
    if (own) return own;
    for (const target of targets()) {
      const addresses = await attempt(managerNodes(identity, target, taskId, signal));
      if (!addresses) continue;
      for (const address of addresses) {
        const data = await attempt(
          buffer(verified(BLOB, digest, peers.shipped(address, digest, signal))),
        );
        if (data) return data;
      }
      break;
    }
    throw new ShoalError(
      'unavailable',
      `no manager provides the files: if this persists, deploy the stack again${reasons.size > 0 ? ` (${[...reasons].join('; ')})` : ''}`,
    );
  };
}

/** Returns the addresses on which the other manager nodes serve images and blobs. */
async function managerNodes(
  identity: IdentitySource,
  target: string,
  taskId: string,
  signal: AbortSignal,
): Promise<readonly string[]> {
  const credentials = target.startsWith('unix:')
    ? localCredentials()
    : clusterCredentials(identity);
  const channel = openChannel(target, credentials, { 'grpc.use_local_subchannel_pool': 1 });
  try {
    const options = { signal, deadlineMs: LOCATE_TIMEOUT_MS };
    return (await unary(channel, DispatcherService.locateImage, { taskId }, options)).managers;
  } finally {
    channel.close();
  }
}
