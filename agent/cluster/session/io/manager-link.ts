import { connect } from 'node:net';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import { DispatcherService } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import type { IdentitySource } from '../../../../shared/pki/identity.ts';
import {
  bidiStream,
  type Channel,
  clientStream,
  clusterCredentials,
  localCredentials,
  openChannel,
  type RpcOptions,
  unary,
} from '../../../../shared/rpc/io/client.ts';
import { LinkClient } from '../../../../shared/rpc/io/link-client.ts';
import { linkPathOf } from '../../../../shared/rpc/io/link-socket.ts';
import type { ManagerLink, SessionStream } from '../link.ts';

/**
 * Gives a channel its own connection. With gRPC's shared pool, a dead connection to a powered-off host would be reused.
 */
const OWN_CONNECTION = { 'grpc.use_local_subchannel_pool': 1 };
/** A session needs no keepalive pings, because it has heartbeats. A ping would only close it when its manager is slow. */
const SESSION_CONNECTION = { ...OWN_CONNECTION, 'grpc.keepalive_time_ms': -1 };

/** Interval between keepalive pings. It can be long because a session has its own heartbeats. */
const LINK_PING_MS = 30_000;
/** The deadline allows for a leader election. */
const CALL: RpcOptions = { deadlineMs: 10_000, mutates: true };
const LOCAL = 'unix://';

/**
 * Returns a `ManagerLink` that uses gRPC with mutual TLS for remote managers. For the local manager it uses Shoal's
 * lightweight RPC protocol (`shared/rpc/link-frames.ts`).
 */
export function managerLink(identity: IdentitySource): ManagerLink {
  const credentials = clusterCredentials(identity);
  const channels = new Map<string, Channel>();
  const opened = new Set<Channel>();
  // A connection keeps the certificate that it was opened with, and managers check that certificate on every call.
  // After a renewal, new calls therefore use new connections. Calls in progress finish on the old ones.
  let { certificatePem } = identity.current();
  const stopFollowing = identity.onChange((next) => {
    if (next.certificatePem !== certificatePem) channels.clear();
    certificatePem = next.certificatePem;
  });
  const credentialsFor = (target: string) =>
    target.startsWith('unix:') ? localCredentials() : credentials;
  const channelTo = (target: string): Channel => {
    const known = channels.get(target);
    if (known !== undefined) return known;
    const channel = openChannel(target, credentialsFor(target), SESSION_CONNECTION);
    channels.set(target, channel);
    opened.add(channel);
    return channel;
  };
  /** Makes a call on its own connection, because a session's connection is closed when the manager responds slowly. */
  const invoke = async <Req, Res>(
    target: string,
    method: Parameters<typeof unary<Req, Res>>[1],
    request: Req,
  ): Promise<Res> => {
    const channel = openChannel(target, credentialsFor(target), OWN_CONNECTION);
    try {
      return await unary(channel, method, request, CALL);
    } finally {
      channel.close();
    }
  };
  const openLocal = (target: string): SessionStream => {
    const path = linkPathOf(target.slice(LOCAL.length));
    const link = new LinkClient(() => connect(path), { pingMs: LINK_PING_MS });
    const { send, responses } = link.bidi(DispatcherService.session);
    return { send, messages: responses, cancel: () => link.close() };
  };
  return {
    open(target) {
      if (target.startsWith(LOCAL)) return openLocal(target);
      const channel = channelTo(target);
      const call = bidiStream(channel, DispatcherService.session);
      return {
        send: (message) => call.send(message),
        messages: call.responses,
        cancel: () => {
          call.cancel();
          // Close the channel so that the next session dials immediately. A broken channel would back off for seconds.
          channel.close();
          opened.delete(channel);
          if (channels.get(target) === channel) channels.delete(target);
        },
      };
    },
    async publish(target, publications, signal) {
      // Use a separate connection. A session's connection is closed when the manager responds slowly, and heartbeats
      // must not queue behind log lines.
      const channel = openChannel(target, credentialsFor(target), OWN_CONNECTION);
      try {
        await clientStream(channel, DispatcherService.publishLogs, publications, { signal });
      } catch (error) {
        if (!signal.aborted)
          throw error instanceof ShoalError
            ? error
            : new ShoalError('unavailable', messageOf(error));
      } finally {
        channel.close();
      }
    },
    attachNetwork: (target, request) => invoke(target, DispatcherService.attachNetwork, request),
    async detachNetwork(target, request) {
      await invoke(target, DispatcherService.detachNetwork, request);
    },
    close() {
      stopFollowing();
      for (const channel of opened) channel.close();
      opened.clear();
      channels.clear();
    },
  };
}
