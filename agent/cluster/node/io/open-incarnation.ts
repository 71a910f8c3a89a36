import { messageOf } from '../../../../shared/errors.ts';
import { DispatcherService } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import { systemClock } from '../../../../shared/io/system.ts';
import type { Log } from '../../../../shared/log.ts';
import type { IdentitySource } from '../../../../shared/pki/identity.ts';
import {
  type Channel,
  clusterCredentials,
  localCredentials,
  openChannel,
  unary,
} from '../../../../shared/rpc/io/client.ts';
import { bootId } from '../../../containers/runtime/io/boot-id.ts';
import { IncarnationKeeper } from '../incarnation.ts';
import type { NodeStore } from './node-store.ts';

export type IncarnationParts = Readonly<{
  nodeId: string;
  store: Pick<NodeStore, 'loadIncarnation' | 'saveIncarnation'>;
  runDir: string;
  identity: IdentitySource;
  targets(): readonly string[];
  /** Receives the error of each failed call. */
  onError?(error: unknown): void;
  log: Log;
}>;

const DEADLINES_MS = { checkIn: 3_000, report: 5_000 };
const CHANNEL = { 'grpc.use_local_subchannel_pool': 1, 'grpc.keepalive_time_ms': -1 };

/** The connections stay open until `close`, because the counter is sent every few seconds. */
export async function openIncarnation({
  nodeId,
  store,
  runDir,
  identity,
  targets,
  onError,
  log,
}: IncarnationParts) {
  const channels = new Map<string, Channel>();
  const call = async <T>(target: string, send: (channel: Channel) => Promise<T>): Promise<T> => {
    const credentials = () =>
      target.startsWith('unix:') ? localCredentials() : clusterCredentials(identity);
    const channel = channels.get(target) ?? openChannel(target, credentials(), CHANNEL);
    channels.set(target, channel);
    try {
      return await send(channel);
    } catch (error) {
      // A new channel does not back off, and has the current certificate.
      if (channels.get(target) === channel) channels.delete(target);
      channel.close();
      onError?.(error);
      throw error;
    }
  };
  const saved = await store.loadIncarnation().catch((error: unknown) => {
    log.warn('cannot read the incarnation, so a new one begins', { error: messageOf(error) });
    return undefined;
  });
  const keeper = new IncarnationKeeper({
    nodeId,
    bootId: bootId(runDir),
    saved,
    save: (next) => store.saveIncarnation(next),
    targets,
    checkIn: (target, request, signal) =>
      call(target, (channel) =>
        unary(channel, DispatcherService.checkIn, request, {
          signal,
          deadlineMs: DEADLINES_MS.checkIn,
        }),
      ),
    async report(request, signal) {
      let failure: unknown = new Error('no manager is known');
      const options = { signal, deadlineMs: DEADLINES_MS.report };
      for (const target of targets().toSorted(
        (a, b) => Number(channels.has(b)) - Number(channels.has(a)),
      )) {
        try {
          return await call(target, (channel) =>
            unary(channel, DispatcherService.reportCopiedDisk, request, options),
          );
        } catch (error) {
          failure = error;
        }
      }
      throw failure;
    },
    clock: systemClock,
    log,
  });
  const close = () => {
    for (const channel of channels.values()) channel.close();
    channels.clear();
  };
  return { keeper, close };
}
