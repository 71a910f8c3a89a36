import type { Clock, Timer } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { Endpoint } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { Log } from '../../../shared/log.ts';
import { type IpAddress, parseIp } from '../../../shared/model/network/cidr.ts';
import { type AttachedTask, isEncryptedNetwork } from '../model/facts.ts';
import { type SilentHosts, silentOn } from '../model/paths.ts';
import type { NetworkSlice, SliceDiff } from '../model/slice.ts';
import type { ViewDiff, ViewIndex } from '../model/view-index.ts';
import type { Losses } from './endings.ts';

/** A host that is down and does not answer. The kernel of a frozen host still forwards published ports. */
export type LostHost = Readonly<{ address: string; isFrozen: boolean }>;

/** Ends TCP connections in the kernel. Both methods return the number of ended connections. */
export interface ConnectionTable {
  endTasks(networkId: string, losses: Losses, locals: readonly AttachedTask[]): Promise<number>;
  /** Ends the connections from and to the host's own address, and those that it has forwarded through the ingress network. */
  endHost(
    host: LostHost,
    ingressId: string | undefined,
    locals: readonly AttachedTask[],
  ): Promise<number>;
}

export type SweeperDeps = Readonly<{
  table: ConnectionTable;
  /** Requests another call of `run`. */
  requestRun: () => void;
  clock: Clock;
  log: Log;
}>;

/** The endpoints of one network that wait for the next sweep, by IPv4 address. */
type Pending = { gone: Map<string, Endpoint>; avoided: Map<string, Endpoint>; failures: number };

/** Lets the last packets of a task that has exited arrive. */
const DELAY_MS = 500;
/** A task that was stopped on a running host has closed its connections, so the tasks of an update can share one sweep. */
const STOPPED_DELAY_MS = 5_000;
/** For this long after a host was silent, any task can have ended with its host, without closing its connections. */
const AFTER_SILENCE_MS = 600_000;
/** The pause after a sweep is at least this many times its duration, which limits the cost with a large conntrack table. */
const PAUSE_SHARE = 4;
const MAX_FAILURES = 3;

/**
 * Ends the connections of the tasks whose endpoints have left the view. Such a task has exited, or it has been given up
 * and its host does not answer.
 */
export class ConnectionSweeper {
  readonly #deps: SweeperDeps;
  readonly #pending = new Map<string, Pending>();
  #silent: SilentHosts | undefined;
  /** The silent hosts whose own connections have been ended. */
  readonly #lostHosts = new Set<string>();
  #hostSweeps: Promise<void> = Promise.resolve();
  #next: Readonly<{ atMs: number; timer: Timer }> | undefined;
  /** The last time at which a host was silent. */
  #silentAtMs = -Infinity;
  #isDue = false;
  #delayMs = DELAY_MS;

  constructor(deps: SweeperDeps) {
    this.#deps = deps;
  }

  /**
   * Call it for each commit of the view, before the kernel is changed. An address then has no connections of its next
   * task yet. Never throws.
   */
  async run(
    view: ViewIndex,
    diff: ViewDiff,
    silent: SilentHosts,
    locals: () => readonly AttachedTask[],
  ): Promise<void> {
    for (const [slice, changes] of diff.slices) {
      const reassigned = this.#note(slice, changes);
      if (reassigned.length > 0) await this.#sweep(slice, reassigned, [], locals());
    }
    if (this.#isDue) await this.#sweepAll(view, diff, locals());
    this.#noteSilent(view, silent);
    this.#sweepLostHosts(view, silent, locals);
    if (this.#pending.size > 0) this.#schedule();
  }

  async close(): Promise<void> {
    this.#next?.timer.cancel();
    this.#next = undefined;
    this.#isDue = false;
    this.#pending.clear();
    this.#lostHosts.clear();
    await this.#hostSweeps;
  }

  #schedule(): void {
    const { clock, requestRun } = this.#deps;
    const nowMs = clock.monotonicMs();
    // The endpoint of a task that is stopped is not ready for its last moments.
    const isSudden = ({ ready, starting, isGivenUp }: Endpoint) => ready || starting || isGivenUp;
    const isUrgent =
      nowMs < this.#silentAtMs + AFTER_SILENCE_MS ||
      this.#pending.values().some(({ gone }) => gone.values().some(isSudden));
    const delayMs = Math.max(this.#delayMs, isUrgent ? 0 : STOPPED_DELAY_MS);
    if (this.#next !== undefined && this.#next.atMs <= nowMs + delayMs) return;
    this.#next?.timer.cancel();
    const timer = clock.after(delayMs, () => {
      this.#isDue = true;
      requestRun();
    });
    this.#next = { atMs: nowMs + delayMs, timer };
  }

  /** Records the removed endpoints. Returns those that cannot wait, because another task has their address now. */
  #note(slice: NetworkSlice, { removed, endpoints }: SliceDiff): Endpoint[] {
    for (const endpoint of removed.values())
      this.#pendingOn(slice).gone.set(endpoint.address, endpoint);
    const gone = this.#pending.get(slice.network.id)?.gone;
    if (!gone?.size) return [];
    return [...endpoints].flatMap((taskId) => {
      const now = slice.endpoints.get(taskId);
      const before = now && gone.get(now.address);
      if (now === undefined || before === undefined) return [];
      gone.delete(now.address);
      // The old route also leads to a new task on the same host, so a running one can have connections already.
      const isInUse = now.nodeId === before.nodeId && (now.ready || now.starting);
      return isInUse || taskId === before.taskId ? [] : before;
    });
  }

  #noteSilent({ slices }: ViewIndex, silent: SilentHosts): void {
    const before = this.#silent;
    this.#silent = silent;
    if ([before, silent].some((each) => each && each.plain.size + each.encrypted.size > 0))
      this.#silentAtMs = this.#deps.clock.monotonicMs();
    if (silent === before) return;
    for (const slice of slices.values()) {
      const isEncrypted = isEncryptedNetwork(slice.network);
      for (const nodeId of silentOn(silent, isEncrypted)) {
        if (before !== undefined && silentOn(before, isEncrypted).has(nodeId)) continue;
        for (const endpoint of slice.endpointsOn(nodeId))
          this.#pendingOn(slice).avoided.set(endpoint.address, endpoint);
      }
    }
  }

  async #sweepAll(view: ViewIndex, diff: ViewDiff, locals: readonly AttachedTask[]): Promise<void> {
    const { clock } = this.#deps;
    const startedMs = clock.monotonicMs();
    this.#next?.timer.cancel();
    this.#next = undefined;
    this.#isDue = false;
    const attached = new Set(locals.map(({ task }) => task.taskId));
    for (const [networkId, pending] of [...this.#pending]) {
      this.#pending.delete(networkId);
      const slice = view.slices.get(networkId);
      if (slice === undefined) continue;
      // The kernel still has the routes of a local task until it is detached, and those that this commit removes.
      const waits = ({ taskId }: Endpoint) =>
        attached.has(taskId) || diff.slices.get(slice)?.endpoints.has(taskId) === true;
      const all = [...pending.gone.values()];
      const due = all.filter((endpoint) => !waits(endpoint));
      const isDone = await this.#sweep(slice, due, [...pending.avoided.values()], locals);
      const isRetried = !isDone && pending.failures + 1 < MAX_FAILURES;
      for (const endpoint of isRetried ? all : all.filter(waits))
        this.#pendingOn(slice).gone.set(endpoint.address, endpoint);
      if (isRetried) this.#pendingOn(slice).failures = pending.failures + 1;
    }
    this.#delayMs = Math.max(DELAY_MS, PAUSE_SHARE * (clock.monotonicMs() - startedMs));
  }

  /** Returns false if the sweep has failed. */
  async #sweep(
    { network, isIngress }: NetworkSlice,
    gone: readonly Endpoint[],
    avoided: readonly Endpoint[],
    locals: readonly AttachedTask[],
  ): Promise<boolean> {
    const losses = { isIngress, gone: addressesOf(gone), avoided: addressesOf(avoided) };
    const ended = this.#deps.table.endTasks(network.id, losses, locals);
    return this.#logged(ended, 'tasks that are gone', { network: network.spec?.name ?? '' });
  }

  /** The sweep of a host examines every local task. It runs in the background, because no other host gets the address soon. */
  #sweepLostHosts(
    { hosts, slices }: ViewIndex,
    silent: SilentHosts,
    locals: () => readonly AttachedTask[],
  ): void {
    const ingress = slices.values().find(({ isIngress }) => isIngress);
    const nodeIds = silentOn(silent, ingress !== undefined && isEncryptedNetwork(ingress.network));
    for (const nodeId of this.#lostHosts) if (!nodeIds.has(nodeId)) this.#lostHosts.delete(nodeId);
    for (const nodeId of nodeIds) {
      const host = hosts.get(nodeId);
      // The host's address does not show which of its tasks has a connection, so all of them must be gone.
      if (!host?.isGivenUp || !silent.failed.has(nodeId) || this.#lostHosts.has(nodeId)) continue;
      this.#lostHosts.add(nodeId);
      const lost = { address: host.dataPathAddress, isFrozen: silent.frozen.has(nodeId) };
      this.#hostSweeps = this.#hostSweeps.then(async () => {
        if (!this.#lostHosts.has(nodeId)) return;
        const ended = this.#deps.table.endHost(lost, ingress?.network.id, locals());
        await this.#logged(ended, 'a lost node', { peer: host.hostname });
      });
    }
  }

  async #logged(ended: Promise<number>, owner: string, fields: Record<string, string>) {
    const { log } = this.#deps;
    try {
      const count = await ended;
      if (count > 0) log.info(`ended the connections of ${owner}`, { ...fields, count });
      return true;
    } catch (error) {
      log.warn(`cannot end the connections of ${owner}`, { ...fields, error: messageOf(error) });
      return false;
    }
  }

  #pendingOn({ network }: NetworkSlice): Pending {
    const known = this.#pending.get(network.id);
    const pending = known ?? { gone: new Map(), avoided: new Map(), failures: 0 };
    this.#pending.set(network.id, pending);
    return pending;
  }
}

function addressesOf(endpoints: readonly Endpoint[]): Map<bigint, IpAddress> {
  const texts = endpoints.flatMap(({ address, address6 = '' }) => [address, address6]);
  return new Map(texts.flatMap((text) => parseIp(text) ?? []).map((ip) => [ip.value, ip]));
}
