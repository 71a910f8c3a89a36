import type { Socket } from 'node:net';
import { createServer, type Server, type TLSSocket } from 'node:tls';
import { messageOf, ShoalError } from '../../../shared/errors.ts';
import type { Log } from '../../../shared/log.ts';
import type { IdentitySource, TlsIdentity } from '../../../shared/pki/identity.ts';
import { holderOf, peerRefusal } from '../../../shared/pki/roles.ts';
import { decodeMessage } from '../core/codec.ts';
import type { RaftId, SnapshotRequest } from '../core/types.ts';
import {
  decodeHello,
  encodeFrames,
  FRAME,
  type Frame,
  FrameReader,
  type Hello,
  MAX_FRAME_BYTES,
  type Refusal,
} from '../node/frames.ts';
import type { SnapshotSink, TransportEvents } from '../node/ports.ts';
import { ALPN } from './peer-link.ts';
import type { PeerVersions } from './peer-versions.ts';

/** Timeout for the TLS handshake and again for the hello, so that silent clients cannot use up all connections. */
const HELLO_TIMEOUT_MS = 5_000;
/** Idle timeout. Peers ping at least every 3 s, and snapshot chunks arrive back to back. */
const SILENCE_TIMEOUT_MS = 10_000;
const MAX_CONNECTIONS = 128;

export type ServerPorts = Readonly<{
  self: RaftId;
  identity: IdentitySource;
  log: Log;
  events: TransportEvents;
  /** Returns the node id of the known peer that has the Raft id `id`, or undefined if there is no such peer. */
  nodeIdOf: (id: string) => string | undefined;
  versions: PeerVersions;
  /** Called when a manager of this cluster announces its Raft address. */
  introduced: (id: RaftId, nodeId: string, address: string) => void;
  /** Called when a member replies to an append or heartbeat. */
  answered: (id: RaftId) => void;
}>;

/** Accepts connections from other members. Only managers of this cluster pass the handshake. */
export class PeerServer {
  readonly #identity: IdentitySource;
  readonly #log: Log;
  readonly #server: Server;
  readonly #sockets = new Set<TLSSocket>();
  /** All open TCP connections, including those in their TLS handshake. Closing the server waits for each of them. */
  readonly #connections = new Set<Socket>();
  #isClosing = false;
  #isOver: (socket: TLSSocket) => boolean = () => false;
  readonly #stopFollowing: () => void;
  #ports: ServerPorts | undefined;
  constructor(identity: IdentitySource, log: Log) {
    this.#identity = identity;
    this.#log = log;
    this.#server = createServer(
      {
        ...contextOf(identity.current()),
        requestCert: true,
        rejectUnauthorized: true,
        ALPNProtocols: [ALPN],
        handshakeTimeout: HELLO_TIMEOUT_MS,
      },
      (socket) => this.#accept(socket),
    );
    this.#server.maxConnections = MAX_CONNECTIONS;
    this.#server.on('connection', (connection: Socket) => {
      this.#connections.add(connection);
      connection.once('close', () => this.#connections.delete(connection));
    });
    this.#server.on('tlsClientError', (error, socket) => {
      log.debug('TLS handshake failed', {
        peer: socket.remoteAddress,
        error: error.message,
      });
      socket.destroy(); // Node.js leaves the socket open after a handshake timeout
    });
    this.#stopFollowing = identity.onChange((next) =>
      this.#server.setSecureContext(contextOf(next)),
    );
  }

  /** Starts accepting peers. Earlier connections are closed, and the peer retries. */
  start(ports: ServerPorts): void {
    this.#ports = ports;
  }

  listen(host: string, port: number): Promise<number> {
    return new Promise((resolve, reject) => {
      this.#server.once('error', (error) => {
        const why = `cannot listen for managers on ${host}:${port}: ${messageOf(error)}`;
        reject(new ShoalError('failed-precondition', why, { cause: error }));
      });
      this.#server.listen({ host, port }, () => {
        const address = this.#server.address();
        resolve(typeof address === 'object' && address !== null ? address.port : port);
      });
    });
  }

  /**
   * Closes current and future connections that match `isOver`. This covers handshakes that started before the call and
   * still use the old trust roots.
   */
  refuseWhere(isOver: (socket: TLSSocket) => boolean): void {
    this.#isOver = isOver;
    for (const socket of this.#sockets) if (isOver(socket)) socket.destroy();
  }

  close(): Promise<void> {
    this.#stopFollowing();
    this.#isClosing = true;
    for (const socket of this.#sockets) socket.destroy();
    for (const connection of this.#connections) connection.destroy();
    return new Promise((resolve) => {
      this.#server.close(() => resolve());
    });
  }

  #accept(socket: TLSSocket): void {
    this.#sockets.add(socket);
    socket.on('close', () => this.#sockets.delete(socket));
    socket.on('error', (error) => {
      this.#log.debug('Raft peer connection failed', { error: error.message });
    });
    socket.setNoDelay(true);
    const ports = this.#ports;
    if (ports === undefined || this.#isClosing || this.#isOver(socket)) socket.destroy();
    else new Incoming(socket, ports, this.#identity.current());
  }
}

/** Handles one incoming connection. */
class Incoming {
  readonly #socket: TLSSocket;
  readonly #ports: ServerPorts;
  readonly #identity: TlsIdentity;
  readonly #reader = new FrameReader();
  #hello: Hello | undefined;
  #nodeId = '';
  #reads = 0;
  #snapshot: { message: SnapshotRequest; sink: SnapshotSink } | undefined;
  constructor(socket: TLSSocket, ports: ServerPorts, identity: TlsIdentity) {
    this.#socket = socket;
    this.#ports = ports;
    this.#identity = identity;
    socket.setTimeout(HELLO_TIMEOUT_MS, () => this.#seemsSilent());
    socket.on('data', (chunk: Uint8Array) => this.#read(chunk));
    socket.on('close', () => this.#abort());
  }

  /**
   * Closes a silent connection unless data is waiting to be read. After the process was paused, Node.js runs timers
   * before it reads sockets.
   */
  #seemsSilent(): void {
    const reads = this.#reads;
    setImmediate(() => {
      if (this.#reads === reads) this.#socket.destroy();
    });
  }

  #read(chunk: Uint8Array): void {
    this.#reads++;
    try {
      this.#reader.push(chunk, (frame) => {
        if (!this.#socket.destroyed) this.#take(frame);
      });
    } catch (error) {
      this.#ports.log.warn('closing Raft peer connection after an error', {
        error: messageOf(error),
      });
      this.#socket.destroy();
    }
  }

  #take({ kind, payload }: Frame): void {
    const hello = this.#hello;
    if (hello === undefined) {
      this.#handleHello(kind, payload);
    } else if (this.#ports.events.wasRemoved(hello.from as RaftId)) {
      // The peer was removed from the cluster after it connected. It sends a frame at least every 3 s, so this reply
      // notifies it promptly.
      this.#answer(FRAME.removed);
      this.#socket.end();
    } else if (this.#ports.versions.refusalOf(this.#nodeId) !== undefined) {
      // The peer connects again, and then gets the reason.
      this.#socket.destroy();
    } else if (kind === FRAME.ping) {
      this.#answer(FRAME.pong);
    } else if (kind === FRAME.removed) {
      this.#ports.events.removed();
    } else if (kind === FRAME.message && hello.channel === 'messages') {
      const message = decodeMessage(payload);
      // The certificate authenticates only the peer of this connection, so reject any other sender.
      if (message.from !== hello.from || message.to !== this.#ports.self) {
        throw new ShoalError(
          'invalid-argument',
          'the sender or recipient of a Raft message does not match the connection',
        );
      }
      // The core would accept the snapshot although its body was never stored.
      if (message.type === 'snapshot') throw unexpected(kind);
      if (message.type === 'heartbeat-reply' || message.type === 'append-reply') {
        this.#ports.answered(message.from);
      }
      this.#ports.events.message(message);
    } else if (hello.channel === 'snapshot') this.#takeSnapshot(kind, payload, hello);
    else throw unexpected(kind);
  }

  #handleHello(kind: number, payload: Uint8Array): void {
    if (kind !== FRAME.hello) throw unexpected(kind);
    const hello = decodeHello(payload);
    const nodeId = holderOf(this.#socket.getPeerCertificate().subject)?.nodeId;
    this.#nodeId = nodeId ?? '';
    const mismatch = this.#refusalOf(hello);
    const refusal = mismatch ?? this.#ports.versions.greeted(this.#nodeId, hello.shoalVersion);
    if (refusal !== undefined) {
      if (mismatch !== undefined)
        this.#ports.log.warn('rejected Raft peer connection', { peer: hello.from, refusal });
      this.#answer(FRAME.refused, new TextEncoder().encode(refusal));
      this.#socket.end();
      return;
    }
    this.#hello = hello;
    this.#reader.allow(MAX_FRAME_BYTES);
    this.#socket.setTimeout(SILENCE_TIMEOUT_MS);
    this.#answer(FRAME.welcome);
    if (nodeId === undefined || hello.address === undefined) return;
    this.#ports.introduced(hello.from as RaftId, nodeId, hello.address);
  }

  #refusalOf(hello: Hello): Refusal | undefined {
    const { subject } = this.#socket.getPeerCertificate();
    const { clusterId } = this.#identity.holder;
    if (peerRefusal(subject, 'manager', clusterId) !== undefined) return 'wrong-node';
    if (hello.clusterId !== clusterId) return 'wrong-cluster';
    if (hello.to !== this.#ports.self) return 'wrong-member';
    const known = this.#ports.nodeIdOf(hello.from);
    if (known !== undefined && known !== '' && known !== holderOf(subject)?.nodeId) {
      return 'wrong-node';
    }
    return this.#ports.events.wasRemoved(hello.from as RaftId) ? 'removed' : undefined;
  }

  #takeSnapshot(kind: number, payload: Uint8Array, hello: Hello): void {
    switch (kind) {
      case FRAME.snapshotBegin: {
        const message = decodeMessage(payload);
        if (message.type !== 'snapshot' || message.from !== hello.from) throw unexpected(kind);
        this.#abort();
        this.#snapshot = { message, sink: this.#ports.events.receiveSnapshot(message) };
        break;
      }
      case FRAME.snapshotChunk:
        this.#snapshot?.sink.write(payload);
        break;
      case FRAME.snapshotEnd:
        void this.#finishSnapshot();
        break;
      default:
        throw unexpected(kind);
    }
  }

  async #finishSnapshot(): Promise<void> {
    const snapshot = this.#snapshot;
    this.#snapshot = undefined;
    if (snapshot === undefined) return;
    try {
      await snapshot.sink.commit();
      this.#ports.events.message(snapshot.message);
      this.#answer(FRAME.snapshotDone);
    } catch (error) {
      snapshot.sink.abort();
      this.#ports.log.error('failed to store received snapshot', { error: messageOf(error) });
      this.#socket.destroy();
    }
  }

  #abort(): void {
    this.#snapshot?.sink.abort();
    this.#snapshot = undefined;
  }

  #answer(kind: number, payload: Uint8Array = NO_BYTES): void {
    if (!this.#socket.destroyed) this.#socket.write(encodeFrames([{ kind, payload }]));
  }
}

const NO_BYTES = new Uint8Array(0);

function unexpected(kind: number): ShoalError {
  return new ShoalError('invalid-argument', `unexpected frame kind ${kind}`);
}

function contextOf(identity: TlsIdentity) {
  return {
    ca: identity.rootsPem,
    cert: identity.certificatePem,
    key: identity.keyPem,
    minVersion: 'TLSv1.3' as const,
  };
}
