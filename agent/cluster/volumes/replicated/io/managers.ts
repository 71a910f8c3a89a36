import { messageOf, ShoalError } from '../../../../../shared/errors.ts';
import { DispatcherService } from '../../../../../shared/gen/shoal/v1/dispatcher.ts';
import type { ReplicationProposal } from '../../../../../shared/gen/shoal/v1/replication.ts';
import type { IdentitySource } from '../../../../../shared/pki/identity.ts';
import { withoutElapsedTime } from '../../../../../shared/reasons/outside.ts';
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
  // The channel to that manager stays open, because a failover makes several calls in a row.
  const channels = new Map<string, Channel>();
  /** The number of calls in progress on each channel. A failed call must not cancel the others by closing it. */
  const users = new Map<Channel, number>();
  function channelTo(target: string): Channel {
    const channel =
      channels.get(target) ??
      openChannel(
        target,
        target.startsWith('unix:') ? localCredentials() : clusterCredentials(identity),
        { 'grpc.use_local_subchannel_pool': 1 },
      );
    channels.set(target, channel);
    return channel;
  }
  function close(): void {
    for (const channel of new Set([...channels.values(), ...users.keys()])) channel.close();
    channels.clear();
  }
  function release(target: string, channel: Channel): void {
    const left = (users.get(channel) ?? 1) - 1;
    if (left > 0) users.set(channel, left);
    else users.delete(channel);
    if (left === 0 && channels.get(target) !== channel) channel.close();
  }
  async function call<T>(signal: AbortSignal, send: (channel: Channel) => Promise<T>): Promise<T> {
    const reasons = new Set<string>();
    const ordered = targets().toSorted((a, b) => Number(channels.has(b)) - Number(channels.has(a)));
    for (const target of ordered) {
      signal.throwIfAborted();
      const channel = channelTo(target);
      users.set(channel, (users.get(channel) ?? 0) + 1);
      try {
        return await send(channel);
      } catch (error) {
        if (channels.get(target) === channel) channels.delete(target);
        // Remove gRPC's timings, so that repeated failures have the same message.
        reasons.add(withoutElapsedTime(messageOf(error)));
      } finally {
        release(target, channel);
      }
    }
    const why = [...reasons].sort().join('; ') || 'no manager address is known';
    throw new ShoalError('unavailable', `cannot reach the managers: ${why}`);
  }
  const { proposeReplication, listStandbyImages } = DispatcherService;
  return {
    close,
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
