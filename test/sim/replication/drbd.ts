/** A model of one DRBD 8.4 resource on one host, with protocol C and the fencing policy `resource-and-stonith`. */
import type { DiskState, Resource, Role } from '../../../shared/replication/types.ts';

/** A set of writes, one bit each. */
export type Writes = bigint;

/** A backing store and its metadata, which survive a power cut. */
export type Disk = {
  bytes: number;
  /** The size of the device that the metadata records, or 0 before the first attach. */
  deviceBytes: number;
  data: Writes;
  /** The data generations (DRBD's UUIDs), oldest first. */
  generations: readonly number[];
  /** The state that the metadata records. A failed disk keeps its last value. */
  state: 'Inconsistent' | 'Outdated' | 'Consistent';
  peerOutdated: boolean;
  crashedPrimary: boolean;
};

/** A TCP connection. Each end notices separately that it has broken. */
export type Link = { ends: readonly [Drbd, Drbd]; broken: boolean; syncTarget: Drbd | undefined };

/** A running call of the fence-peer handler. */
export type FenceCall = { connection: number; promotes: boolean; force: boolean };

export type Environment = Readonly<{ newGeneration(): number }>;

/** The kernel's state of a resource, which is lost in a power cut. */
export class Drbd {
  role: Role = 'Secondary';
  state: DiskState = 'Diskless';
  peerRole: Resource['peerRole'] = 'Unknown';
  peerDisk: Resource['peerDisk'] = 'DUnknown';
  suspended = false;
  sizeBytes = 0;
  disk: Disk | undefined;
  net: { peer: string; secret: string; discard: boolean } | undefined;
  link: Link | undefined;
  /** Writes that were submitted and have not completed. */
  pending: Writes = 0n;
  calls: FenceCall[] = [];
  #connections = 0;
  /** The value of `--size`. A peer can replace it. */
  #requestedBytes = 0;
  /** The size of the peer's backing store when it was last sent. It outlasts the connection. */
  #peerBytes = 0;
  /** The generation that a primary has served. Without a disk, it accepts no other. */
  #exposed: number | undefined;
  readonly #environment: Environment;

  constructor(environment: Environment) {
    this.#environment = environment;
  }

  /** The other end, while the connection works. */
  get peer(): Drbd | undefined {
    return this.link?.broken === false ? this.link.ends.find((end) => end !== this) : undefined;
  }

  observe(): Resource {
    const { role, state, peerRole, peerDisk, suspended, sizeBytes, net } = this;
    const waiting = net ? 'Connecting' : 'StandAlone';
    const connection = this.link ? 'Connected' : waiting;
    return {
      role,
      disk: state,
      connection,
      secret: net?.secret ?? '',
      peerRole,
      peerDisk,
      suspended,
      sizeBytes,
    };
  }

  attach(disk: Disk): void {
    if (this.disk !== undefined || this.link?.broken) return;
    if (this.role === 'Primary' && !this.link && disk.generations.at(-1) !== this.#exposed) return;
    this.#requestedBytes = disk.bytes;
    if (!this.#applySize(disk)) return;
    this.disk = disk;
    this.state = disk.state === 'Consistent' && disk.peerOutdated ? 'UpToDate' : disk.state;
    if (!this.link && disk.peerOutdated) this.peerDisk = 'Outdated';
    if (this.link && !Drbd.#negotiate(this.link)) {
      this.disk = undefined;
      this.state = 'Diskless';
    }
    this.#changed();
  }

  /** Hazard 2. Neither side calls the handler, and the metadata of the detached disk still looks intact. */
  detach(): void {
    if (this.disk === undefined) return;
    const { peer } = this;
    this.disk = undefined;
    this.state = 'Diskless';
    if (this.link) this.link.syncTarget = undefined;
    if (peer?.state === 'UpToDate' && (peer.role === 'Primary' || this.role === 'Primary'))
      peer.#diverge();
    this.#changed();
  }

  static connect(a: Drbd, b: Drbd): void {
    const link: Link = { ends: [a, b], broken: false, syncTarget: undefined };
    const servesOtherData = (one: Drbd, other: Drbd) =>
      one.role === 'Primary' && !one.disk && other.disk?.generations.at(-1) !== one.#exposed;
    const refused =
      a.net?.secret !== b.net?.secret ||
      (a.role === 'Primary' && b.role === 'Primary') ||
      servesOtherData(a, b) ||
      servesOtherData(b, a);
    if (!refused && !Drbd.#agreeOnSize(a, b)) return;
    if (refused || !Drbd.#negotiate(link)) {
      for (const end of link.ends) end.net = undefined;
      return;
    }
    for (const end of link.ends) {
      end.link = link;
      end.#connections++;
      end.suspended = false;
      if (end.net) end.net.discard = false;
    }
    const hasPrimary = a.role === 'Primary' || b.role === 'Primary';
    for (const end of link.ends) if (hasPrimary && !end.peer?.disk) end.#diverge();
    a.#changed();
  }

  /** Hazard 5. An end with usable data refuses to shrink, and closes its link. The other end keeps waiting. */
  static #agreeOnSize(a: Drbd, b: Drbd): boolean {
    const ends = [
      [a, b],
      [b, a],
    ] as const;
    const requested = Math.min(
      ...[a, b].filter(({ disk }) => disk).map((end) => end.#requestedBytes),
    );
    for (const [end, other] of ends) end.#peerBytes = other.disk?.bytes ?? 0;
    const refusing = ends.find(([end, other]) =>
      end.disk
        ? end.state !== 'Inconsistent' && end.#possibleSize(end.disk, requested) < end.sizeBytes
        : end.role === 'Primary' && other.disk && other.sizeBytes < end.sizeBytes,
    );
    if (refusing) refusing[0].net = undefined;
    else for (const end of [a, b]) end.#acceptSize(requested);
    return refusing === undefined;
  }

  /** Hazards 6 and 7. `isAlone` is `--assume-peer-has-space`. */
  resize(sizeBytes: number, isAlone: boolean): boolean {
    const { disk, link, peer } = this;
    const hasNoPrimary = this.role === 'Secondary' && this.peerRole === 'Secondary';
    if (disk === undefined || link?.syncTarget || hasNoPrimary) return false;
    this.#requestedBytes = sizeBytes;
    if (!this.#applySize(disk, isAlone && !link ? disk.bytes : this.#peerBytes)) return false;
    if (peer === undefined) return true;
    [peer.#peerBytes, this.#peerBytes] = [disk.bytes, peer.disk?.bytes ?? 0];
    for (const end of [peer, this]) end.#acceptSize(sizeBytes);
    return true;
  }

  #acceptSize(requestedBytes: number): void {
    if (this.disk === undefined) return;
    this.#requestedBytes = requestedBytes;
    this.#applySize(this.disk);
  }

  /** The kernel's `drbd_new_dev_size`. */
  #possibleSize(disk: Disk, requestedBytes: number, peerBytes = this.#peerBytes): number {
    return Math.min(disk.bytes, peerBytes || disk.deviceBytes || disk.bytes, requestedBytes);
  }

  /** The kernel's `drbd_determine_dev_size`. It shrinks a device only to the requested size. */
  #applySize(disk: Disk, peerBytes = this.#peerBytes): boolean {
    const sizeBytes = this.#possibleSize(disk, this.#requestedBytes, peerBytes);
    if (sizeBytes < disk.deviceBytes) {
      if (sizeBytes < this.#requestedBytes) return false;
      if (disk.state !== 'Inconsistent') throw new Error('a device with data is truncated');
    }
    this.sizeBytes = sizeBytes;
    disk.deviceBytes = sizeBytes;
    return true;
  }

  /** Chooses the direction of the resync. Returns false after a split brain, or if a primary would be overwritten. */
  static #negotiate(link: Link): boolean {
    const [a, b] = link.ends;
    const target = a.disk && b.disk ? syncTarget(a, a.disk, b, b.disk) : undefined;
    if (target === 'split brain') return false;
    const isReattaching = target?.link !== undefined;
    if (target?.role === 'Primary' && !isReattaching) return false;
    link.syncTarget = target;
    for (const end of link.ends) {
      // A connection upgrades a copy even if the peer has no data to compare it with.
      if (end.state === 'Consistent' || end.state === 'Outdated') end.state = 'UpToDate';
    }
    if (target) target.state = 'Inconsistent';
    return true;
  }

  finishResync(): void {
    const { peer, disk, link } = this;
    if (link?.syncTarget !== this || !disk || !peer?.disk) return;
    disk.data = peer.disk.data;
    disk.generations = peer.disk.generations;
    this.state = 'UpToDate';
    link.syncTarget = undefined;
    this.#changed();
  }

  skipInitialSync(): boolean {
    const { peer } = this;
    if (this.state !== 'Inconsistent' || peer?.state !== 'Inconsistent') return false;
    const generations = [this.#environment.newGeneration()];
    for (const end of [this, peer]) {
      end.state = 'UpToDate';
      if (end.disk) end.disk.generations = generations;
    }
    this.#changed();
    return true;
  }

  /** Hazard 3. The handler is not called if the peer is already known to be behind. */
  loseConnection(): void {
    if (this.link === undefined) return;
    this.link.broken = true;
    this.link = undefined;
    this.peerRole = 'Unknown';
    if (this.peerDisk !== 'Inconsistent' && this.peerDisk !== 'Outdated')
      this.peerDisk = 'DUnknown';
    if (this.role === 'Primary' && this.state === 'UpToDate') {
      if (this.peerDisk === 'DUnknown') {
        this.suspended = true;
        this.calls.push({ connection: this.#connections, promotes: false, force: false });
      } else this.#diverge();
    }
    this.#changed();
  }

  disconnect(): void {
    this.loseConnection();
    this.net = undefined;
  }

  /** A secondary that leaves a primary gracefully marks its own copy as outdated. */
  down(): void {
    const { peer } = this;
    this.demote();
    if (peer?.role === 'Primary' && this.state === 'UpToDate' && peer.state === 'UpToDate') {
      this.state = 'Outdated';
      this.#changed();
      peer.loseConnection();
    }
    this.disconnect();
  }

  /** Returns the handler call that the command waits for, if the kernel makes one. */
  promote(force: boolean): FenceCall | undefined {
    if (this.role === 'Primary' || this.link?.broken || this.peerRole === 'Primary')
      return undefined;
    const usable = this.state === 'UpToDate' || this.state === 'Consistent' || (force && this.disk);
    if (!usable) return undefined;
    if (this.link === undefined && this.peerDisk === 'DUnknown') {
      const call = { connection: this.#connections, promotes: true, force };
      this.calls.push(call);
      return call;
    }
    this.#becomePrimary();
    return undefined;
  }

  demote(): void {
    this.role = 'Secondary';
    this.pending = 0n;
    this.#changed();
  }

  /** Hazard 3. An answer that belongs to an earlier connection is discarded. */
  handlerExited(call: FenceCall, exitCode: number): void {
    this.calls = this.calls.filter((other) => other !== call);
    if (this.link !== undefined || call.connection !== this.#connections) return;
    if (exitCode === 1 && !call.force) return;
    this.peerDisk = 'Outdated';
    if (call.promotes && this.disk) this.#becomePrimary();
    else if (this.suspended) {
      this.suspended = false;
      this.#diverge();
    }
    this.#changed();
  }

  /** Hazard 1. Returns the frozen writes, which all complete successfully. */
  resumeIo(): Writes {
    const { pending } = this;
    if (!this.suspended) return 0n;
    this.suspended = false;
    this.pending = 0n;
    this.#diverge();
    return pending;
  }

  submit(write: Writes): void {
    this.pending |= write;
    if (this.disk) this.disk.data |= write;
  }

  /** Reports whether a write would complete successfully now. */
  get canWrite(): boolean {
    if (this.role !== 'Primary' || this.suspended || this.link?.broken) return false;
    return this.state === 'UpToDate' || this.peer?.state === 'UpToDate';
  }

  /** Completes the pending writes, and returns those that succeeded. */
  complete(): Writes {
    const { pending, peer } = this;
    if (this.suspended || this.link?.broken) return 0n;
    this.pending = 0n;
    if (!this.canWrite) return 0n;
    for (const disk of [this.disk, peer?.disk]) if (disk) disk.data |= pending;
    return pending;
  }

  #becomePrimary(): void {
    this.role = 'Primary';
    this.state = 'UpToDate';
    if (this.net) this.net.discard = false;
    if (this.peer?.disk === undefined) this.#diverge();
    this.#changed();
  }

  /** Starts a new generation, because the peer's disk will miss the next writes. */
  #diverge(): void {
    if (this.disk === undefined) return;
    this.disk.generations = [...this.disk.generations, this.#environment.newGeneration()];
    this.#exposed = this.disk.generations.at(-1);
  }

  /** Sends the state to the peer, and writes the metadata of both. */
  #changed(): void {
    const { peer } = this;
    for (const end of peer ? [this, peer] : [this]) {
      const other = end.peer;
      if (other) {
        end.peerRole = other.role;
        end.peerDisk = other.state;
      }
      const source = end.state === 'UpToDate' ? end : other;
      if (source?.state === 'UpToDate') end.#exposed = source.disk?.generations.at(-1);
      end.#writeMetadata();
    }
  }

  #writeMetadata(): void {
    const { disk, state, peerDisk } = this;
    if (disk === undefined || state === 'Diskless') return;
    disk.state = state === 'UpToDate' ? 'Consistent' : state;
    disk.peerOutdated = peerDisk === 'Outdated' || peerDisk === 'Inconsistent';
    if (this.role === 'Primary') disk.crashedPrimary = true;
    else if (state === 'UpToDate' && this.peer?.state === 'UpToDate') disk.crashedPrimary = false;
  }
}

function syncTarget(a: Drbd, diskA: Disk, b: Drbd, diskB: Disk): Drbd | 'split brain' | undefined {
  if (a.state === 'Inconsistent') return b.state === 'Inconsistent' ? undefined : a;
  if (b.state === 'Inconsistent') return b;
  const aIsOlder = diskB.generations.includes(diskA.generations.at(-1) ?? 0);
  const bIsOlder = diskA.generations.includes(diskB.generations.at(-1) ?? 0);
  if (aIsOlder && bIsOlder) {
    // A primary that crashed can have writes that never reached its peer.
    if (diskA.crashedPrimary && a.role === 'Secondary') return b.role === 'Primary' ? a : b;
    if (diskB.crashedPrimary && b.role === 'Secondary') return a.role === 'Primary' ? b : a;
    return undefined;
  }
  if (aIsOlder || bIsOlder) return aIsOlder ? a : b;
  if (a.net?.discard === b.net?.discard) return 'split brain';
  return a.net?.discard ? a : b;
}
