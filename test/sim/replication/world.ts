/** The hosts and managers of one history, their ordinary events, and the invariants. */
import { isTrusted } from '../../../shared/replication/record.ts';
import { SeededRandom } from '../random.ts';
import { Agent } from './agent.ts';
import { Drbd, type Writes } from './drbd.ts';
import { FILE_SYSTEM, Host } from './host.ts';
import { Managers } from './managers.ts';
import type { Protocol } from './protocol.ts';

const NODE_IDS = ['a', 'b', 'c', 'd'];
/** How many entries the manager that serves a node can be behind the leader. */
const MAX_REPLICA_LAG = 12;

export type Event = (host: Host) => void;

export class World {
  readonly random: SeededRandom;
  readonly protocol: Protocol;
  readonly hosts: readonly Host[];
  readonly managers: Managers;
  /** The hosts on which shoald runs. */
  readonly agents = new Map<Host, Agent>();
  readonly cutFromManagers = new Set<Host>();
  readonly cutFromPeers = new Set<Host>();
  readonly trace: (line: string) => void;
  acknowledged: Writes = 0n;
  writeCount = 0;
  replicasLag = true;
  #nextWrite: Writes = FILE_SYSTEM << 1n;
  #generations = 0;

  constructor(seed: number, protocol: Protocol, trace: (line: string) => void) {
    this.random = new SeededRandom(seed);
    this.protocol = protocol;
    this.trace = trace;
    const outside = {
      newGeneration: () => ++this.#generations,
      acknowledge: (writes: Writes) => this.#acknowledge(writes),
    };
    this.hosts = NODE_IDS.map((id) => new Host(id, outside));
    this.managers = new Managers(protocol, NODE_IDS);
    for (const host of this.hosts) this.startAgent(host);
  }

  readonly events: Readonly<Record<string, Event>> = {
    agent: (host) => this.agents.get(host)?.step(),
    task: (host) => this.agents.get(host)?.runTask(),
    handler: (host) => {
      const calls = host.drbd?.calls ?? [];
      if (calls.length > 0) this.agents.get(host)?.stepHandler(this.random.pick(calls));
    },
    assignment: (host) => this.#assign(host),
    proposal: () => this.#deliverProposal(),
    leader: () => {
      if (this.managers.available) this.managers.reconcile();
    },
    scheduler: () => {
      if (this.managers.available) this.managers.schedule(this.random);
    },
    heartbeat: (host) => {
      const isUp = this.agents.has(host) && !this.cutFromManagers.has(host);
      this.managers.lost[isUp ? 'delete' : 'add'](host.id);
    },
    write: (host) => this.#write(host),
    connect: (host) => this.#connect(host),
    ping: ({ drbd }) => {
      if (drbd?.link?.broken) drbd.loseConnection();
    },
    resync: ({ drbd }) => drbd?.finishResync(),
  };

  startAgent(host: Host): void {
    this.agents.set(host, new Agent(host, this.managers, this.protocol, this.trace));
  }

  /** Reports whether the host's disk is consistent and has every acknowledged write. */
  isComplete({ disk }: Host): boolean {
    return (
      disk !== undefined &&
      disk.state !== 'Inconsistent' &&
      (disk.data & this.acknowledged) === this.acknowledged
    );
  }

  /** Throws if an acknowledged write is lost or could be lost by a permitted promotion, or if two hosts can write. */
  check(): void {
    const { record } = this.managers.state;
    if (this.managers.deleting) return;
    let writers = 0;
    let complete = this.acknowledged === 0n;
    for (const host of this.hosts) {
      const canWrite = host.writing && host.drbd?.canWrite === true;
      if (canWrite) writers++;
      if (canWrite && record.primary !== host.id && !this.managers.wasRestored) {
        throw new Error(`${host.id} can write although it is not the primary`);
      }
      const { disk, peer } = host.drbd ?? {};
      if (disk && peer?.disk && disk.deviceBytes !== peer.disk.deviceBytes)
        throw new Error('connected devices differ in size');
      if (this.isComplete(host)) complete = true;
      else if (host.drbd?.state === 'UpToDate' && (canWrite || isTrusted(record, host.id))) {
        throw new Error(
          `the ${canWrite ? 'mounted' : 'current'} copy on ${host.id} lacks an acknowledged write`,
        );
      }
    }
    if (writers > 1) throw new Error('two hosts can write');
    if (!complete) throw new Error('no disk has every acknowledged write');
  }

  #acknowledge(writes: Writes): void {
    if (writes === 0n) return;
    this.acknowledged |= writes;
    this.writeCount++;
  }

  #write({ drbd, writing }: Host): void {
    if (drbd === undefined) return;
    if (drbd.pending !== 0n) {
      const completed = drbd.complete();
      if (writing) this.#acknowledge(completed);
    } else if (writing && !drbd.suspended) {
      drbd.submit(this.#nextWrite);
      this.#nextWrite <<= 1n;
    }
  }

  #assign(host: Host): void {
    if (this.cutFromManagers.has(host)) return;
    const { log, state } = this.managers;
    const lag =
      this.replicasLag && this.random.chance(0.3) ? this.random.between(1, MAX_REPLICA_LAG) : 0;
    this.agents.get(host)?.assign(log.at(-1 - lag) ?? state);
  }

  #deliverProposal(): void {
    const { managers } = this;
    if (!managers.available || managers.inFlight.length === 0) return;
    const call = this.random.pick(managers.inFlight);
    if ([...this.cutFromManagers].some(({ id }) => id === call.nodeId)) return;
    managers.receive(call);
    this.trace(
      `${call.nodeId} proposes ${call.kind} at ${call.epoch}: ${call.reply?.accepted ? 'accepted' : 'rejected'}`,
    );
  }

  #connect(host: Host): void {
    const { drbd } = host;
    const other = this.hosts.find(({ id }) => id === drbd?.net?.peer);
    if (!drbd || drbd.link || other?.drbd?.net?.peer !== host.id || other.drbd.link) return;
    if (!this.cutFromPeers.has(host) && !this.cutFromPeers.has(other))
      Drbd.connect(drbd, other.drbd);
  }
}
