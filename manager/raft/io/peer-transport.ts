import { once } from 'node:events';
import type { TLSSocket } from 'node:tls';
import { messageOf } from '../../../shared/errors.ts';
import type { RaftMember } from '../../../shared/gen/shoal/v1/peer.ts';
import type { Log } from '../../../shared/log.ts';
import { joinHostPort } from '../../../shared/model/network/host-port.ts';
import type { IdentitySource } from '../../../shared/pki/identity.ts';
import type { MovedPeers } from '../../../shared/process/manager-start.ts';
import { DroppedRoots } from '../../../shared/rpc/io/dropped-roots.ts';
import { encodeMessage } from '../core/codec.ts';
import type { SnapshotBody } from '../core/durable-log.ts';
import type { Message, RaftId, SnapshotRequest } from '../core/types.ts';
import {
  encodeFrames,
  encodeMessageFrame,
  FRAME,
  type Frame,
  parseAddress,
} from '../node/frames.ts';
import type { PeerTransport, TransportEvents } from '../node/ports.ts';
import { connectTo, PeerLink } from './peer-link.ts';
import { PeerServer } from './peer-server.ts';
import { PeerVersions } from './peer-versions.ts';

/** Keepalive interval. It is well below the peer's idle timeout. */
const TICK_MS = 3_000;
/** How long the connection to a removed member stays open, to deliver the notification and pending messages. */
const REMOVAL_LINGER_MS = 5_000;
/** Timeout for the peer to accept one chunk, and to sync the complete snapshot. */
const SNAPSHOT_TIMEOUT_MS = 30_000;

export type PeerTransportOptions = Readonly<{
  /** The host:port to listen on. Port 0 picks a free port. */
  listen: string;
  /** The host:port at which peers can reach this member. Defaults to its address in the Raft membership. */
  advertise?: string | undefined;
  movedPeers?: MovedPeers | undefined;
  identity: IdentitySource;
  log: Log;
}>;

/** Maximum number of unknown managers to connect to. No realistic cluster has more, and each needs a connection. */
const MAX_INTRODUCED = 16;

/**
 * Connects members over mutual TLS 1.3. Each side opens its own connection for messages, and a separate one for each
 * snapshot so that heartbeats are not delayed.
 *
 * A renewed certificate applies to new connections. When a root CA is dropped, connections that use its certificates
 * are closed. Otherwise a member that can receive but not reply would keep reporting a leader.
 */
export class TlsPeerTransport implements PeerTransport {
  readonly #options: PeerTransportOptions;
  readonly #server: PeerServer;
  readonly #versions: PeerVersions;
  readonly #droppedRoots: DroppedRoots;
  readonly #links = new Map<RaftId, PeerLink>();
  readonly #lingerTimers = new Map<RaftId, NodeJS.Timeout>();
  readonly #dirty = new Set<PeerLink>();
  readonly #stop = new AbortController();
  readonly #sending = new Set<Promise<void>>();
  #peers: ReadonlyMap<RaftId, RaftMember> = new Map();
  /**
   * Managers that connected but are not yet in this node's membership, oldest first. Such a manager may have joined and
   * become leader while this node was down. This node must be able to reply to it in order to catch up.
   */
  readonly #introduced = new Map<RaftId, RaftMember>();
  /**
   * Addresses that members announced and that differ from the Raft membership. They are used before they are committed,
   * because committing a new address may require the vote of the member that moved.
   */
  readonly #moved = new Map<RaftId, string>();
  /** The addresses from the operator that have not been applied yet. */
  readonly #hints: Map<string, string>;
  #self: RaftId | undefined;
  #events: TransportEvents | undefined;
  #ticking: NodeJS.Timeout | undefined;

  constructor(options: PeerTransportOptions) {
    this.#options = options;
    this.#hints = new Map(Object.entries(options.movedPeers ?? {}));
    this.#server = new PeerServer(options.identity, options.log);
    this.#versions = new PeerVersions(options.log);
    this.#droppedRoots = new DroppedRoots(options.identity, () => this.#partFromDropped());
  }

  /** Starts listening and returns the port. Throws ShoalError `failed-precondition` if the address is in use. */
  listen(): Promise<number> {
    const { host, port } = parseAddress(this.#options.listen);
    return this.#server.listen(host, port);
  }

  start(self: RaftId, events: TransportEvents): void {
    this.#self = self;
    this.#events = events;
    const { identity, log } = this.#options;
    this.#server.start({
      self,
      identity,
      log,
      events,
      versions: this.#versions,
      nodeIdOf: (id) => this.#peers.get(id as RaftId)?.nodeId,
      introduced: (id, nodeId, address) => {
        this.#introduce(id, nodeId, address);
        this.#links.get(id)?.reconnectNow();
      },
      answered: (id) => this.#links.get(id)?.delivered(),
    });
    this.#ticking = setInterval(() => {
      for (const link of this.#links.values()) link.tick();
    }, TICK_MS);
    this.#connectAll();
  }

  send(message: Message): void {
    const link = this.#links.get(message.to);
    if (link === undefined || this.#versions.refusalOf(link.member.nodeId) !== undefined) {
      this.#defer(() => this.#events?.unreachable(message.to));
      return;
    }
    link.send(encodeMessageFrame(message));
    this.#dirty.add(link);
  }

  flush(): void {
    for (const link of this.#dirty) link.flush();
    this.#dirty.clear();
  }

  sendSnapshot(message: SnapshotRequest, body: SnapshotBody): void {
    const { log } = this.#options;
    const index = message.snapshot.index;
    const sending = this.#stream(message, body).then(
      () => {
        log.info('sent a snapshot', { to: message.to, index });
        this.#events?.snapshotSent(message.to, true);
      },
      (error: unknown) => {
        log.warn('failed to send snapshot', { to: message.to, index, error: messageOf(error) });
        this.#events?.snapshotSent(message.to, false);
      },
    );
    this.#sending.add(sending);
    void sending.finally(() => this.#sending.delete(sending));
  }

  setPeers(peers: ReadonlyMap<RaftId, RaftMember>): void {
    this.#peers = peers;
    for (const [id, { nodeId, raftAddress }] of peers) {
      const host = this.#hints.get(nodeId);
      if (host === undefined || raftAddress === '') continue;
      this.#moved.set(id, joinHostPort(host, parseAddress(raftAddress).port));
      this.#hints.delete(nodeId);
    }
    for (const id of peers.keys()) this.#introduced.delete(id);
    for (const [id, address] of this.#moved) {
      const member = peers.get(id);
      if (member === undefined || member.raftAddress === address) this.#moved.delete(id);
    }
    this.#connectAll();
  }

  #introduce(raftId: RaftId, nodeId: string, raftAddress: string): void {
    const member = this.#peers.get(raftId);
    if (member !== undefined) {
      if (member.raftAddress === raftAddress) this.#moved.delete(raftId);
      else if (member.nodeId === nodeId) this.#moved.set(raftId, raftAddress);
      this.#connectAll();
      return;
    }
    this.#introduced.delete(raftId);
    this.#introduced.set(raftId, { raftId, nodeId, address: '', raftAddress });
    for (const oldest of this.#introduced.keys()) {
      if (this.#introduced.size <= MAX_INTRODUCED) break;
      this.#introduced.delete(oldest);
    }
    this.#connectAll();
  }

  refuseUnversioned(refusals: Readonly<Record<string, string>>): void {
    this.#versions.refuseUnversioned(refusals);
  }

  notifyRemoved(id: RaftId): void {
    const link = this.#links.get(id);
    link?.send(encodeFrames([{ kind: FRAME.removed, payload: new Uint8Array(0) }]));
    link?.flush();
  }

  async close(): Promise<void> {
    clearInterval(this.#ticking);
    this.#droppedRoots.close();
    this.#stop.abort(new Error('this manager is stopping'));
    for (const timer of this.#lingerTimers.values()) clearTimeout(timer);
    for (const link of this.#links.values()) link.close();
    this.#links.clear();
    await this.#server.close();
    await Promise.all(this.#sending);
  }

  #partFromDropped(): void {
    const isDropped = (socket: TLSSocket) => this.#droppedRoots.issued(socket.getPeerCertificate());
    this.#server.refuseWhere(isDropped);
    for (const link of this.#links.values()) link.endWhere(isDropped);
  }

  #connectAll(): void {
    if (this.#events === undefined || this.#stop.signal.aborted) return;
    for (const [id, known] of [...this.#introduced, ...this.#peers]) {
      const member = this.#currentAddress(id, known);
      if (id === this.#self || member.raftAddress === '') continue;
      clearTimeout(this.#lingerTimers.get(id));
      this.#lingerTimers.delete(id);
      const link = this.#links.get(id);
      if (link !== undefined && link.member.raftAddress === member.raftAddress) continue;
      link?.close();
      this.#links.set(id, this.#open(id, member));
    }
    for (const [id, link] of this.#links) {
      if (this.#peers.has(id) || this.#introduced.has(id) || this.#lingerTimers.has(id)) continue;
      const part = () => {
        this.#lingerTimers.delete(id);
        this.#links.delete(id);
        link.close();
      };
      this.#lingerTimers.set(id, setTimeout(part, REMOVAL_LINGER_MS));
    }
  }

  #open(peer: RaftId, member: RaftMember): PeerLink {
    const { identity, log } = this.#options;
    return new PeerLink({
      self: this.#ownId(),
      peer,
      member,
      ownAddress: () => this.#options.advertise ?? this.#peers.get(this.#ownId())?.raftAddress,
      identity,
      log,
      // Defer these callbacks, because the core must not be re-entered while its output is being sent.
      unreachable: () => this.#defer(() => this.#events?.unreachable(peer)),
      reachable: () => this.#defer(() => this.#events?.reachable(peer)),
      removed: () => this.#defer(() => this.#events?.removed()),
    });
  }

  async #stream(message: SnapshotRequest, body: SnapshotBody): Promise<void> {
    const known = this.#peers.get(message.to);
    if (known === undefined) throw new Error("the peer's address is unknown");
    const member = this.#currentAddress(message.to, known);
    const { identity } = this.#options;
    const connection = connectTo(
      { identity, member },
      { version: 1, clusterId: '', from: this.#ownId(), to: message.to, channel: 'snapshot' },
    );
    const { socket } = connection;
    const stop = () => socket.destroy(new Error('this manager is stopping'));
    this.#stop.signal.addEventListener('abort', stop, { once: true });
    if (this.#stop.signal.aborted) stop();
    const done = Promise.withResolvers<void>();
    done.promise.catch(() => undefined);
    connection.onFrame = ({ kind }) => {
      if (kind === FRAME.snapshotDone) done.resolve();
    };
    socket.on('close', () => done.reject(new Error('the connection was lost')));
    socket.setTimeout(SNAPSHOT_TIMEOUT_MS, () =>
      socket.destroy(new Error('the snapshot transfer timed out')),
    );
    try {
      await connection.welcomed;
      const put = async (frame: Frame) => {
        if (socket.write(encodeFrames([frame]))) return;
        await once(socket, 'drain', { signal: AbortSignal.any([this.#stop.signal, closing]) });
      };
      const closing = closeSignal(socket);
      await put({ kind: FRAME.snapshotBegin, payload: encodeMessage(message) });
      for (const chunk of body) await put({ kind: FRAME.snapshotChunk, payload: chunk });
      await put({ kind: FRAME.snapshotEnd, payload: new Uint8Array(0) });
      await done.promise;
    } finally {
      this.#stop.signal.removeEventListener('abort', stop);
      socket.destroy();
    }
  }

  #currentAddress(id: RaftId, member: RaftMember): RaftMember {
    const raftAddress = this.#moved.get(id);
    return raftAddress === undefined ? member : { ...member, raftAddress };
  }

  #ownId(): RaftId {
    if (this.#self === undefined) throw new Error('the transport has not been started');
    return this.#self;
  }

  #defer(fn: () => void): void {
    setImmediate(() => {
      if (!this.#stop.signal.aborted) fn();
    });
  }
}

/** Returns a signal that aborts when the socket closes, to cancel a wait for `drain`. */
function closeSignal(socket: NodeJS.EventEmitter): AbortSignal {
  const controller = new AbortController();
  socket.once('close', () => controller.abort(new Error('the connection was lost')));
  return controller.signal;
}
