import { randomInt } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { connect, Socket } from 'node:net';
import type { Clock } from '../../../../shared/clock.ts';
import { readTextOrEmpty } from '../../../host/process/io/processes.ts';
import { openSockets } from '../../kernel/io/namespace-sockets.ts';
import { MessageCache } from '../cache.ts';
import { hostUpstreams, type Upstream } from '../upstreams.ts';
import { errorMessage, RCODE, readMessage, reissue } from '../wire.ts';
import { FrameReader, frame } from './dns-frames.ts';

/** Docker's timeout for each server. Over TCP it applies once to connecting and once to the response. */
const TIMEOUT_MS = 4_000;
/** Interval at which the host's resolv.conf is read again. */
const RELOAD_MS = 10_000;

export type ForwarderOptions = Readonly<{
  clock: Clock;
  /** Upstream DNS servers to use instead of those in the host's /etc/resolv.conf. */
  servers?: readonly string[] | undefined;
  /** The port of the upstream servers. Defaults to 53, and only tests change it. */
  port?: number | undefined;
}>;

export type ForwardRequest = Readonly<{
  query: Uint8Array;
  transport: 'udp' | 'tcp';
  /** The container's own servers. If undefined, the host's servers are used. */
  upstreams: readonly Upstream[] | undefined;
  /** Aborting closes the request's socket. */
  signal: AbortSignal;
}>;

/** Receives a DNS message from an upstream server, or undefined if the query has failed. */
type OnResponse = (response: Uint8Array | undefined) => void;

/** Forwards the queries of containers to upstream DNS servers, trying one server after another. */
export class DnsForwarder {
  readonly #options: ForwarderOptions;
  readonly #cache: MessageCache;
  #host: { upstreams: readonly Upstream[]; untilMs: number } | undefined;

  constructor(options: ForwarderOptions) {
    this.#options = options;
    this.#cache = new MessageCache(options.clock);
  }

  /** Returns the first usable response, or SERVFAIL. Returns undefined if the query has no DNS header. */
  async forward(request: ForwardRequest): Promise<Uint8Array | undefined> {
    const { query, transport, signal } = request;
    const facts = readMessage(query);
    if (facts === undefined) return errorMessage(query, RCODE.formatError);
    const id = ((query[0] ?? 0) << 8) | (query[1] ?? 0);
    const upstreams = request.upstreams ?? this.#hostUpstreams();
    // The same address can be a different server in each container, so only responses from the host's servers are cached.
    const key =
      request.upstreams === undefined
        ? `${upstreams.map(({ address }) => address).join()} ${transport} ${Buffer.from(query.subarray(2)).toString('latin1')}`
        : undefined;
    const cached = key === undefined ? undefined : this.#cache.get(key);
    if (cached !== undefined) return reissue(cached.bytes, cached.facts, id, cached.ageSeconds);
    for (const upstream of upstreams) {
      if (signal.aborted) break;
      // An error means that no socket could be created, for example because the container has no route to the server.
      const bytes = await this.#exchange(upstream, request).catch(() => undefined);
      const response = bytes === undefined ? undefined : readMessage(bytes);
      if (bytes === undefined || response?.question !== facts.question) continue;
      if (response.code === RCODE.serverFailure || response.code === RCODE.refused) continue;
      if (key !== undefined) this.#cache.put(key, { bytes, facts: response });
      return reissue(bytes, response, id, 0);
    }
    return errorMessage(query, RCODE.serverFailure);
  }

  #hostUpstreams(): readonly Upstream[] {
    const { clock, servers } = this.#options;
    if (servers !== undefined) return servers.map((address) => ({ address }));
    const nowMs = clock.monotonicMs();
    if (this.#host === undefined || nowMs >= this.#host.untilMs) {
      const upstreams = hostUpstreams(readTextOrEmpty('/etc/resolv.conf'));
      this.#host = { upstreams, untilMs: nowMs + RELOAD_MS };
    }
    return this.#host.upstreams;
  }

  async #exchange(
    upstream: Upstream,
    { query, transport, signal }: ForwardRequest,
  ): Promise<Uint8Array | undefined> {
    const { clock, port = 53 } = this.#options;
    // A random id and a new source port for each query make responses hard to forge.
    const sent = Buffer.from(query);
    sent.writeUInt16BE(randomInt(0x10000));
    const { promise, resolve } = Promise.withResolvers<Uint8Array | undefined>();
    const fail = () => resolve(undefined);
    const onResponse: OnResponse = (bytes) => {
      if (bytes === undefined || (bytes[0] === sent[0] && bytes[1] === sent[1])) resolve(bytes);
    };
    const close =
      transport === 'udp'
        ? sendUdp(upstream, port, sent, onResponse)
        : sendTcp(upstream, port, sent, onResponse, () => {
            timer.cancel();
            timer = clock.after(TIMEOUT_MS, fail);
          });
    let timer = clock.after(TIMEOUT_MS, fail);
    signal.addEventListener('abort', fail);
    try {
      return await promise;
    } finally {
      signal.removeEventListener('abort', fail);
      timer.cancel();
      close();
    }
  }
}

/** Sends a query to an upstream DNS server. Returns a function that closes the socket. */
function sendUdp(
  { address, netnsPath }: Upstream,
  port: number,
  query: Uint8Array,
  onResponse: OnResponse,
): () => void {
  const [fd] = netnsPath ? openSockets(netnsPath, ['udp-client'], { address, port }) : [];
  const socket = createSocket(address.includes(':') ? 'udp6' : 'udp4');
  socket.on('error', () => onResponse(undefined));
  socket.on('message', onResponse);
  if (fd !== undefined) socket.bind({ fd });
  let isClosed = false;
  socket.connect(port, address, (error?: Error) => {
    if (error || isClosed) onResponse(undefined);
    else socket.send(query, (failure) => failure && onResponse(undefined));
  });
  return () => {
    isClosed = true;
    socket.close();
  };
}

/** Sends a query to an upstream DNS server. Returns a function that closes the socket. */
function sendTcp(
  { address, netnsPath }: Upstream,
  port: number,
  query: Uint8Array,
  onResponse: OnResponse,
  onSent: () => void,
): () => void {
  const [fd] = netnsPath ? openSockets(netnsPath, ['tcp-client'], { address, port }) : [];
  const socket =
    fd === undefined ? connect(port, address) : new Socket({ fd, readable: true, writable: true });
  const frames = new FrameReader();
  socket.on('error', () => onResponse(undefined));
  socket.on('close', () => onResponse(undefined));
  socket.on('data', (chunk: Buffer) => {
    for (const response of frames.push(chunk)) onResponse(response);
  });
  socket.write(frame(query), () => socket.destroyed || onSent());
  return () => socket.destroy();
}
