/** Runs one history: faults, then recovery, then the deletion of the volume. */
import { holdersOf, isRedundant } from '../../../shared/replication/record.ts';
import { Faults } from './faults.ts';
import type { Host } from './host.ts';
import { PRODUCTION, type Protocol } from './protocol.ts';
import { type Event, World } from './world.ts';

const PHASES = 12;
const STEPS_PER_PHASE = 400;
const MAX_RECOVERY_STEPS = 20_000;
/** The possible weights of an event within a phase. A weight of 0 stalls that part of the system. */
const WEIGHTS = [0, 1, 1, 2, 2, 4, 4, 8];

export type Summary = Readonly<{
  writes: number;
  /** The kinds of proposals that were accepted. */
  accepted: ReadonlySet<string>;
  /** True if the volume recovered only after an override. */
  overridden: boolean;
  /** True if a restore forgot a copy. Such a history has to be safe, but does not have to recover. */
  hasForgottenCopies: boolean;
}>;

/** Throws if an invariant is violated, or if the volume does not recover. */
export function runHistory(
  seed: number,
  protocol: Protocol = PRODUCTION,
  print?: (line: string) => void,
): Summary {
  const world = new World(seed, protocol, print ?? (() => undefined));
  const history = new History(world, print);
  history.injectFaults();
  const { accepted, hasForgottenCopies } = world.managers;
  let overridden = false;
  if (hasForgottenCopies) history.runWithoutFaults();
  else {
    overridden = history.recover();
    history.growWithOneCopy();
    history.deleteVolume();
  }
  return { writes: world.writeCount, accepted, overridden, hasForgottenCopies };
}

class History {
  readonly #world: World;
  readonly #faults: Faults;
  readonly #print: ((line: string) => void) | undefined;
  #printed = '';

  constructor(world: World, print: ((line: string) => void) | undefined) {
    this.#world = world;
    this.#faults = new Faults(world);
    this.#print = print;
  }

  /** Each history has its own subset of the faults, and each phase its own speeds, which makes rare orders likely. */
  injectFaults(): void {
    const { random, events, trace } = this.#world;
    const share = random.pick([0.2, 0.4, 0.7]);
    const faults = Object.entries(this.#faults.all).filter(() => random.chance(share));
    for (let phase = 0; phase < PHASES; phase++) {
      const weighted = Object.entries(events).flatMap(([name, event]) =>
        Array<Event>(random.pick(WEIGHTS) * (name === 'agent' ? 4 : 1)).fill(event),
      );
      const rate = faults.length === 0 ? 0 : random.pick([0, 0.004, 0.01, 0.04]);
      for (let step = 0; step < STEPS_PER_PHASE && weighted.length > 0; step++) {
        if (random.chance(rate)) {
          const [name, fault] = random.pick(faults);
          const host = this.#pickHost();
          trace(`FAULT ${name} on ${host.id}`);
          this.#step(fault, host);
        } else if (random.chance(0.012)) this.#faults.heal(random.pick(this.#world.hosts));
        else this.#step(random.pick(weighted), this.#pickHost());
      }
    }
  }

  runWithoutFaults(): void {
    for (const host of this.#world.hosts) this.#faults.heal(host);
    this.#runUntil(() => false, STEPS_PER_PHASE * 5);
  }

  /** Returns whether an operator had to choose a copy. */
  recover(): boolean {
    const world = this.#world;
    world.trace('faults stop');
    world.replicasLag = false;
    for (const host of world.hosts) this.#faults.heal(host);
    const before = world.writeCount;
    const recovered = () => {
      const { record } = world.managers.state;
      const inSync = world.hosts.some(
        ({ drbd, writing }) =>
          writing && drbd?.state === 'UpToDate' && drbd.peer?.state === 'UpToDate',
      );
      return (
        inSync &&
        world.hosts.every(({ drbd }) => !drbd?.disk || drbd.sizeBytes === record.sizeBytes) &&
        isRedundant(record) &&
        record.capacityBytes === record.sizeBytes &&
        world.writeCount > before
      );
    };
    if (this.#runUntil(recovered)) return false;
    const { record } = world.managers.state;
    const complete = world.hosts.find(
      (host) => [...record.copies, ...record.retired].includes(host.id) && world.isComplete(host),
    );
    const withData = world.hosts.filter(({ id, disk }) => record.copies.includes(id) && disk);
    const needsOperator = this.#faults.needsOperator || withData.length < 2;
    if (!needsOperator || complete === undefined) throw new Error('the volume did not recover');
    // The operator shuts the other host down first, as the guide requires.
    const others = world.hosts.filter((host) => host !== complete);
    for (const host of others) this.#faults.all['power cut']?.(host);
    this.#faults.override(complete);
    for (const host of others) this.#faults.heal(host);
    if (!this.#runUntil(recovered)) throw new Error('the volume did not recover after an override');
    return true;
  }

  /** The volume has to grow while its other copy is off, and again during a resync that does not end. */
  growWithOneCopy(): void {
    const { managers, hosts, events } = this.#world;
    const { copies, primary } = managers.state.record;
    const peer = hosts.find(({ id }) => copies.includes(id) && id !== primary) as Host;
    const { resync: _, ...withoutResync } = events;
    const expect = (what: string, isDone: () => boolean) => {
      if (!this.#runUntil(isDone, MAX_RECOVERY_STEPS, withoutResync)) throw new Error(what);
    };
    const grow = (when: string) => {
      this.#faults.all.growth?.(peer);
      const { sizeBytes } = managers.state.record;
      expect(
        `the volume did not grow ${when}`,
        () => managers.state.record.capacityBytes === sizeBytes,
      );
    };
    this.#faults.all['power cut']?.(peer);
    grow('without its other copy');
    this.#faults.heal(peer);
    expect('the smaller copy did not connect', () => peer.drbd?.peer !== undefined);
    grow('during a resync');
    this.recover();
  }

  deleteVolume(): void {
    const world = this.#world;
    const { managers, hosts } = world;
    managers.deleting = true;
    managers.releaseClaim();
    if (!this.#runUntil(() => holdersOf(managers.state.record).length === 0))
      throw new Error('the volume was not deleted');
    const left = hosts.find(({ disk, drbd }) => disk ?? drbd);
    if (left) throw new Error(`the deleted volume left a copy on ${left.id}`);
  }

  #runUntil(
    isDone: () => boolean,
    maxSteps = MAX_RECOVERY_STEPS,
    events = this.#world.events,
  ): boolean {
    const { random, hosts } = this.#world;
    const all = Object.values(events);
    for (let step = 0; step < maxSteps; step++) {
      this.#step(random.pick(all), random.chance(0.5) ? random.pick(hosts) : this.#pickHost());
      if (step % 16 === 0 && isDone()) return true;
    }
    return false;
  }

  /** Prefers the hosts that hold a copy. */
  #pickHost(): Host {
    const { random, hosts, managers } = this.#world;
    const id = managers.state.record.copies[random.between(0, 1)];
    return (random.chance(0.85) && hosts.find((host) => host.id === id)) || random.pick(hosts);
  }

  #step(event: Event, host: Host): void {
    event(host);
    if (this.#print) this.#printState(this.#print);
    this.#world.check();
  }

  #printState(print: (line: string) => void): void {
    const { record, claim } = this.#world.managers.state;
    const flags = (['successor', 'leaving', 'forced', 'unverified'] as const)
      .filter((key) => record[key])
      .map((key) => `${key}=${record[key]}`);
    const kernels = this.#world.hosts.flatMap(({ id, drbd, writing }) => {
      if (drbd === undefined) return [];
      const { role, disk, connection, peerDisk, suspended, sizeBytes } = drbd.observe();
      return `${id}: ${role} ${connection} ${disk}/${peerDisk} size=${sizeBytes}${suspended ? ' frozen' : ''}${writing ? ' task' : ''}`;
    });
    const committed = `epoch=${record.epoch} copies=${record.copies} current=${record.current} primary=${record.primary} sizes=${record.capacityBytes}/${record.deviceBytes ?? 0}/${record.sizeBytes}`;
    const line = `    ${[committed, ...flags].join(' ')} claim=${claim ? `${claim.nodeId}/${claim.state}` : ''} | ${kernels.join(' | ')}`;
    if (line !== this.#printed) print(line);
    this.#printed = line;
  }
}
