import { messageOf, ShoalError } from '../../../../../shared/errors.ts';
import { DispatcherService } from '../../../../../shared/gen/shoal/v1/dispatcher.ts';
import type { IdentitySource } from '../../../../../shared/pki/identity.ts';
import {
  clusterCredentials,
  localCredentials,
  openChannel,
  unary,
} from '../../../../../shared/rpc/io/client.ts';
import type { Propose } from '../ports.ts';

const DEADLINE_MS = 5_000;

/**
 * Returns a function that sends a proposal to each manager in turn, starting with the one that answered last. Repeating
 * a proposal is safe, because it names the epoch.
 */
export function proposer(identity: IdentitySource, targets: () => readonly string[]): Propose {
  let preferred = '';
  return async (proposal, signal) => {
    const reasons = new Set<string>();
    const ordered = targets().toSorted((a, b) => Number(b === preferred) - Number(a === preferred));
    for (const target of ordered) {
      const credentials = target.startsWith('unix:')
        ? localCredentials()
        : clusterCredentials(identity);
      const channel = openChannel(target, credentials, { 'grpc.use_local_subchannel_pool': 1 });
      try {
        const options = { signal, deadlineMs: DEADLINE_MS };
        const verdict = await unary(
          channel,
          DispatcherService.proposeReplication,
          proposal,
          options,
        );
        preferred = target;
        return verdict;
      } catch (error) {
        signal.throwIfAborted();
        reasons.add(messageOf(error));
      } finally {
        channel.close();
      }
    }
    const why = [...reasons].sort().join('; ') || 'no manager address is known';
    throw new ShoalError('unavailable', `cannot reach the managers: ${why}`);
  };
}
