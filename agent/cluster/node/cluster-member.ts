import { within } from '../../../shared/async/within.ts';
import { type Clock, sleep } from '../../../shared/clock.ts';
import { isShoalError, messageOf, ShoalError } from '../../../shared/errors.ts';
import type {
  BackupMessage,
  ClusterInfo,
  UnlockKey,
} from '../../../shared/gen/shoal/v1/control.ts';
import type {
  LogSubscriptionChange,
  SessionUpdate,
} from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { Network } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Log } from '../../../shared/log.ts';
import type { IdentityHolder, IdentitySource, TlsIdentity } from '../../../shared/pki/identity.ts';
import type { AddressFollower } from '../../network/floating/follower.ts';
import type { ClusterLinks } from '../../network/guests/cluster-links.ts';
import type { DataPlane } from '../../network/model/types.ts';
import type { MaintenanceFollower } from '../maintenance/follower.ts';
import { RebootReadiness } from '../maintenance/reboot-readiness.ts';
import type { ProxyController } from '../proxy/controller.ts';
import type { ManagerDirectory } from '../session/managers.ts';
import type { Session, SessionHandler } from '../session/types.ts';
import type { TaskManager } from '../task/manager.ts';
import type { ClusterVolumes } from '../volumes/cluster-volumes.ts';
import type { Admission } from './admission.ts';
import type { InboundMonitor } from './inbound.ts';
import type { Watch } from './incarnation.ts';
import type { Member } from './membership-ports.ts';
import type { MoveImages } from './move-images.ts';
import type { NodeObserver } from './observer.ts';
import type { QuorumView } from './quorum.ts';
import type { NodeRecord } from './record.ts';
import type { CertificateRenewer } from './renewal.ts';
import { RoleReconciler } from './role-reconciler.ts';
import type { ServiceImageKeeper } from './service-images.ts';
import { followUnlockKey } from './unlock-key.ts';

/** The manager process on a manager node. */
export interface LocalManager {
  /** Starts the process, which loads its code and then waits for `start`. It uses no port and no data until then. */
  preload(): void;
  start(): void;
  /** Reports whether the process accepts connections. */
  isListening(): Promise<boolean>;
  /** Sends SIGTERM and waits for the exit. The manager's data stays on disk. */
  stop(): Promise<void>;
  /** Returns the last exit status if the process has exited since `start`. It is restarted automatically. */
  ended(): string | undefined;
  /** Returns the CPU time that the process has used or waited for. */
  demandMs(): number;
  /** Stops supervising the process and leaves it running. */
  release(): Promise<void>;
  clusterInfo(signal: AbortSignal): Promise<ClusterInfo>;
  /** Yields the cluster's current unlock key and every later one. An empty key means that autolock is off. */
  followUnlockKey(signal: AbortSignal): AsyncIterable<UnlockKey>;
  quorum(signal: AbortSignal): Promise<QuorumView>;
  isVoter(signal: AbortSignal): Promise<boolean>;
  backup(signal: AbortSignal): AsyncIterable<BackupMessage>;
  /** Removes this node from the Raft group. */
  resign(signal: AbortSignal): Promise<void>;
}

export type ClusterMemberDeps = Readonly<{
  record: NodeRecord;
  /** Creates this host's manager process from the node's current membership record, without starting the process. */
  createManager(): LocalManager;
  /** Deletes the manager's data on disk. */
  clearManager(): Promise<void>;
  /** The address at which the agent opens a session to the manager that `createManager` creates. */
  localTarget: string;
  identity: IdentityHolder;
  session: Session & { start(): void; moveToLocal(): void; readonly manager: string | undefined };
  managers: ManagerDirectory;
  tasks: TaskManager;
  dataPlane: DataPlane;
  proxy: Pick<
    ProxyController,
    'adopt' | 'onApplied' | 'isSettled' | 'problem' | 'remove' | 'close'
  >;
  volumes: Pick<ClusterVolumes, 'assignments' | 'claimedPath' | 'usage' | 'releaseAll' | 'close'>;
  /** Returns the images of the tasks that would fail over to this node. */
  standbyImages(): readonly string[];
  moveImages: Pick<MoveImages, 'fetch' | 'references'>;
  /** Attachments of standalone containers to cluster networks. */
  guests: Pick<ClusterLinks, 'setAttachments' | 'leave'>;
  images: Readonly<{ findByName: Member['findImage']; close(): Promise<void> }>;
  serviceImages: Pick<
    ServiceImageKeeper,
    'receive' | 'seen' | 'disconnected' | 'run' | 'releaseAll'
  >;
  maintenance: Pick<MaintenanceFollower, 'update' | 'close'>;
  addresses: Pick<AddressFollower, 'update' | 'setCurrent' | 'seen' | 'remove' | 'close'>;
  clusterVolumeNames: Member['clusterVolumeNames'];
  servicesOfVolume: Member['servicesOfVolume'];
  publishLogs(change: LogSubscriptionChange): void;
  /** Reports changes of this host's volume drivers, routes, disk pressure and listening ports to the managers, until the signal aborts. */
  followHost(signal: AbortSignal): Promise<void>;
  /** Reports the last writes to unwritten volumes when shoald stops. See `volume-reporter.ts`. */
  volumeReport: Readonly<{ flush(): Promise<void>; continueAfterClose(): void }>;
  inbound: Pick<InboundMonitor, 'problem' | 'check' | 'run'>;
  /** Undefined unless the node is new. */
  admission: Admission | undefined;
  /** Returns why the node cannot serve a route or a published port that other nodes can. */
  servingProblem(): string | undefined;
  observer: NodeObserver;
  /** Returns the CPU time that this process has used or waited for. */
  ownDemandMs(): number;
  meshPeers?: Member['meshPeers'];
  /** Samples the load of tasks, and reports connection attempts to services that are scaled to zero. */
  loadReporter: { refresh(): void; close(): Promise<void> };
  certificates: Pick<CertificateRenewer, 'update' | 'refused' | 'run'>;
  /** Encrypts the TLS key on disk with `key`, or decrypts it if `key` is undefined. */
  setUnlockKey(key: Uint8Array | undefined): Promise<void>;
  /** Asks a manager for a new certificate and saves it. */
  renew(signal: AbortSignal): Promise<TlsIdentity>;
  /** Calls `onAdmitted` once this server may open a session, and ends with the signal. See `incarnation.ts`. */
  watchIncarnation(
    events: Pick<Watch, 'refused' | 'onAdmitted'>,
    signal: AbortSignal,
  ): Promise<void>;
  /** Called when the cluster has removed this node. */
  onRemoved(): void;
  /** Saves the node's membership record for the next start of the daemon. */
  remember(record: NodeRecord): Promise<void>;
  clock: Clock;
  log: Log;
}>;

/** Time for which a leaving node waits for its tasks before it shuts down their cluster volumes. */
const STOP_TASKS_MS = 60_000;

/** Removes the tasks of a node that leaves its cluster, and shuts down its cluster volumes. Their data is kept. */
export async function removeTasksAndVolumes(
  tasks: Readonly<{ removeAll(): Promise<void> }>,
  volumes: Pick<ClusterVolumes, 'releaseAll' | 'close'>,
  clock: Clock,
): Promise<void> {
  // A task on a frozen volume cannot exit until the volume has been shut down.
  const removed = tasks.removeAll();
  await within(clock, STOP_TASKS_MS, removed);
  await volumes.releaseAll();
  await removed;
  await volumes.close();
}
const LEADER_PROBE_MS = 1_000;
const POLL_MS = 20;
const LISTEN_POLL_MS = 5;
const LISTEN_TIMEOUT_MS = 2_000;

/** Runs the components that this host needs because it is in a cluster. */
export class ClusterMember implements Member {
  readonly #deps: ClusterMemberDeps;
  readonly #shutdown = new AbortController();
  readonly #roles: RoleReconciler;
  readonly #reboot: RebootReadiness;
  #record: NodeRecord;
  #manager: LocalManager | undefined;
  /** The process of a joining manager while the node checks its paths. */
  #preloaded: LocalManager | undefined;
  #saving: Promise<void> = Promise.resolve();
  #managerStarted: Promise<void> | undefined;
  #hasSession = false;
  #connected = Promise.withResolvers<void>();
  #demoted = Promise.withResolvers<void>();
  #onSuperseded: (() => void) | undefined;
  #background: Promise<unknown> | undefined;

  constructor(deps: ClusterMemberDeps) {
    this.#deps = deps;
    this.#record = deps.record;
    this.#reboot = new RebootReadiness(deps.proxy, deps.record.isRebooting === true);
    const { identity, renew, clock, log } = deps;
    const isRunning = () => this.#manager !== undefined;
    this.#roles = new RoleReconciler({
      nodeId: deps.record.nodeId,
      identity,
      renew,
      manager: {
        get isRunning() {
          return isRunning();
        },
        start: () => this.#startManager(),
        retire: () => this.#retireManager(),
      },
      clock,
      log,
    });
  }

  /**
   * Returns the session handler, which dispatches messages from the managers to this node's components, such as the
   * task manager.
   */
  static handler(member: () => ClusterMember): SessionHandler {
    return {
      assignments: (change) => {
        member().#deps.addresses.setCurrent(true);
        const { tasks, guests, volumes } = member().#deps;
        volumes.assignments(change);
        tasks.assignments(change);
        guests.setAttachments(tasks.attachments.byId, tasks.attachments.revision);
        member().#deps.loadReporter.refresh();
      },
      update: (update) => member().#update(update),
      seen: (atMs) => {
        member().#deps.tasks.seen(atMs);
        member().#deps.serviceImages.seen(atMs);
        member().#deps.addresses.seen(atMs);
      },
      logs: (change) => member().#deps.publishLogs(change),
      images: (message) => member().#deps.serviceImages.receive(message),
      connected: (isConnected) => {
        member().#hasSession = isConnected;
        member().#deps.addresses.setCurrent(false);
        member().observer.setConnected(isConnected);
        member().#deps.tasks.setConnected(isConnected);
        member().#deps.dataPlane.mesh?.setConnected(isConnected);
        if (isConnected) member().#connected.resolve();
        else member().#deps.serviceImages.disconnected();
      },
      onRemoved: () => member().#deps.onRemoved(),
      refused: () => member().#deps.certificates.refused(),
      superseded: () => member().#onSuperseded?.(),
    };
  }

  get record(): NodeRecord {
    return this.#record;
  }

  get identity(): IdentitySource {
    return this.#deps.identity;
  }

  /** Adopts the running tasks and then opens the session with a manager. */
  async start(): Promise<void> {
    const { session, tasks, dataPlane, proxy, certificates, loadReporter, identity, log } =
      this.#deps;
    if (this.#record.role === 'manager') {
      // If the saved role is manager but the certificate's role is worker, the leader has removed this node from the
      // Raft group and shoald exited before it stopped the manager process. Do not restart that manager. It could never
      // rejoin, and the agent's session would wait for it.
      if (identity.current().holder.role === 'manager') this.#runManager();
      else await this.#retireManager();
    }
    // With the default port, adoption would recreate the VXLAN devices of a cluster that uses another port.
    tasks.setDataPathPort(this.#record.dataPathPort);
    if (this.#record.isDrill) tasks.blockEgress();
    await proxy.adopt();
    await tasks.adopt();
    proxy.onApplied((revision) => session.applied(revision));
    dataPlane.onApplied(() => loadReporter.refresh());
    dataPlane.onFault((reason) => session.networkFault(reason));
    const { signal } = this.#shutdown;
    this.#managerStarted = this.#awaitManager(signal);
    this.#background = Promise.all(
      [
        certificates.run(signal),
        this.#roles.run(signal),
        this.#managerStarted.then(() => {
          const refused = () =>
            new Promise<void>((resolve) => {
              this.#onSuperseded = resolve;
            });
          return this.#deps.watchIncarnation(
            { refused, onAdmitted: () => session.start() },
            signal,
          );
        }),
        this.#managerStarted.then(() => this.#followUnlockKey(signal)),
        tasks.fallBackToSaved(signal),
        this.#deps.followHost(signal),
        this.#checkPaths(signal),
        this.#deps.serviceImages.run(signal),
      ].map((loop) =>
        loop.catch((error: unknown) => {
          if (!signal.aborted)
            log.error('cluster background loop failed', { error: messageOf(error) });
        }),
      ),
    );
  }

  async ready(signal: AbortSignal): Promise<void> {
    const { clock } = this.#deps;
    await this.#managerStarted;
    while (this.#manager !== undefined) {
      try {
        await this.#manager.clusterInfo(signal);
        break;
      } catch (error) {
        if (!isShoalError(error)) throw error;
        if (signal.aborted) throw error;
        this.#throwIfExited(error);
      }
      await sleep(clock, POLL_MS, signal);
    }
    await Promise.race([
      this.#connected.promise,
      new Promise<never>((_, reject) => {
        signal.addEventListener('abort', () => reject(signal.reason), { once: true });
      }),
    ]);
  }

  async admitted(signal: AbortSignal): Promise<void> {
    const { admission } = this.#deps;
    while (admission?.isPending) {
      this.#throwIfExited(undefined);
      await admission.changed(POLL_MS, signal);
    }
  }

  joinProblem(): string | undefined {
    return this.#deps.admission?.problem;
  }

  demandMs(): number {
    // A blocked node only repeats its probes, which on a busy host would look like work and extend the wait.
    const isStarting = this.#record.isJoining && !this.#deps.admission?.isBlocked;
    const ownMs = isStarting ? this.#deps.ownDemandMs() : 0;
    return ownMs + (this.#manager?.demandMs() ?? 0);
  }

  async clusterInfo(signal: AbortSignal): Promise<ClusterInfo | undefined> {
    return this.#manager?.clusterInfo(signal);
  }

  async isFollowingLeader(signal: AbortSignal): Promise<boolean> {
    // A manager ends its sessions when it has lost the leader.
    if (this.#deps.session.manager === this.#deps.localTarget) return true;
    const limit = AbortSignal.any([signal, AbortSignal.timeout(LEADER_PROBE_MS)]);
    return this.#isVoter(limit).catch(() => false);
  }

  async quorum(signal: AbortSignal): Promise<QuorumView | undefined> {
    return this.#manager?.quorum(signal);
  }

  demoted(): Promise<void> {
    return this.#record.role === 'worker' ? Promise.resolve() : this.#demoted.promise;
  }

  backup(signal: AbortSignal): AsyncIterable<BackupMessage> | undefined {
    return this.#manager?.backup(signal);
  }

  warnings(): readonly string[] {
    const { dataPlane, admission, inbound, proxy, tasks } = this.#deps;
    return [
      ...dataPlane.warnings,
      ...(tasks.routesProblem === undefined ? [] : [tasks.routesProblem]),
      ...[admission ?? { problem: undefined }, inbound, proxy].flatMap(
        ({ problem }) => problem ?? [],
      ),
    ];
  }

  proxyProblem(): string | undefined {
    return this.#deps.proxy.problem;
  }

  servingProblem(): string | undefined {
    // Only a leader ends a planned reboot, but a node that has found none serves its visitors again.
    const reboot = this.observer.hasStartedAlone ? undefined : this.#reboot.problem();
    return reboot ?? this.#deps.servingProblem();
  }

  get observer(): NodeObserver {
    return this.#deps.observer;
  }

  async inboundProblem(recheck?: AbortSignal): Promise<string | undefined> {
    const { inbound } = this.#deps;
    if (recheck !== undefined) await inbound.check(recheck);
    return inbound.problem;
  }

  meshPeers() {
    return this.#deps.meshPeers?.();
  }

  taskImages(): readonly string[] {
    const { tasks, standbyImages, moveImages } = this.#deps;
    return [...tasks.images(), ...standbyImages(), ...moveImages.references()];
  }

  fetchMoveImage(taskId: string, signal: AbortSignal): Promise<void> {
    return this.#deps.moveImages.fetch(taskId, signal);
  }

  networks(): readonly Network[] {
    return this.#deps.tasks.networks();
  }

  networkPeers(networkId: string) {
    return this.#deps.tasks.networkPeers(networkId);
  }

  expectRestart(containerId: string): boolean {
    return this.#deps.tasks.expectRestart(containerId);
  }

  clusterVolumePresence() {
    if (this.#record.hasClusterVolumes !== false) return 'possible';
    return this.#hasSession ? 'none' : 'none-before';
  }

  claimedPath(volumeId: string, signal: AbortSignal): Promise<string> {
    return this.#deps.volumes.claimedPath(volumeId, this.#deps.clock, signal);
  }

  volumeUsage(volumeId: string) {
    return this.#deps.volumes.usage(volumeId);
  }

  clusterVolumeNames(names: readonly string[]) {
    return this.#deps.clusterVolumeNames(names);
  }

  servicesOfVolume(name: string) {
    return this.#deps.servicesOfVolume(name);
  }

  findImage(name: string, signal: AbortSignal) {
    return this.#deps.images.findByName(name, signal);
  }

  managers() {
    return this.#deps.managers.all();
  }

  async resign(signal: AbortSignal): Promise<void> {
    if (this.#manager === undefined) return;
    // Notify the managers of the leave first, while the session's manager is still a Raft member. The node is then
    // marked as down immediately instead of after a timeout.
    await this.#deps.session.goodbye('leaving the cluster');
    await this.#manager.resign(signal);
  }

  async tearDown(): Promise<void> {
    const { session, tasks, dataPlane, loadReporter } = this.#deps;
    await session.goodbye('leaving the cluster');
    this.#shutdown.abort();
    await this.#background; // Let a role change in progress finish first.
    await loadReporter.close();
    await this.#deps.images.close();
    await session.close();
    this.#deps.maintenance.close();
    await this.#deps.addresses.remove();
    await this.#deps.proxy.remove();
    await removeTasksAndVolumes(tasks, this.#deps.volumes, this.#deps.clock);
    await this.#deps.serviceImages.releaseAll();
    this.#deps.guests.leave(true);
    await dataPlane.removeAll();
    await dataPlane.close();
    await this.#takePreloaded()?.stop();
    await this.#manager?.stop();
    await this.#saving;
  }

  async close(): Promise<void> {
    const { session, dataPlane, loadReporter, volumeReport } = this.#deps;
    await volumeReport.flush();
    this.#shutdown.abort();
    await this.#background;
    await loadReporter.close();
    await this.#deps.images.close();
    await session.close();
    await this.#deps.tasks.close();
    this.#deps.maintenance.close();
    await this.#deps.addresses.close();
    await this.#deps.proxy.close();
    await this.#deps.volumes.close();
    this.#deps.guests.leave(false);
    await dataPlane.close();
    await this.#takePreloaded()?.stop();
    await this.#manager?.stop();
    await this.#saving;
    volumeReport.continueAfterClose();
  }

  /**
   * Waits briefly until a starting manager accepts connections. A gRPC channel that tried earlier would back off, and
   * notice the manager late.
   */
  async #awaitManager(signal: AbortSignal): Promise<void> {
    const { clock } = this.#deps;
    const manager = this.#manager;
    const untilMs = clock.monotonicMs() + LISTEN_TIMEOUT_MS;
    while (manager !== undefined && !signal.aborted && clock.monotonicMs() < untilMs) {
      if (manager.ended() !== undefined || (await manager.isListening())) return;
      await sleep(clock, LISTEN_POLL_MS);
    }
  }

  #throwIfExited(cause: unknown): void {
    const end = this.#manager?.ended();
    if (end === undefined) return;
    // A manager exits with 0 when the leader has removed it because it never responded.
    const reason = end.startsWith('code=0 ') ? this.joinProblem() : undefined;
    const why = `the manager process exited during startup (${end}): see the shoald log for details`;
    throw new ShoalError('unavailable', reason ?? why, { cause });
  }

  /** Monitors whether other nodes reach this one, and admits a new node. */
  async #checkPaths(signal: AbortSignal): Promise<void> {
    const { admission, inbound, session, identity, createManager } = this.#deps;
    if (admission === undefined) return inbound.run(signal);
    if (this.#manager === undefined && identity.current().holder.role === 'manager') {
      this.#preloaded = createManager();
      this.#preloaded.preload();
    }
    const hasSettings = Promise.withResolvers<void>();
    const steps = {
      startChecks: () => hasSettings.resolve(),
      takeRole: (update: SessionUpdate) => this.#roles.update(update),
      isVoter: (until: AbortSignal) => this.#isVoter(until),
      save: async () => {
        await this.#takePreloaded()?.stop(); // The node can have been demoted.
        await this.#remember({ isJoining: undefined });
        if (this.#manager !== undefined) session.moveToLocal();
      },
    };
    await Promise.all([
      admission.run(steps, signal),
      hasSettings.promise.then(() => inbound.run(signal)),
    ]);
  }

  async #isVoter(signal: AbortSignal): Promise<boolean> {
    const manager = this.#manager;
    // A gRPC channel that tried before the manager listens would back off.
    if (manager === undefined || !(await manager.isListening())) return false;
    return manager.isVoter(signal).catch((error: unknown) => {
      if (isShoalError(error)) return false;
      throw error;
    });
  }

  #followUnlockKey(signal: AbortSignal): Promise<void> {
    const { setUnlockKey, clock, log } = this.#deps;
    const follow = (until: AbortSignal) => this.#manager?.followUnlockKey(until);
    return followUnlockKey({ follow, setUnlockKey, clock, log }, signal);
  }

  #runManager(): void {
    const { createManager, managers, localTarget } = this.#deps;
    this.#manager = this.#takePreloaded() ?? createManager();
    this.#manager.start();
    managers.setLocal(localTarget);
  }

  #takePreloaded(): LocalManager | undefined {
    const preloaded = this.#preloaded;
    this.#preloaded = undefined;
    return preloaded;
  }

  /** Starts the manager after a promotion. The role is saved first, so that the manager also starts after a crash. */
  async #startManager(): Promise<void> {
    await this.#deps.clearManager(); // Data from an earlier membership must never be reused.
    await this.#remember({ role: 'manager' });
    this.#runManager();
  }

  /** Stops the manager after a demotion. The role is saved last, so that the steps are repeated after a crash. */
  async #retireManager(): Promise<void> {
    this.#deps.managers.setLocal(undefined);
    // Even if this process started no manager, a previous one may have left one running.
    await (this.#manager ?? this.#deps.createManager()).stop();
    await this.#deps.clearManager();
    await this.#remember({ role: 'worker' });
    this.#manager = undefined;
    this.#demoted.resolve();
    this.#demoted = Promise.withResolvers<void>();
  }

  #update(update: SessionUpdate): void {
    const { tasks, certificates, admission, log } = this.#deps;
    admission?.update(update);
    if (admission?.hasPaths !== false) this.#roles.update(update);
    certificates.update(update);
    this.#reboot.update(update.node);
    this.#deps.maintenance.update(update);
    this.#deps.addresses.update(update);
    tasks.setDataPathPort(update.dataPathPort);
    if (update.drill) tasks.blockEgress();
    const { imagePolicy, hostUsers, unreachableNodeIds } = update;
    tasks.setUnreachableNodes(unreachableNodeIds);
    const managers = update.managers.map(({ nodeId, address }) => ({ nodeId, address }));
    this.#remember({
      ...(managers.length > 0 && { managers }),
      ...(imagePolicy && { imagePolicy }),
      ...(hostUsers && { hostUsers }),
      hasClusterVolumes: update.hasClusterVolumes,
      servesTokenApi: update.servesTokenApi,
      servesDashboard: update.servesDashboard,
      ...(update.drill && { isDrill: true }),
      isUnreachable: unreachableNodeIds.includes(this.#record.nodeId) || undefined,
      isRebooting: this.#reboot.isRebooting || undefined,
      dataPathPort: update.dataPathPort || this.#record.dataPathPort,
    }).catch((error) =>
      log.warn('failed to save the cluster settings received from the managers', {
        error: messageOf(error),
      }),
    );
  }

  /**
   * Updates and saves the node's membership record. Writes are serialized, and each stores the whole record as it is at
   * that time.
   */
  #remember(change: Partial<NodeRecord>): Promise<void> {
    this.#record = { ...this.#record, ...change };
    const saved = this.#saving.then(() => this.#deps.remember(this.#record));
    this.#saving = saved.catch(() => undefined);
    return saved;
  }
}
