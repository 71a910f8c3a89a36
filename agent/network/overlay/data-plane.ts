import { doubledMs } from '../../../shared/async/backoff.ts';
import { finishAll } from '../../../shared/async/finish-all.ts';
import type { Clock, Timer } from '../../../shared/clock.ts';
import { messageOf, ShoalError } from '../../../shared/errors.ts';
import type { Log } from '../../../shared/log.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import type { HostRoutes } from '../../../shared/model/network/host-routes.ts';
import { meshAddress } from '../../../shared/model/network/mesh.ts';
import { MESH_LINKS } from '../kernel/firewalls.ts';
import type { Kernel } from '../kernel/kernel.ts';
import type { PortReserver } from '../kernel/ports.ts';
import type { RuleChange } from '../kernel/rule-changes.ts';
import { type EncryptedTunnel, planTunnel } from '../model/encryption.ts';
import type { AttachedTask } from '../model/facts.ts';
import { type Families, IPV4, IPV6 } from '../model/family.ts';
import type { Mesh, MeshLoader } from '../model/mesh.ts';
import {
  HOST_NETNS,
  isIpv4,
  NETWORK_NAMESPACE_PREFIX,
  networkNamespace,
  TASK_NAMESPACE_PREFIX,
  taskNamespace,
} from '../model/names.ts';
import type {
  DataPlane,
  HeldConnections,
  LocalTask,
  NetworkView,
  StandaloneLink,
  TaskNetworking,
  TaskTraffic,
  TrafficMeter,
  ViewUpdate,
} from '../model/types.ts';
import { NO_CHANGES, type ViewDiff, ViewIndex } from '../model/view-index.ts';
import type { ContainerPlan } from './local.ts';
import { MeshLifecycle } from './mesh-lifecycle.ts';
import { Namespaces } from './namespaces.ts';
import type { HostSettings } from './plan.ts';
import { RoundScheduler } from './rounds.ts';
import { TaskAttacher } from './task-attacher.ts';
import { type Entry, rejectAll, release, TaskTable, type Waiter } from './task-table.ts';
import { TrafficReader } from './traffic.ts';

/**
 * Delay that batches a burst of changes into one reconciliation round. During a rolling update, the managers send
 * several network views within this time.
 */
const COALESCE_MS = 10;
/**
 * Delay that batches tasks that start together into one reconciliation round. The delay is short so that a single task
 * does not wait long.
 */
const ATTACH_COALESCE_MS = 2;
const VERIFY_MS = 60_000;
/**
 * Interval for checking the kernel state while no task or service uses a network. It is long because changes by other
 * tools then do little harm.
 */
const VERIFY_UNUSED_MS = 600_000;
/**
 * The interval between checks of the kernel state is at least this many times the duration of one check. With large
 * tables, this limits the checks to 2% of the time.
 */
const VERIFY_SHARE = 50;
const RETRY = { firstMs: 100, lastMs: 30_000 };
const DEFAULT_DATA_PATH_PORT = 4789;

export type RoundResult = Readonly<{ hostAddress: string; hasTasks: boolean; isApplied: boolean }>;

export type DataPlaneDeps = Readonly<{
  nodeId: string;
  hostAddress: string;
  kernel: Kernel;
  ports: PortReserver;
  clock: Clock;
  log: Log;
  /** Host-local subnet for containers that have no networks. */
  egressPool: string;
  /** The addresses of the links to the host. By default, they are in the default ranges. */
  families?: Families;
  /** Reads the routes and DNS servers that the addresses from `egressPool` must avoid. */
  hostRoutes?: () => Promise<HostRoutes>;
  /** Identifies the host's network namespace for `ip link … netns`, as the ID of a process in it. */
  hostNamespace: string;
  netnsDir: string;
  encryption: EncryptedTunnel;
  mesh?: MeshLoader;
  /** Called in each round before the kernel is changed, and after it. Neither function throws. */
  beforeApply?: (
    view: ViewIndex,
    diff: ViewDiff,
    tasks: () => readonly AttachedTask[],
  ) => Promise<void>;
  afterApply?: (view: ViewIndex, diff: ViewDiff, own: RoundResult) => void;
  /**
   * Updates the containers' DNS servers with the managers' network state and the local tasks. Called in each
   * reconciliation round before attach calls resolve.
   */
  onNames: (view: ViewIndex, tasks: readonly AttachedTask[], diff: ViewDiff) => Promise<void>;
}>;

/**
 * The overlay data plane of a host. It reconciles the kernel with the managers' network view and the local tasks in
 * rounds. `attach`, `detach`, `setView` and `updateView` only record the desired state and request a round. One round runs at a time
 * and makes all changes, so there are no races.
 */
export class NetworkController implements DataPlane, TrafficMeter {
  readonly #deps: DataPlaneDeps;
  readonly #tasks: TaskTable;
  readonly #namespaces: Namespaces;
  readonly #traffic: TrafficReader;
  readonly #attacher: TaskAttacher;
  readonly #mesh: MeshLifecycle;
  #view = new ViewIndex();
  #leaving: { entry: Entry; done: () => void }[] = [];
  readonly #listeners = new Set<(revision: number) => void>();
  readonly #faultListeners = new Set<(reason: string) => void>();
  #fault = '';
  #appliedRevision = 0;
  #warnings: readonly string[] = [];
  /**
   * Whether the next reconciliation must list the existing namespaces. Set at startup and for each periodic check of
   * the kernel state.
   */
  #unlisted = true;
  /** Whether the next reconciliation must check the firewall rules of other tools. */
  #filtersChanged = false;
  #isUsed = false;
  #isBehindNat = false;
  #keptPorts: ReadonlySet<string> | undefined;
  #encrypts = false;
  /** Whether the hosts or the data path port have changed since WireGuard was last configured. */
  #isTunnelOutdated = false;
  #encryptionFault = '';
  /**
   * Whether `adopt` has been called. No reconciliation runs before that, because any namespace might belong to a
   * running container.
   */
  #adopted = false;
  readonly #rounds: RoundScheduler;
  #verify: Timer | undefined;
  /** Time spent on the latest check of the kernel state, which can span several rounds. */
  #verifyMs = 0;
  #failedRounds = 0;
  #afterRound: { resolve: () => void; reject: (error: unknown) => void }[] = [];
  #stopped = false;

  constructor(deps: DataPlaneDeps) {
    this.#deps = deps;
    this.#tasks = new TaskTable(deps);
    this.#namespaces = new Namespaces(deps.kernel, deps.log);
    this.#traffic = new TrafficReader(deps.kernel);
    this.#rounds = new RoundScheduler(deps.clock, () => this.#round());
    this.#mesh = new MeshLifecycle(deps.mesh, {
      requestRound: () => this.#requestRound(0),
      onLinksChange: () => {
        this.#filtersChanged = true;
      },
    });
    this.#attacher = new TaskAttacher(deps, this.#tasks, this.#namespaces, {
      retry: () => this.#requestRound(RETRY.firstMs),
      abandon: (entry) => {
        this.#leaving.push({ entry, done: () => undefined });
        this.#requestRound(0);
      },
    });
  }

  get appliedRevision(): number {
    return this.#appliedRevision;
  }

  get warnings(): readonly string[] {
    return this.#warnings;
  }

  /** Undefined in a cluster without the mesh. */
  get mesh(): Pick<Mesh, 'status' | 'joinProblem' | 'peers' | 'setConnected'> | undefined {
    return this.#mesh.current;
  }

  /** Calls `listener` when the status of the mesh changes, and when the mesh is removed. */
  onMeshChange(listener: () => void): void {
    this.#mesh.onChange(listener);
  }

  onApplied(listener: (revision: number) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  onFault(listener: (reason: string) => void): () => void {
    this.#faultListeners.add(listener);
    return () => this.#faultListeners.delete(listener);
  }

  /** Sets the ports that stay with the host's own programs, even if a service publishes them as ingress ports. */
  keepPorts(ports: readonly Readonly<{ protocol: string; port: number }>[]): void {
    const keys = new Set(ports.map(({ protocol, port }) => `${protocol} . ${port}`));
    const known = this.#keptPorts;
    if (known?.size === keys.size && [...keys].every((key) => known.has(key))) return;
    this.#keptPorts = keys;
    if (this.#adopted) this.#requestRound(0);
  }

  setView(view: NetworkView): void {
    // Store indexes start at 1, so revision 0 means that no manager has sent a view yet.
    if (view.revision === 0) return;
    this.#view.replace(view);
    this.#requestRound(COALESCE_MS);
  }

  updateView(update: ViewUpdate): void {
    this.#view.update(update);
    this.#requestRound(COALESCE_MS);
  }

  attach(task: LocalTask, signal: AbortSignal): Promise<TaskNetworking> {
    if (signal.aborted) return Promise.reject(signal.reason);
    if (this.#stopped) return Promise.reject(stoppedError());
    const { hostAddress } = this.#deps;
    if (!isIpv4(hostAddress)) return Promise.reject(noIpv4Error(hostAddress));
    const entry = this.#tasks.get(task.taskId) ?? this.#tasks.add(task, 'attaching');
    const isUnchanged = sameValue(entry.task.diverted, task.diverted);
    entry.task = task;
    if (entry.state === 'broken') {
      entry.state = 'attaching';
      entry.broken = Promise.withResolvers();
    }
    if (entry.state === 'attached' && entry.networking !== undefined && isUnchanged)
      return Promise.resolve(entry.networking);
    const { promise, resolve, reject } = Promise.withResolvers<TaskNetworking>();
    const onAbort = () => {
      entry.waiters.delete(waiter);
      reject(signal.reason);
      if (entry.waiters.size === 0 && entry.state === 'attaching') void this.#leave(entry);
    };
    const waiter: Waiter = { resolve, reject };
    entry.waiters.add(waiter);
    signal.addEventListener('abort', onAbort, { once: true });
    this.#requestRound(ATTACH_COALESCE_MS);
    return promise.finally(() => signal.removeEventListener('abort', onAbort));
  }

  untilBroken(taskId: string): Promise<string> {
    return this.#tasks.get(taskId)?.broken.promise ?? new Promise(() => undefined);
  }

  detach(taskId: string): Promise<void> {
    const entry = this.#tasks.get(taskId);
    return entry === undefined ? Promise.resolve() : this.#leave(entry);
  }

  expect(tasks: readonly LocalTask[]): void {
    for (const task of tasks) {
      const known = this.#tasks.get(task.taskId);
      if (known === undefined) this.#tasks.add(task, 'attached');
      else if (known.state === 'attached' && known.task.hostPorts.length === 0) {
        known.task = task;
        known.hostPorts = undefined;
        delete known.plan;
      }
    }
  }

  async adopt(tasks: readonly LocalTask[]): Promise<void> {
    this.expect(tasks);
    this.#unlisted = true;
    this.#adopted = true;
    await this.#roundDone();
  }

  async removeAll(): Promise<void> {
    await this.#stop(new ShoalError('cancelled', 'this node is leaving the cluster'));
    this.#namespaces.forget();
    const names = await this.#deps.kernel.namespaces();
    const networks = names.filter((name) => name.startsWith(NETWORK_NAMESPACE_PREFIX));
    const tasks = names.filter((name) => !name.startsWith(NETWORK_NAMESPACE_PREFIX));
    await this.#namespaces.remove(networks);
    await this.#deps.kernel.removeNamespaces(tasks);
    await this.#namespaces.removeHost();
    await this.#deps.encryption.remove();
    this.#encrypts = false;
    await this.#mesh.remove(true);
    // Reset to the initial state, because the host may join another cluster.
    this.#view = new ViewIndex();
    await this.#deps.onNames(this.#view, [], NO_CHANGES);
    this.#appliedRevision = 0;
    this.#unlisted = true;
    this.#stopped = false;
  }

  hostInterface(
    taskId: string,
    networkId: string,
  ): { netnsPath: string; name: string } | undefined {
    const plan = this.#tasks.get(taskId)?.plan;
    const link = plan?.interfaces.find((candidate) => candidate.networkId === networkId);
    if (link === undefined) return undefined;
    const netnsPath =
      link.peerNamespace === undefined
        ? HOST_NETNS
        : `${this.#deps.netnsDir}/${link.peerNamespace}`;
    return { netnsPath, name: link.peer };
  }

  /** Triggers an immediate check after another program has changed the host's firewall rules. */
  rulesChanged(change: RuleChange): void {
    if (this.#verify === undefined) return; // Nothing has been set up yet, or everything was removed.
    if (change === 'lost') this.#recheck();
    this.#filtersChanged = true;
    this.#requestRound(0);
  }

  count(taskIds: ReadonlySet<string>): void {
    this.#tasks.counted = taskIds;
    this.#requestRound(COALESCE_MS);
  }

  async traffic(): Promise<ReadonlyMap<string, TaskTraffic>> {
    const { counted } = this.#tasks;
    const tasks = this.#tasks.attached().filter(({ task }) => counted.has(task.taskId));
    return this.#stopped ? new Map() : this.#traffic.taskTotals(tasks);
  }

  get isHolding(): boolean {
    return this.#traffic.isHolding(this.#namespaces.slices());
  }

  /** Reports whether a service is scaled to zero or waking up, so that clients may be waiting for its first task. */
  isHeld(serviceId: string): boolean {
    return this.#namespaces.slices().some(({ held }) => held.has(serviceId));
  }

  async heldConnections(): Promise<readonly HeldConnections[]> {
    if (this.#stopped) return [];
    return this.#traffic.heldConnections(this.#namespaces.slices(), this.#tasks.usedNetworks());
  }

  async close(): Promise<void> {
    await this.#stop(stoppedError());
    await this.#mesh.current?.close();
    await this.#deps.kernel.close();
  }

  protected reconcileSoon(): void {
    this.#requestRound(0);
  }

  /** Stops reconciling and rejects pending calls. The kernel state is left unchanged. */
  async #stop(reason: ShoalError): Promise<void> {
    this.#stopped = true;
    this.#verify?.cancel();
    this.#verify = undefined;
    await this.#rounds.stop();
    await this.#namespaces.cutFlows();
    for (const { reject } of this.#afterRound.splice(0)) reject(reason);
    for (const entry of this.#tasks.all()) {
      this.#tasks.delete(entry.task.taskId);
      rejectAll(entry, reason);
      await release(entry);
    }
    for (const { entry, done } of this.#leaving.splice(0)) {
      await release(entry);
      done();
    }
  }

  #leave(entry: Entry): Promise<void> {
    this.#tasks.delete(entry.task.taskId);
    rejectAll(
      entry,
      new ShoalError('cancelled', `task ${entry.task.taskId} was detached from its networks`),
    );
    return new Promise((resolve) => {
      this.#leaving.push({ entry, done: resolve });
      this.#requestRound(ATTACH_COALESCE_MS);
    });
  }

  /** Resolves after a reconciliation round that includes all changes made so far. */
  #roundDone(): Promise<void> {
    if (this.#stopped) return Promise.reject(stoppedError());
    return new Promise((resolve, reject) => {
      this.#afterRound.push({ resolve, reject });
      this.#requestRound(0);
    });
  }

  #requestRound(delayMs: number): void {
    if (!this.#stopped && this.#adopted) this.#rounds.request(delayMs);
  }

  async #round(): Promise<void> {
    const { log } = this.#deps;
    const waiting = this.#afterRound.splice(0);
    const leaving = this.#leaving.splice(0);
    const diff = this.#commitView();
    const view = this.#view.revision === 0 ? undefined : this.#view;
    let good = false;
    let fault = '';
    const { beforeApply, afterApply } = this.#deps;
    if (beforeApply !== undefined)
      await beforeApply(this.#view, diff, () => this.#tasks.attached());
    try {
      good = await this.#reconcile(view);
      if (!good) fault = this.#encryptionFault || this.#namespaces.lastError;
    } catch (error) {
      this.#invalidate();
      fault = messageOf(error);
      log.error('failed to reconcile overlay networks', { error: fault });
    }
    this.#reportFault(fault);
    afterApply?.(this.#view, diff, {
      hostAddress: this.#settings(view).hostAddress,
      hasTasks: this.#tasks.ids().length > 0,
      isApplied: good,
    });
    await this.#removeDetached(leaving);
    await this.#deps.onNames(this.#view, this.#tasks.attached(), diff);
    this.#attacher.resolveWaiters(good, fault);
    const revision = good ? view?.revision : undefined;
    // The next round need not wait for this scan of the whole conntrack table, but the stop of a backend does.
    void this.#namespaces.cutFlows().then(() => {
      for (const { resolve } of waiting) resolve();
      if (revision === undefined || revision === this.#appliedRevision) return;
      this.#appliedRevision = revision;
      for (const listener of this.#listeners) listener(revision);
    });
    if (!good) {
      this.#failedRounds += 1;
      this.#requestRound(doubledMs(this.#failedRounds, RETRY));
      return;
    }
    this.#failedRounds = 0;
    this.#mesh.current?.applied();
    if (this.#namespaces.isChecking) this.#requestRound(COALESCE_MS);
  }

  /** Applies the queued changes to the view, which then stays unchanged until the next round. */
  #commitView(): ViewDiff {
    const { dataPathPort } = this.#view;
    const diff = this.#view.commit();
    this.#namespaces.note(diff);
    const haveHostsChanged = diff.hosts.size > 0 || dataPathPort !== this.#view.dataPathPort;
    this.#isTunnelOutdated ||= haveHostsChanged;
    if (haveHostsChanged) this.#mesh.invalidate();
    return diff;
  }

  #reportFault(fault: string): void {
    if (fault === this.#fault) return;
    this.#fault = fault;
    for (const listener of this.#faultListeners) listener(fault);
  }

  /** Reconciles the kernel state. Returns true if it now matches the desired state. */
  async #reconcile(view: ViewIndex | undefined): Promise<boolean> {
    const { kernel, clock, egressPool } = this.#deps;
    const namespaces = this.#namespaces;
    const startedMs = clock.monotonicMs();
    const verifying = this.#unlisted;
    this.#unlisted = false;
    // Prepare the host again for each full check of the kernel state, because its sysctls may have been reloaded.
    if (verifying) {
      const [isOwn] = await finishAll([
        kernel.hasAddress(this.#deps.hostAddress),
        kernel.prepareHost(),
      ]);
      this.#isBehindNat = !isOwn;
    }
    const settings = this.#settings(view);
    const existing = verifying ? new Set(await kernel.namespaces()) : undefined;
    const gone = view === undefined ? [] : namespaces.choose(view, this.#tasks.usedNetworks());
    if (view !== undefined) await this.#mesh.apply(settings, view, verifying);
    await this.#applyEncryption(settings, view, verifying);
    const { isChecking } = namespaces;
    const prepareStartMs = clock.monotonicMs();
    await namespaces.prepare(settings, existing, this.#encrypts);
    const prepareMs = clock.monotonicMs() - prepareStartMs;
    await this.#attacher.attachPending(settings, existing);
    const exists = (link: ContainerPlan['interfaces'][number]) =>
      namespaces.peerLink(link) !== undefined;
    const applied = namespaces.apply(settings, view, {
      links: (networkId) => this.#tasks.localLinks(networkId, exists),
      egressLinks: this.#tasks.egressLinks(exists),
      hostPorts: this.#tasks.hostPorts(this.#view.publishedPorts),
      egressPool,
      unplannedLinks: this.#tasks.unplannedLinks(),
    });
    // Outside a full check, Shoal's own filters are in place already, so the other firewalls need not wait for them.
    const [good] = await finishAll([
      applied,
      !verifying && this.#filtersChanged && this.#allowInFirewalls(),
    ]);
    await namespaces.remove(gone);
    const isUsed = this.#tasks.ids().length > 0 || isServing(view);
    if (existing !== undefined || this.#filtersChanged) await this.#allowInFirewalls();
    if (existing !== undefined) {
      await this.#removeLeftovers(existing, view !== undefined);
      this.#unlisted ||= !good;
      this.#verifyLater(isUsed, clock.monotonicMs() - startedMs);
    } else if (isChecking) this.#verifyLater(isUsed, this.#verifyMs + prepareMs);
    else if (isUsed !== this.#isUsed) this.#verifyLater(isUsed, 0);
    this.#isUsed = isUsed;
    return good;
  }

  /** Sets up WireGuard if this host is on an encrypted network, and removes it otherwise. */
  async #applyEncryption(
    settings: HostSettings,
    view: ViewIndex | undefined,
    verifying: boolean,
  ): Promise<void> {
    const { encryption } = this.#deps;
    const isNeeded = view !== undefined && this.#namespaces.needsEncryption;
    this.#encryptionFault = '';
    if (isNeeded) {
      const verify = verifying || !this.#encrypts;
      if (!verify && !this.#isTunnelOutdated) return;
      this.#isTunnelOutdated = false;
      try {
        await encryption.apply(planTunnel(settings, view.hosts), verify);
        this.#encrypts = true;
      } catch (error) {
        // Continue, because unencrypted networks do not depend on WireGuard.
        this.#encrypts = false;
        this.#encryptionFault = messageOf(error);
        this.#deps.log.warn('failed to set up overlay network encryption', {
          error: this.#encryptionFault,
        });
      }
    } else if (view !== undefined) {
      // A previous process may have left WireGuard configured. If it did not, this costs one file lookup.
      this.#encrypts = false;
      await encryption.remove();
    }
  }

  /** Lets Shoal's traffic through other tools' firewalls, which can be installed or reloaded at any time. */
  async #allowInFirewalls(): Promise<void> {
    const { kernel, log } = this.#deps;
    this.#filtersChanged = false;
    let warnings: readonly string[];
    try {
      warnings = await kernel.allowInFirewalls();
      if (this.#mesh.current !== undefined)
        warnings = [...warnings, ...(await kernel.allowInFirewalls(MESH_LINKS))];
    } catch (error) {
      warnings = [`cannot check for third-party firewall rules: ${messageOf(error)}`];
    }
    for (const warning of warnings) {
      if (!this.#warnings.includes(warning)) log.warn(warning);
    }
    this.#warnings = warnings;
  }

  #settings(view: ViewIndex | undefined): HostSettings {
    const { nodeId } = this.#deps;
    const { mesh, dataPathAddress } = view?.hosts.get(nodeId) ?? {};
    // The managers replace an address that another node has too.
    const isReplaced = mesh !== undefined && dataPathAddress !== mesh.endpoint;
    const dataPathPort = view?.dataPathPort || DEFAULT_DATA_PATH_PORT;
    return {
      nodeId,
      hostAddress: isReplaced ? meshAddress(mesh) : this.#deps.hostAddress,
      meshPhase: mesh?.phase,
      isBehindNat: this.#isBehindNat,
      dataPathPort,
      families: this.#deps.families ?? [IPV4, IPV6],
      blocksEgress: view?.blocksEgress ?? false,
      keptPorts: this.#keptPorts,
      mtu: this.#view.mtu,
    };
  }

  /**
   * Removes Shoal namespaces that are no longer needed. Those of overlay networks are removed only once the managers'
   * network state is known (`hasView`).
   */
  async #removeLeftovers(existing: ReadonlySet<string>, hasView: boolean): Promise<void> {
    const wanted = new Set([
      ...this.#namespaces.names(),
      ...this.#tasks.ids().map(taskNamespace),
      // Network state that was saved before a crash may lack the network that a container joined most recently.
      ...[...this.#tasks.usedNetworks()].map(networkNamespace),
    ]);
    const left = [...existing].filter(
      (name) => !wanted.has(name) && (hasView || name.startsWith(TASK_NAMESPACE_PREFIX)),
    );
    if (left.length === 0) return;
    this.#deps.log.info('removing unused network namespaces', { count: left.length });
    await this.#deps.kernel.removeNamespaces(left);
  }

  /**
   * Removes the namespaces and port reservations of detached tasks. Reconciliation has already removed their routes.
   */
  async #removeDetached(leaving: readonly { entry: Entry; done: () => void }[]): Promise<void> {
    if (leaving.length === 0) return;
    // Skip tasks that have been attached again in the meantime.
    const left = leaving.filter(({ entry }) => !this.#tasks.has(entry.task.taskId));
    const gone = left.flatMap(({ entry }) =>
      entry.task.guest === undefined ? [entry.task.taskId] : [],
    );
    try {
      await this.#detachStandalone(left.flatMap(({ entry }) => entry.task.guest ?? []));
      await this.#deps.kernel.removeNamespaces(gone.map(taskNamespace));
    } catch (error) {
      this.#unlisted = true;
      this.#deps.log.warn('failed to remove network namespaces, will retry', {
        error: messageOf(error),
      });
    }
    for (const { entry, done } of leaving) {
      await release(entry);
      done();
    }
  }

  /** Removes only the overlay interfaces of standalone containers, which may keep running. */
  async #detachStandalone(guests: readonly StandaloneLink[]): Promise<void> {
    const problems = await this.#deps.kernel.configureContainers(
      guests.map(({ namespace, interfaceName }) => ({
        namespace,
        lines: [`link del ${interfaceName}`],
      })),
    );
    for (const [index, problem] of problems.entries()) {
      if (problem === undefined) continue;
      // Usually the container has exited and the link was deleted with its namespace.
      this.#deps.log.debug(
        'failed to remove a network interface, which probably no longer exists',
        {
          ...guests[index],
          problem,
        },
      );
    }
  }

  /** Discards the cached kernel state, so that the next round reads it again. */
  #invalidate(): void {
    this.#unlisted = true;
    this.#namespaces.invalidate();
  }

  /** Makes the next rounds compare the kernel with its cached state. */
  #recheck(): void {
    this.#unlisted = true;
    this.#namespaces.recheck();
  }

  #verifyLater(isUsed: boolean, lastMs: number): void {
    if (this.#stopped) return;
    const minIntervalMs = isUsed ? VERIFY_MS : VERIFY_UNUSED_MS;
    this.#verifyMs = lastMs;
    this.#verify?.cancel();
    this.#verify = this.#deps.clock.after(Math.max(minIntervalMs, lastMs * VERIFY_SHARE), () => {
      this.#recheck();
      this.#requestRound(0);
    });
  }
}

/**
 * Reports whether any service may be using an overlay network. Until the managers' network state is known, networks
 * from before the daemon's restart may be in use.
 */
function isServing(view: ViewIndex | undefined): boolean {
  return view?.isServing ?? true;
}

function noIpv4Error(address: string): ShoalError {
  return new ShoalError(
    'failed-precondition',
    `overlay networks require IPv4 between nodes, but the data path address of this node is ${address}: rejoin the cluster with an IPv4 --data-path-addr`,
  );
}

function stoppedError(): ShoalError {
  return new ShoalError('unavailable', 'overlay networking on this node has been shut down');
}
