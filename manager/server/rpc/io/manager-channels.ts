import type { AuditLines, AuditQuery } from '../../../../shared/gen/shoal/v1/access.ts';
import type { LogMessage, LogSubscription } from '../../../../shared/gen/shoal/v1/logs.ts';
import { PeerService } from '../../../../shared/gen/shoal/v1/peer.ts';
import type { IdentitySource } from '../../../../shared/pki/identity.ts';
import {
  type Channel,
  clusterCredentials,
  openChannel,
  serverStream,
} from '../../../../shared/rpc/io/client.ts';
import { clusterLink } from '../../../../shared/rpc/io/cluster-listener.ts';
import type { LinkClient } from '../../../../shared/rpc/io/link-client.ts';
import type { PeerLogs } from '../../../api/logs/broker.ts';
import type { ReportCalls } from '../leader-link.ts';

type Credentials = ReturnType<typeof clusterCredentials>;

/** The deadline for status reports. A report that takes longer is stale anyway, or its leader is gone. */
const STATUS_DEADLINE_MS = 5_000;
const DIGEST_DEADLINE_MS = 1_000;
/** The deadline for audit queries, which read files of several megabytes. */
const AUDIT_DEADLINE_MS = 5_000;
/**
 * Time for which old connections stay open after a certificate renewal. It exceeds the duration of any forwarded call.
 */
const RETIRE_AFTER_MS = 60_000;
/** Extra time for a response, in addition to the wait time in the request. */
const RESPONSE_TIMEOUT_MS = 500;

/**
 * Lazily opened connections to the other managers. Unary calls use the lightweight link protocol
 * (shared/rpc/link-frames.ts), which in an idle cluster costs a tenth of the CPU of gRPC. Streams use a gRPC channel.
 */
export class ManagerChannels implements ReportCalls, PeerLogs {
  readonly #identity: IdentitySource;
  readonly #credentials: Credentials;
  readonly #channels = new Map<string, Channel>();
  readonly #links = new Map<string, LinkClient>();
  readonly #retiring = new Map<NodeJS.Timeout, readonly (Channel | LinkClient)[]>();
  readonly #stopFollowing: () => void;

  constructor(identity: IdentitySource) {
    this.#identity = identity;
    this.#credentials = clusterCredentials(identity);
    let { certificatePem } = identity.current();
    this.#stopFollowing = identity.onChange((next) => {
      if (next.certificatePem !== certificatePem) this.#retire();
      certificatePem = next.certificatePem;
    });
  }

  /**
   * Replaces all connections after a certificate renewal. A connection keeps the certificate from its handshake, and
   * the peer checks that certificate on every call.
   */
  #retire(): void {
    const old = [...this.#channels.values(), ...this.#links.values()];
    this.#channels.clear();
    this.#links.clear();
    const timer = setTimeout(() => {
      this.#retiring.delete(timer);
      for (const connection of old) connection.close();
    }, RETIRE_AFTER_MS);
    this.#retiring.set(timer, old);
  }

  linkTo(address: string): LinkClient {
    const known = this.#links.get(address);
    if (known !== undefined) return known;
    const link = clusterLink(address, this.#identity);
    this.#links.set(address, link);
    return link;
  }

  #channelTo(address: string): Channel {
    const known = this.#channels.get(address);
    if (known !== undefined) return known;
    const channel = openChannel(address, this.#credentials, {
      // Detect a manager that lost power within seconds. The timeout is long enough that a busy manager keeps its
      // streams. Reports have their own deadlines, and are redirected when the leader changes.
      'grpc.keepalive_time_ms': 2_000,
      'grpc.keepalive_timeout_ms': 5_000,
      // Otherwise, a channel opened after a renewal would reuse the previous channel's connection.
      'grpc.use_local_subchannel_pool': 1,
    });
    this.#channels.set(address, channel);
    return channel;
  }

  /** Closes the connections to all addresses that are not in `addresses`. */
  keepOnly(addresses: ReadonlySet<string>): void {
    for (const connections of [this.#channels, this.#links]) {
      for (const [address, connection] of connections) {
        if (addresses.has(address)) continue;
        connection.close();
        connections.delete(address);
      }
    }
  }

  async reportTaskStatuses(
    ...[address, batch, signal]: Parameters<ReportCalls['reportTaskStatuses']>
  ): Promise<void> {
    const options = { signal, deadlineMs: STATUS_DEADLINE_MS, mutates: true };
    await this.linkTo(address).unary(PeerService.reportTaskStatuses, batch, options);
  }

  reportLiveness(...[address, digest, signal]: Parameters<ReportCalls['reportLiveness']>) {
    const options = { signal, deadlineMs: DIGEST_DEADLINE_MS };
    return this.linkTo(address).unary(PeerService.reportLiveness, digest, options);
  }

  async reportSamples(
    ...[address, batch, signal]: Parameters<ReportCalls['reportSamples']>
  ): Promise<void> {
    const options = { signal, deadlineMs: DIGEST_DEADLINE_MS };
    await this.linkTo(address).unary(PeerService.reportSamples, batch, options);
  }

  awaitApplied(...[address, request, signal]: Parameters<ReportCalls['awaitApplied']>) {
    const options = { signal, deadlineMs: request.withinMs + RESPONSE_TIMEOUT_MS };
    return this.linkTo(address).unary(PeerService.awaitApplied, request, options);
  }

  readAudit(address: string, query: AuditQuery, signal: AbortSignal): Promise<AuditLines> {
    const options = { signal, deadlineMs: AUDIT_DEADLINE_MS };
    return this.linkTo(address).unary(PeerService.readAudit, query, options);
  }

  logs(
    address: string,
    subscription: LogSubscription,
    signal: AbortSignal,
  ): AsyncIterable<LogMessage> {
    return serverStream(this.#channelTo(address), PeerService.logs, subscription, { signal });
  }

  close(): void {
    this.#stopFollowing();
    this.keepOnly(new Set());
    for (const [timer, connections] of this.#retiring) {
      clearTimeout(timer);
      for (const connection of connections) connection.close();
    }
    this.#retiring.clear();
  }
}
