import { messageOf, ShoalError } from '../../../../../shared/errors.ts';
import { DispatcherService } from '../../../../../shared/gen/shoal/v1/dispatcher.ts';
import type { ReplicationProposal } from '../../../../../shared/gen/shoal/v1/replication.ts';
import type { IdentitySource } from '../../../../../shared/pki/identity.ts';
import {
  clusterCredentials,
  localCredentials,
  openChannel,
  unary,
} from '../../../../../shared/rpc/io/client.ts';

type Channel = ReturnType<typeof openChannel>;

const DEADLINE_MS = 5_000;

/**
 * Returns calls that try each manager in turn, starting with the one that answered last. Repeating a proposal is safe,
 * because it names the epoch.
 */
export function managerCalls(identity: IdentitySource, targets: () => readonly string[]) {
  let preferred = '';
  async function call<T>(signal: AbortSignal, send: (channel: Channel) => Promise<T>): Promise<T> {
    const reasons = new Set<string>();
    const ordered = targets().toSorted((a, b) => Number(b === preferred) - Number(a === preferred));
    for (const target of ordered) {
      const credentials = target.startsWith('unix:')
        ? localCredentials()
        : clusterCredentials(identity);
      const channel = openChannel(target, credentials, { 'grpc.use_local_subchannel_pool': 1 });
      try {
        const response = await send(channel);
        preferred = target;
        return response;
      } catch (error) {
        signal.throwIfAborted();
        reasons.add(messageOf(error));
      } finally {
        channel.close();
      }
    }
    const why = [...reasons].sort().join('; ') || 'no manager address is known';
    throw new ShoalError('unavailable', `cannot reach the managers: ${why}`);
  }
  const { proposeReplication, listStandbyImages } = DispatcherService;
  return {
    propose: (proposal: ReplicationProposal, signal: AbortSignal) =>
      call(signal, (channel) =>
        unary(channel, proposeReplication, proposal, { signal, deadlineMs: DEADLINE_MS }),
      ),
    standbyImages: (signal: AbortSignal) =>
      call(signal, (channel) =>
        unary(channel, listStandbyImages, {}, { signal, deadlineMs: DEADLINE_MS }),
      ),
  };
}
