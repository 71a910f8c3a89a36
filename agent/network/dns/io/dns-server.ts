import { createSocket } from 'node:dgram';
import { once, setMaxListeners } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { decode, type OptAnswer, type Packet } from 'dns-packet';
import { Limiter } from '../../../../shared/async/limiter.ts';
import type { Clock } from '../../../../shared/clock.ts';
import { messageOf } from '../../../../shared/errors.ts';
import type { Log } from '../../../../shared/log.ts';
import type { Random } from '../../../../shared/random.ts';
import type { DnsAnswer, NameSource } from '../directory.ts';
import type { ListenerPorts } from '../redirect.ts';
import { encodeResponse } from '../response.ts';
import type { Upstream } from '../upstreams.ts';
import { errorMessage, hasAnswers, isResponse, RCODE } from '../wire.ts';
import type { DnsForwarder, ForwardRequest } from './dns-forwarder.ts';
import { FrameReader, frame } from './dns-frames.ts';

// The limits below apply to each container's DNS server separately.
/** Docker's limit on concurrently forwarded queries, and the time that a further query waits before it is refused. */
const MAX_FORWARDED = 1024;
const QUEUE_TIMEOUT_MS = 4_000;
const MAX_QUEUED = 1024;
/** Maximum size of a query, which limits the memory that pending queries use. Real queries are far smaller. */
const MAX_QUERY_BYTES = 4096;
/** Docker's limits for the four sections of a query. They bound the time that decoding takes. */
const MAX_SECTION_COUNTS = [1, 1, 1, 2];
const MAX_TCP_CONNECTIONS = 1024;
const TCP_IDLE_MS = 10_000;

export type DnsServerDeps = Readonly<{
  /** The id of the container that this server answers. Name lookups in `names` use this id. */
  client: string;
  names: NameSource;
  forwarder: Pick<DnsForwarder, 'forward'>;
  upstreamsOf: (answer: Extract<DnsAnswer, { kind: 'forward' }>) => readonly Upstream[] | undefined;
  /** Receives the result of each query for an IPv4 address. */
  onLookup?: ((name: string, isFound: boolean) => void) | undefined;
  clock: Clock;
  random: Random;
  log: Log;
}>;

/** A bound socket, or an address to bind. */
type Listener = Readonly<{ fd: number } | { host: string; port: number }>;

/** The DNS server of one container, over UDP and TCP. */
export class DnsServer {
  readonly #deps: DnsServerDeps;
  readonly #udp = createSocket('udp4');
  readonly #tcp = createServer({ noDelay: true, allowHalfOpen: true });
  readonly #connections = new Set<Socket>();
  readonly #closing = new AbortController();
  readonly #forwarding = new Limiter(MAX_FORWARDED);
  #pendingCount = 0;

  constructor(deps: DnsServerDeps) {
    this.#deps = deps;
    setMaxListeners(MAX_FORWARDED + 1, this.#closing.signal);
    this.#tcp.maxConnections = MAX_TCP_CONNECTIONS;
    for (const listener of [this.#udp, this.#tcp]) {
      listener.on('error', (error) => this.#warn(error));
    }
    this.#tcp.on('connection', (socket) => void this.#serve(socket));
    this.#udp.on('message', async (query, { address, port }) => {
      const response = await this.#respond(query, 'udp');
      // Port 0 can only come from a forged packet, and `send` would throw.
      if (response === undefined || port === 0 || this.#closing.signal.aborted) return;
      // A send error only means that the client gets no response, as with any lost datagram.
      this.#udp.send(response, port, address, () => undefined);
    });
  }

  /** Starts serving, and returns the ports of the sockets. */
  async listen(udp: Listener, tcp: Listener): Promise<ListenerPorts> {
    const { signal } = this.#closing;
    const listening = [this.#udp, this.#tcp].map((each) => once(each, 'listening', { signal }));
    this.#udp.bind('fd' in udp ? udp : { address: udp.host, port: udp.port });
    this.#tcp.listen(tcp);
    await Promise.all(listening);
    return { udp: this.#udp.address().port, tcp: (this.#tcp.address() as AddressInfo).port };
  }

  /** Closes all sockets, including those of forwarded queries. */
  close(): void {
    this.#closing.abort();
    for (const socket of this.#connections) socket.destroy();
    this.#udp.close();
    this.#tcp.close();
  }

  /** Handles one query at a time, and reads the next only after the response has been written. */
  async #serve(socket: Socket): Promise<void> {
    const frames = new FrameReader();
    const closeWhenIdle = () => this.#deps.clock.after(TCP_IDLE_MS, () => socket.destroy());
    let idle = closeWhenIdle();
    this.#connections.add(socket);
    try {
      for await (const chunk of socket) {
        for (const query of frames.push(chunk)) {
          idle.cancel();
          const response = await this.#respond(query, 'tcp');
          idle = closeWhenIdle();
          if (response === undefined || socket.destroyed) return;
          await new Promise((written) => socket.write(frame(response), written));
          // Yield to the event loop. Otherwise, a client that pipelines queries would delay the rest of the daemon.
          await new Promise(setImmediate);
        }
      }
    } catch (error) {
      this.#deps.log.debug('a DNS connection failed', { error: messageOf(error) });
    } finally {
      idle.cancel();
      socket.destroy();
      this.#connections.delete(socket);
    }
  }

  async #respond(query: Uint8Array, transport: 'udp' | 'tcp'): Promise<Uint8Array | undefined> {
    const { client, names, upstreamsOf, onLookup, random } = this.#deps;
    // Ignore messages that are DNS responses. Replying to one could start an endless exchange between two servers.
    if (isResponse(query)) return undefined;
    try {
      const packet = decodeQuery(query);
      const question = packet?.questions?.[0];
      if (question === undefined) return errorMessage(query, RCODE.formatError);
      if (!names.hasClient(client)) return errorMessage(query, RCODE.refused);
      const answer = names.lookup(client, question);
      if (answer.kind === 'forward') {
        const { signal } = this.#closing;
        const upstreams = upstreamsOf(answer);
        const response = await this.#forward({ query, transport, upstreams, signal });
        if (question.type === 'A' && response) onLookup?.(question.name, hasAnswers(response));
        return response;
      }
      if (question.type === 'A') onLookup?.(question.name, answer.kind !== 'no-name');
      const opt = packet?.additionals?.find((each): each is OptAnswer => each.type === 'OPT');
      return encodeResponse(query, answer, { transport, ednsBytes: opt?.udpPayloadSize }, random);
    } catch (error) {
      this.#warn(error);
      return errorMessage(query, RCODE.serverFailure);
    }
  }

  async #forward(request: ForwardRequest): Promise<Uint8Array | undefined> {
    const { forwarder, clock } = this.#deps;
    const refusal = () => errorMessage(request.query, RCODE.refused);
    if (this.#pendingCount >= MAX_FORWARDED + MAX_QUEUED) return refusal();
    const late = this.#forwarding.isFull ? new AbortController() : undefined;
    const timer = late && clock.after(QUEUE_TIMEOUT_MS, () => late.abort());
    this.#pendingCount += 1;
    try {
      return await this.#forwarding.run(() => {
        timer?.cancel();
        return forwarder.forward(request);
      }, late?.signal);
    } catch (error) {
      if (late?.signal.aborted) return refusal();
      throw error;
    } finally {
      this.#pendingCount -= 1;
    }
  }

  #warn(error: unknown): void {
    const { client, log } = this.#deps;
    log.warn('the DNS server of a container failed', { client, error: messageOf(error) });
  }
}

/** Decodes a DNS query. Returns undefined if it is malformed, is too large or has too many records. */
function decodeQuery(bytes: Uint8Array): Packet | undefined {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  try {
    const isTooLarge =
      buffer.length > MAX_QUERY_BYTES ||
      MAX_SECTION_COUNTS.some((max, section) => buffer.readUInt16BE(4 + 2 * section) > max);
    return isTooLarge ? undefined : decode(buffer);
  } catch {
    return undefined;
  }
}
