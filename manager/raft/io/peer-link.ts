import { connect, type TLSSocket } from 'node:tls';
import { Backoff } from '../../../shared/async/backoff.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { RaftMember } from '../../../shared/gen/shoal/v1/peer.ts';
import { systemClock } from '../../../shared/io/system.ts';
import type { Log } from '../../../shared/log.ts';
import type { IdentitySource } from '../../../shared/pki/identity.ts';
import { peerRefusal } from '../../../shared/pki/roles.ts';
import { stallAwareClock } from '../../../shared/stall-aware-clock.ts';
import { SHOAL_VERSION } from '../../../shared/version.ts';
import type { RaftId } from '../core/types.ts';
import {
  encodeFrames,
  encodeHello,
  FRAME,
  type Frame,
  FrameReader,
  type Hello,
  joinFrames,
  MAX_HELLO_BYTES,
  parseAddress,
} from '../node/frames.ts';

export const ALPN = 'shoal-raft';
/** Timeout from the first packet until the peer's welcome frame. */
const CONNECT_TIMEOUT_MS = 2_000;
const RETRY = { firstMs: 50, lastMs: 1_000 };
/** Time to wait for a pong. A peer that loses power sends no FIN, and TCP alone would take minutes to notice. */
const PONG_TIMEOUT_MS = 3_000;
/** Ping interval of a busy connection. Pings are sent along with other messages to avoid extra wake-ups. */
const PING_MS = 1_000;
/** Maximum bytes buffered for a socket. Further messages are dropped, and Raft resends what it needs. */
const MAX_QUEUED_BYTES = 16 << 20;
/**
 * Limits of the send queue while the connection to the peer is being established. The oldest frames are dropped, which
 * keeps recent votes and heartbeats.
 */
const MAX_EARLY_FRAMES = 64;
const MAX_EARLY_BYTES = 1 << 20;

export type LinkPorts = Readonly<{
  self: RaftId;
  peer: RaftId;
  member: RaftMember;
  /** Returns this node's Raft address, or undefined if it is not available yet. */
  ownAddress: () => string | undefined;
  identity: IdentitySource;
  log: Log;
  unreachable: () => void;
  reachable: () => void;
  /** Called when the peer reports that this member has been removed from the cluster. */
  removed: () => void;
}>;

/** The outgoing connection to one member. It connects and reconnects automatically. */
export class PeerLink {
  readonly #ports: LinkPorts;
  #socket: TLSSocket | undefined;
  #ready = false;
  #closed = false;
  #queue: Uint8Array[] = [];
  #queuedBytes = 0;
  readonly #backoff = new Backoff(RETRY);
  #retryTimer: NodeJS.Timeout | undefined;
  #pingAtMs = Number.NEGATIVE_INFINITY;
  #isAnswered = true;
  #suspectSocket: TLSSocket | undefined;
  #lastRefusal = '';

  constructor(ports: LinkPorts) {
    this.#ports = ports;
    this.#connect();
  }

  get member(): RaftMember {
    return this.#ports.member;
  }

  /** Queues one complete frame for the next flush. */
  send(frame: Uint8Array): void {
    if (this.#closed || (this.#socket === undefined && !this.#ready)) {
      this.#drop();
      return;
    }
    const waiting = (this.#socket?.writableLength ?? 0) + this.#queuedBytes;
    if (this.#ready && waiting > MAX_QUEUED_BYTES) {
      this.#drop();
      return;
    }
    this.#queue.push(frame);
    this.#queuedBytes += frame.length;
    if (this.#ready) return;
    while (this.#queue.length > MAX_EARLY_FRAMES || this.#queuedBytes > MAX_EARLY_BYTES) {
      this.#queuedBytes -= this.#queue.shift()?.length ?? 0;
      this.#drop();
    }
  }

  flush(): void {
    if (this.#ready && this.#queue.length > 0) this.#write(performance.now());
  }

  /** Records that the peer replied to a message, which proves that the connection works and postpones the next ping. */
  delivered(): void {
    if (!this.#ready) return;
    this.#pingAtMs = performance.now();
    this.#isAnswered = true;
  }

  /**
   * Pings an idle connection, so that the peer does not close it and a failure is detected early. Called every few
   * seconds.
   */
  tick(): void {
    const nowMs = performance.now();
    if (this.#ready && (!this.#isAnswered || nowMs - this.#pingAtMs >= PING_MS)) this.#write(nowMs);
  }

  #write(nowMs: number): void {
    const pingedMs = nowMs - this.#pingAtMs;
    if (!this.#isAnswered && pingedMs > PONG_TIMEOUT_MS) this.#suspectConnection();
    if (this.#isAnswered && pingedMs >= PING_MS) {
      this.#queue.push(PING);
      this.#pingAtMs = nowMs;
      this.#isAnswered = false;
    }
    if (this.#queue.length > 0) this.#socket?.write(joinFrames(this.#queue));
    this.#queue = [];
    this.#queuedBytes = 0;
  }

  /**
   * Closes a connection that has not answered a ping, unless the pong is still unread in the socket buffer. After the
   * process was paused, Node.js runs timers before it reads sockets.
   */
  #suspectConnection(): void {
    const socket = this.#socket;
    if (this.#suspectSocket === socket) return;
    this.#suspectSocket = socket;
    setImmediate(() => {
      this.#suspectSocket = undefined;
      if (this.#isAnswered || this.#socket !== socket) return;
      this.#ports.log.warn('Raft peer is not responding, reconnecting', {
        peer: this.#ports.peer,
      });
      socket?.destroy();
    });
  }

  /** Closes the connection if it matches `isOver` or is still in its handshake. The link then reconnects. */
  endWhere(isOver: (socket: TLSSocket) => boolean): void {
    const socket = this.#socket;
    if (socket !== undefined && (!this.#ready || isOver(socket))) socket.destroy();
  }

  /** Skips the remaining backoff, because the peer has shown that it is up. */
  reconnectNow(): void {
    if (this.#closed || this.#socket !== undefined) return;
    clearTimeout(this.#retryTimer);
    this.#connect();
  }

  close(): void {
    this.#closed = true;
    clearTimeout(this.#retryTimer);
    this.#socket?.destroy();
  }

  #connect(): void {
    const { self, peer, member } = this.#ports;
    const address = this.#ports.ownAddress();
    const hello: Hello = {
      version: 1,
      clusterId: '',
      from: self,
      to: peer,
      channel: 'messages',
      ...(address === undefined ? {} : { address }),
    };
    let socket: Connection;
    try {
      socket = connectTo(this.#ports, hello);
    } catch (error) {
      // An invalid address or certificate must fail only this connection, not the node.
      this.#refused(error);
      this.#lost();
      return;
    }
    this.#socket = socket.socket;
    socket.welcomed.then(
      () => {
        this.#ready = true;
        this.#backoff.reset();
        this.#lastRefusal = '';
        this.#pingAtMs = performance.now();
        this.#isAnswered = true;
        this.#ports.log.debug('connected to Raft peer', { peer, address: member.raftAddress });
        this.flush();
        this.#ports.reachable();
      },
      (error: unknown) => this.#refused(error),
    );
    socket.onFrame = ({ kind }) => {
      if (kind === FRAME.pong) this.#isAnswered = true;
      else if (kind === FRAME.removed) this.#ports.removed();
    };
    socket.socket.on('close', () => this.#lost());
  }

  /** Logs a connection failure once per distinct reason, because a member that is down is retried every second. */
  #refused(error: unknown): void {
    if (error instanceof RefusedError && error.refusal === 'removed') this.#ports.removed();
    const why = messageOf(error);
    if (this.#closed || why === this.#lastRefusal) return;
    this.#lastRefusal = why;
    const { peer, member, log } = this.#ports;
    log.warn('cannot reach Raft peer', { peer, address: member.raftAddress, error: why });
  }

  #lost(): void {
    this.#socket = undefined;
    this.#ready = false;
    this.#queue = [];
    this.#queuedBytes = 0;
    this.#drop();
    if (this.#closed) return;
    // Add jitter so that disconnected members do not retry in lockstep.
    const delayMs = this.#backoff.next() * (0.5 + Math.random() / 2);
    this.#retryTimer = setTimeout(() => this.#connect(), delayMs);
  }

  #drop(): void {
    if (!this.#closed) this.#ports.unreachable();
  }
}

const PING = encodeFrames([{ kind: FRAME.ping, payload: new Uint8Array(0) }]);

class RefusedError extends Error {
  readonly refusal: string;
  constructor(refusal: string) {
    super(`the Raft peer rejected the connection: ${refusal}`);
    this.refusal = refusal;
  }
}

export type Connection = {
  readonly socket: TLSSocket;
  /** Resolves when the peer accepts the hello. Rejects with RefusedError or the underlying socket error. */
  readonly welcomed: Promise<void>;
  /** Receives the frames that follow the welcome. */
  onFrame: (frame: Frame) => void;
};

/** Connects to a member, verifies its certificate and sends `hello` with the cluster id and the version of Shoal filled in. */
export function connectTo(ports: Pick<LinkPorts, 'identity' | 'member'>, hello: Hello): Connection {
  const identity = ports.identity.current();
  const { clusterId } = identity.holder;
  const { host, port } = parseAddress(ports.member.raftAddress);
  const socket = connect({
    host,
    port,
    ca: identity.rootsPem,
    cert: identity.certificatePem,
    key: identity.keyPem,
    minVersion: 'TLSv1.3',
    ALPNProtocols: [ALPN],
    servername: 'swarm-manager',
    checkServerIdentity: (_name, { subject }) => {
      const why = peerRefusal(subject, 'manager', clusterId) ?? otherNode(subject.CN, ports.member);
      return why === undefined ? undefined : new Error(why);
    },
  });
  socket.setNoDelay(true);
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  promise.catch(() => undefined);
  const connection: Connection = { socket, welcomed: promise, onFrame: () => undefined };
  const reader = new FrameReader(MAX_HELLO_BYTES);
  let welcomed = false;
  const timer = stallAwareClock(systemClock).after(CONNECT_TIMEOUT_MS, () =>
    socket.destroy(new Error('connection timed out')),
  );
  socket.on('secureConnect', () => {
    socket.write(
      encodeFrames([
        {
          kind: FRAME.hello,
          payload: encodeHello({ ...hello, clusterId, shoalVersion: SHOAL_VERSION }),
        },
      ]),
    );
  });
  socket.on('data', (chunk: Uint8Array) => {
    try {
      reader.push(chunk, (frame) => {
        if (welcomed) connection.onFrame(frame);
        else if (frame.kind === FRAME.welcome) {
          welcomed = true;
          timer.cancel();
          resolve();
        } else if (frame.kind === FRAME.refused) {
          reject(new RefusedError(new TextDecoder().decode(frame.payload)));
          socket.destroy();
        }
      });
    } catch (error) {
      socket.destroy(error instanceof Error ? error : undefined);
    }
  });
  socket.on('error', (error) => reject(error));
  socket.on('close', () => {
    timer.cancel();
    reject(new Error('the connection was closed'));
  });
  return connection;
}

function otherNode(commonName: string | string[] | undefined, member: RaftMember) {
  // While joining, a member may be known only by its address and have no node id.
  if (member.nodeId === '' || commonName === member.nodeId) return undefined;
  return `found node ${String(commonName)} at the address of ${member.nodeId}`;
}
