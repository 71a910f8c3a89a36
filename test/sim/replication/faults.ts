/** The faults and operator actions of a history. */
import { isRedundant, isTrusted } from '../../../shared/replication/record.ts';
import type { Host } from './host.ts';
import type { Event, World } from './world.ts';

export class Faults {
  /** True after a restore or an override, from which the volume is not required to recover without an operator. */
  needsOperator = false;
  /** The length of the managers' log after the last override. An older record has lost the operator's decision. */
  #restorableFrom = 0;
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  readonly all: Readonly<Record<string, Event>> = {
    'power cut': (host) => this.#cutPower(host),
    'link reset': ({ drbd }) => {
      if (drbd?.link) drbd.link.broken = true;
    },
    'link partition': (host) => {
      this.#world.cutFromPeers.add(host);
      if (host.drbd?.link) host.drbd.link.broken = true;
    },
    'manager partition': (host) => this.#world.cutFromManagers.add(host),
    isolation: (host) => {
      this.all['link partition']?.(host);
      this.#world.cutFromManagers.add(host);
    },
    'loss of quorum': () => {
      this.#world.managers.available = false;
    },
    'shoald stop': (host) => this.#world.agents.delete(host),
    'shoald restart': (host) => {
      if (host.powered) this.#world.startAgent(host);
    },
    'lost reply': (host) => this.#world.agents.get(host)?.timeOut(),
    'killed handler': ({ drbd }) => {
      const call = drbd?.calls.find(({ force }) => !force);
      if (call) drbd?.handlerExited(call, 1);
    },
    'disk failure': (host) => {
      host.diskFailing = true;
      host.drbd?.detach();
    },
    'full disk': (host) => {
      host.diskFull = true;
    },
    'unreported disk failure': (host) => {
      this.#world.managers.available = false;
      this.all['disk failure']?.(host);
    },
    'power cut of all hosts': () => {
      for (const host of this.#world.hosts) this.#cutPower(host);
    },
    move: () => this.#world.managers.releaseClaim(),
    growth: () => {
      const { managers, protocol } = this.#world;
      const { record } = managers.state;
      if (record.formatted) managers.commit(protocol.resize(record, record.sizeBytes + 1));
    },
    replacement: (host) => this.#world.managers.due.add(host.id),
    'erased disk': (host) => this.#destroy(host, false),
    'node removal': (host) => this.#destroy(host, true),
    restore: () => this.#restore(),
    'restore from before a replacement': () => this.#restoreOtherCopies(),
    override: (host) => {
      const { record } = this.#world.managers.state;
      // The operator would accept a loss, and would not know which hosts to shut down.
      if (this.#world.managers.hasForgottenCopies) return;
      const others = this.#world.hosts.filter(
        (other) => other !== host && record.copies.includes(other.id),
      );
      if (others.every(({ powered }) => !powered) && !isTrusted(record, host.id))
        this.override(host);
    },
  };

  /** Ends the host's faults, and those of the managers. */
  heal(host: Host): void {
    const world = this.#world;
    world.managers.available = true;
    if (world.managers.removed.has(host.id)) return;
    host.powered = true;
    host.diskFailing = false;
    host.diskFull = false;
    world.cutFromManagers.delete(host);
    world.cutFromPeers.delete(host);
    world.managers.due.delete(host.id);
    if (!world.agents.has(host)) world.startAgent(host);
  }

  /** Declares the host's copy current. The operator accepts the loss of the writes that it lacks. */
  override(host: Host): void {
    const world = this.#world;
    const { managers, protocol } = world;
    const { record } = managers.state;
    if (!record.formatted || ![...record.copies, ...record.retired].includes(host.id)) return;
    if (
      host.disk === undefined ||
      host.disk.state === 'Inconsistent' ||
      (host.disk.data & 1n) === 0n
    )
      return;
    world.acknowledged &= host.disk.data;
    managers.commit(protocol.override(record, host.id, managers.newSecret()));
    this.#restorableFrom = managers.log.length;
    this.needsOperator = true;
  }

  #cutPower(host: Host): void {
    host.cutPower();
    this.#world.agents.delete(host);
  }

  /** Two copies tolerate the destruction of one, so this happens only while both are intact. */
  #destroy(host: Host, remove: boolean): void {
    const { managers, hosts } = this.#world;
    const { record } = managers.state;
    const copies = hosts.filter(({ id }) => record.copies.includes(id));
    const intact = copies.every(({ drbd }) => drbd?.state === 'UpToDate');
    if (!isRedundant(record) || !intact || managers.removed.size > 1) return;
    this.#cutPower(host);
    host.disk = undefined;
    if (!remove) return;
    managers.removed.add(host.id);
    managers.lost.add(host.id);
  }

  /** Restores a record that names a replaced copy, and lacks one that is now current. */
  #restoreOtherCopies(): void {
    const { managers, random } = this.#world;
    const { current } = managers.state.record;
    const candidates = managers.log
      .slice(this.#restorableFrom)
      .filter(
        ({ record }) => record.formatted && current.some((id) => !record.copies.includes(id)),
      );
    if (candidates.length === 0) return;
    managers.restore(random.pick(candidates));
    managers.hasForgottenCopies = true;
    this.#restorableFrom = 0;
  }

  /** Restores an earlier record that names the same copies. */
  #restore(): void {
    const { managers, random } = this.#world;
    const { log, state } = managers;
    const copies = state.record.copies.join();
    const differs = log.findLastIndex(
      ({ record }) => !record.formatted || record.copies.join() !== copies,
    );
    const candidates = log.slice(Math.max(differs + 1, this.#restorableFrom));
    if (candidates.length === 0) return;
    managers.restore(random.pick(candidates));
    this.#restorableFrom = 0;
    this.needsOperator = true;
  }
}
