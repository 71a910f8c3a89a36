import { Backoff } from '../../../../shared/async/backoff.ts';
import { Limiter } from '../../../../shared/async/limiter.ts';
import type { Clock, Timer } from '../../../../shared/clock.ts';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import type { ProxySample } from '../../../../shared/gen/shoal/v1/ingress.ts';
import type { Log } from '../../../../shared/log.ts';
import type { HeldConnections } from '../../model/types.ts';
import type { ProxyUpdate, TaskCounters } from '../types.ts';
import { ACCESS_LOG_KEY } from './access-log.ts';
import { BackendPool } from './backend-pool.ts';
import { DEFAULT_CERTIFICATE, defaultCertificateOf } from './certificate-list.ts';
import { Certificates } from './certificates.ts';
import { baseConfig, type ProcessOptions, renderFiles } from './config.ts';
import { DesiredState } from './desired-state.ts';
import type { Digest } from './effect.ts';
import { CLOSE_GATE, GATE_KEY } from './gate-rules.ts';
import { watchWorker } from './liveness.ts';
import { Master } from './master.ts';
import { Meter } from './meter.ts';
import { QueueLoop, type QueueLoopOptions } from './queue-loop.ts';
import { luaScript } from './rules.ts';
import {
  applyChanges,
  deleteIdleServers,
  type Run,
  readServerCounters,
  readWorker,
  type Session,
  type Sockets,
  type WorkerState,
} from './runtime-api.ts';
import type { Capacity } from './staging.ts';
import type { Tables } from './tables.ts';
import type { Files, Haproxy, ProxyProcess } from './types.ts';
import { requireSupported } from './version.ts';
import { replayableConnections, type TaskConnection } from './waiting-requests.ts';

type Options = Omit<ProcessOptions, 'haproxy'> &
  QueueLoopOptions &
  Readonly<{
    process: ProxyProcess;
    sockets: Sockets;
    files: Files;
    digest: Digest;
    /** Aborts the connections at the proxy's sockets, and returns their number. */
    abort: (connections: readonly TaskConnection[]) => Promise<number>;
    onHeld: () => void;
    onProblem: (problem: string | undefined) => void;
    clock: Clock;
    log: Log;
  }>;

type Desired = Readonly<{ state: DesiredState; certificates: Certificates }>;

/** The configuration that a binary gets. `version` identifies the rules, which can change in an upgrade. */
type Target = Readonly<{ config: ProcessOptions; version: string; binary: string }>;

/** A reload in progress. `session` leads to the old worker, and `tables` is what the new worker loads. */
type Reload = Readonly<{
  session: Session;
  tables: Tables;
  target: Target;
  error: Promise<unknown>;
}>;

/** Writing the files takes time in proportion to all routes, so one write covers the changes of this period. */
const SAVE_DELAY_MS = 1000;
/** A reload frees the entries of unused allow lists when they exceed the used ones by this number. */
const MAX_UNUSED_ENTRIES = 100_000;
/**
 * HAProxy 2.6 leaks about 45 KiB for each certificate that is removed at run time. A reload frees
 * that memory when the removed certificates exceed the used ones by this number.
 */
const MAX_REMOVED_CERTIFICATES = 100;

/**
 * Keeps an HAProxy process in the desired state. Updates, samples and short steps of slow work take turns in one queue. A
 * new worker loads outside the queue, while the old one receives the updates.
 */
export class HaproxyController implements Haproxy {
  readonly #options: Options;
  readonly #master: Master;
  readonly #meter: Meter;
  readonly #requestQueues: QueueLoop;
  readonly #run: Run;
  readonly #queue = new Limiter(1);
  readonly #closing = new AbortController();
  readonly #recoveryDelay = new Backoff({ firstMs: 10, lastMs: 10_000 });
  readonly #saveRetryDelay = new Backoff({ firstMs: 250, lastMs: 30_000 });
  readonly #reloadRetryDelay = new Backoff({ firstMs: 1000, lastMs: 60_000 });
  /** The rules of the desired tables and the files. */
  #target: Target | undefined;
  #desired: Desired | undefined;
  /** Undefined while the worker's state is unknown. */
  #worker: WorkerState | undefined;
  /** The connection to `#worker`. Opening one for each sample would cost more than the sample. */
  #session: Session | undefined;
  #reload: Reload | undefined;
  /** After a failed reload, the time of the next attempt. */
  #reloadAtMs = 0;
  #slowWork: Promise<unknown> | undefined;
  #watchdog: Promise<void> | undefined;
  #unfollow: (() => void) | undefined;
  /** Set while the files are outdated. */
  #saveTimer: Timer | undefined;
  #recoveryTimer: Timer | undefined;
  #isGateClosed = false;
  #isReloadRequested = false;
  #isClosed = false;

  constructor(options: Options) {
    this.#options = options;
    this.#master = new Master(options);
    this.#meter = new Meter(
      options.clock,
      (backend) => this.#desired?.state.useOf(backend),
      () => this.#target?.config.haproxy,
    );
    this.#run = async (commands) => {
      if (commands.length === 0) return [];
      const session = this.#reload?.session ?? this.#session;
      if (session === undefined) return options.sockets.run(options.layout.workerSocket, commands);
      return session.run(commands).catch((error: unknown) => {
        this.#closeSession();
        throw error;
      });
    };
    this.#requestQueues = new QueueLoop(options, {
      run: this.#run,
      inTurn: (work) => this.#queue.run(work),
      isReady: () => this.#worker !== undefined && this.#reload === undefined,
      taskOf: (backend, server) => this.#desired?.state.taskOf(backend, server),
    });
  }

  get isBusy(): boolean {
    return this.#slowWork !== undefined;
  }

  async apply(update: ProxyUpdate, waitFor: 'tasks' | 'all' = 'all'): Promise<void> {
    await this.#queue.run(async () => {
      if (this.#isClosed) throw new ShoalError('unavailable', 'the HTTP proxy is closed');
      this.#desired ??= await this.#adopt();
      this.#desired.state.update(update, this.#worker && this.#capacityOf(this.#worker));
      this.#desired.certificates.update(update);
      await this.#reconcile(this.#desired);
      await this.#repeatRequests(update);
    });
    const done = this.#startSlowWork();
    const error = waitFor === 'all' ? await done : undefined;
    if (error !== undefined) throw error;
  }

  sample(): Promise<ProxySample> {
    return this.#queue.run(async () => {
      const worker = this.#worker;
      if (worker !== undefined) {
        // The worker's notifications of new traffic and of held requests can be lost.
        this.#requestQueues.notice(await this.#meter.read(this.#run));
        if (this.#meter.hasHeld) this.#options.onHeld();
        await deleteIdleServers(this.#run, worker);
      }
      return this.#meter.takeSample(this.#requestQueues.takeWindows());
    });
  }

  taskCounters(serviceIds: readonly string[]): Promise<TaskCounters[]> {
    return this.#queue.run(async () => {
      const state = this.#worker && this.#desired?.state;
      const servers = serviceIds.flatMap((serviceId) =>
        (state?.plansOf(serviceId) ?? []).flatMap(({ route, tasks }) =>
          Array.from(tasks, ([key, taskId]) => ({ key, serviceId, taskId, route: route.name })),
        ),
      );
      const counters = await readServerCounters(
        this.#run,
        servers.map(({ key }) => key),
      );
      // A task has a second server if the route's WebSockets have their own backend.
      const sums = new Map<string, TaskCounters>();
      for (const { key, ...task } of servers) {
        const found = counters.get(key);
        if (found === undefined) continue;
        const id = `${task.taskId}/${task.route}`;
        const { begun = 0, responses = 0, current = 0 } = sums.get(id) ?? {};
        sums.set(id, {
          ...task,
          begun: begun + found.begun,
          responses: responses + found.responses,
          current: current + found.current,
        });
      }
      return [...sums.values()];
    });
  }

  heldRequests(): Promise<readonly HeldConnections[]> {
    return this.#queue.run(async () => (this.#worker ? this.#meter.heldRequests(this.#run) : []));
  }

  closeConnections(): void {
    this.#isReloadRequested = true;
    void this.#startSlowWork();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#requestQueues.close();
    await this.#queue.run(async () => {
      // A failure is logged, and the next shoald repeats the reload.
      await this.#finishReload().catch((error: unknown) => this.#report(error));
      this.#closing.abort();
      this.#recoveryTimer?.cancel();
      this.#disconnect();
      if (this.#saveTimer !== undefined) this.#trySave();
    });
    await Promise.all([this.#slowWork, this.#watchdog]);
  }

  /** Moves the safe requests that wait for silent hosts to other tasks. After a failure, they wait until their task is gone. */
  async #repeatRequests({ services }: ProxyUpdate): Promise<void> {
    const { abort, log } = this.#options;
    if (this.#worker === undefined) return;
    const addresses = new Set(services.values().flatMap((each) => each?.silentAddresses ?? []));
    try {
      const connections = await replayableConnections(this.#run, this.#worker, addresses);
      if (connections.length === 0) return;
      const count = await abort(connections);
      log.info('repeating the requests that wait for a silent node', { connections: count });
    } catch (error) {
      log.warn('cannot repeat the requests that wait for a silent node', {
        error: messageOf(error),
      });
    }
  }

  /** Takes over the backend assignments and the certificates of a running process, if there is one. */
  async #adopt(): Promise<Desired> {
    const { layout, digest, log } = this.#options;
    this.#target = await this.#installedTarget();
    const isSilent = () => this.#master.isSilent();
    // The slow work also notices a new binary or library, and repeats a failed reload.
    const onPassed = () => void this.#startSlowWork();
    this.#watchdog ??= watchWorker({ ...this.#options, isSilent, onPassed }, this.#closing.signal);
    const worker = (await this.#master.hasWorker())
      ? await readWorker(this.#run, layout)
      : undefined;
    const backends = Number(worker?.loaded.get('backends')) || 0;
    const pool = new BackendPool(backends, worker?.tables.of('owners'));
    const state = new DesiredState(pool, digest, log);
    const installed = new Map(
      [...(worker?.tables.of('certificates') ?? [])].filter(([host]) =>
        worker?.certificates.has(layout.certificate(host)),
      ),
    );
    return { state, certificates: new Certificates(this.#options, state.tables, installed) };
  }

  async #installedTarget(): Promise<Target> {
    const { process, layout, digest } = this.#options;
    const { id, version } = await process.binary();
    requireSupported(version);
    const binary = digest(id);
    if (binary === this.#target?.binary) return this.#target;
    const config = { ...this.#options, haproxy: version };
    return { config, binary, version: digest(baseConfig(config, false, true) + luaScript(layout)) };
  }

  /** Applies the desired tables. */
  async #reconcile(desired: Desired): Promise<void> {
    try {
      await this.#syncTables(desired);
      this.#recoveryDelay.reset();
    } catch (error) {
      this.#recoverLater();
      throw error;
    }
  }

  async #syncTables(desired: Desired): Promise<void> {
    if (this.#reload !== undefined) {
      // The old worker rejects some commands once it is stopping. The new one then gets the changes.
      const isApplied = await this.#applyChanges(desired).then(
        () => true,
        () => false,
      );
      if (isApplied) return;
      await this.#finishReload();
    }
    const worker = this.#worker ?? (await this.#connect(desired));
    if (this.#canHold(worker, desired)) return this.#applyChanges(desired);
    // This happens only if the worker was adopted, restarted or replaced, because `Staging` postpones routes otherwise.
    await this.#beginReload(desired, await this.#installedTarget());
    await this.#finishReload();
  }

  async #applyChanges({ state }: Desired): Promise<void> {
    const worker = this.#worker;
    if (worker === undefined) throw new ShoalError('unavailable', 'HAProxy has no worker');
    const changes = state.tables.takeChanges(worker.tables);
    if (changes.some(({ table }) => table !== 'users')) this.#invalidateFiles();
    const { layout } = this.#options;
    await this.#requestQueues.prepare(state.tables, changes);
    await applyChanges(this.#run, layout, worker, changes, (key) =>
      this.#requestQueues.limitOf(state.tables, key),
    );
    if (this.#isGateClosed) await this.#run([`del map ${layout.loaded} ${GATE_KEY}`]);
    this.#isGateClosed = false;
  }

  /** Reports whether the worker has the rules, backends and users that the desired tables refer to. */
  #canHold(worker: WorkerState, { state: { tables, pool } }: Desired): boolean {
    const { backends, hasRealm } = this.#capacityOf(worker);
    return (
      worker.loaded.get('version') === this.#target?.version &&
      backends >= pool.size &&
      tables.of('users').keys().every(hasRealm)
    );
  }

  /** During a reload, both workers must have a realm. */
  #capacityOf({ loaded }: WorkerState): Capacity {
    const next = this.#reload?.tables.of('users');
    return {
      backends: Number(loaded.get('backends')) || 0,
      hasRealm: (realm) => loaded.has(`realm/${realm}`) && (next?.has(realm) ?? true),
    };
  }

  /** Resolves when no work is left that can be done now. The result is the error that ended the work, if any. */
  #startSlowWork(): Promise<unknown> {
    this.#slowWork ??= this.#doSlowWork().catch((error: unknown) => {
      this.#slowWork = undefined;
      this.#report(error);
      return error;
    });
    return this.#slowWork;
  }

  async #doSlowWork(): Promise<void> {
    for (let hasMore = true; hasMore; ) {
      await this.#reload?.error;
      hasMore = await this.#queue.run(async () => {
        await this.#finishReload();
        const hasWorked = await this.#step();
        // This is part of the turn, so that an update that follows starts the work again.
        if (!hasWorked) this.#slowWork = undefined;
        return hasWorked;
      });
    }
  }

  /** Does a short part of the slow work. Returns false if there is none. */
  async #step(): Promise<boolean> {
    const [desired, worker] = [this.#desired, this.#worker];
    if (this.#isClosed || desired === undefined || worker === undefined) return false;
    const { state, certificates } = desired;
    const hasAdvanced = state.advance(this.#capacityOf(worker));
    const hasCertificates = certificates.hasPending;
    if (hasCertificates) {
      this.#invalidateFiles();
      certificates.takeBatch();
      await certificates.sync(this.#run, worker).catch((error: unknown) => {
        this.#recoverLater();
        throw error;
      });
    }
    if (hasAdvanced || hasCertificates) await this.#reconcile(desired);
    const hasWorked = hasAdvanced || hasCertificates;
    if (this.#options.clock.monotonicMs() < this.#reloadAtMs || this.#worker !== worker)
      return hasWorked;
    try {
      const target = await this.#installedTarget();
      if (this.#needsReload(worker, desired, target) || (await this.#shouldFreeMemory(worker))) {
        await this.#beginReload(desired, target);
        return true;
      }
      this.#options.onProblem(undefined);
    } catch (error) {
      this.#postponeReload();
      throw error;
    }
    return hasWorked;
  }

  #needsReload(worker: WorkerState, { state }: Desired, target: Target): boolean {
    const { loaded } = worker;
    const { tables } = state;
    const { backends, hasRealm } = this.#capacityOf(worker);
    const demand = state.staging.demand();
    return (
      this.#isReloadRequested ||
      loaded.get('binary') !== target.binary ||
      loaded.get(DEFAULT_CERTIFICATE) !== defaultCertificateOf(tables) ||
      loaded.has(ACCESS_LOG_KEY) !== tables.of('settings').has(ACCESS_LOG_KEY) ||
      demand.backends > backends ||
      demand.users.some(([, realm]) => !hasRealm(realm)) ||
      worker.tables.of('allowed').size > 2 * tables.of('allowed').size + MAX_UNUSED_ENTRIES
    );
  }

  /** This reload is optional, so it waits while an old worker has streams. Too many old workers would lose them. */
  async #shouldFreeMemory({ removed, certificates }: WorkerState): Promise<boolean> {
    if (removed.certificates <= certificates.size + MAX_REMOVED_CERTIFICATES) return false;
    return !(await this.#master.hasOldWorkers());
  }

  /** Writes the files, which then stay unchanged until `#finishReload`, and starts to load them. */
  async #beginReload({ state }: Desired, target: Target): Promise<void> {
    const { sockets, layout, log } = this.#options;
    log.info('reloading the HTTP proxy', { haproxy: target.config.haproxy.text });
    const tables = state.tables.copy();
    const demand = state.staging.demand();
    for (const [table, key, value] of demand.users) tables.of(table).set(key, value);
    const backends = Math.max(demand.backends, Number(this.#worker?.loaded.get('backends')) || 0);
    const session = sockets.open(layout.workerSocket);
    try {
      // Once the worker has responded, the session is certain to belong to it.
      await session.run(['show version']);
      await this.#meter.read(session.run);
      await this.#requestQueues.lift();
      this.#write(target, tables, backends, true);
    } catch (error) {
      session.close();
      this.#invalidateFiles();
      throw error;
    }
    this.#isReloadRequested = false;
    const error = this.#master.reload().catch((cause: unknown) => cause);
    this.#reload = { session, tables, target, error };
  }

  /** Waits for the reload in progress, if there is one, and brings the new worker up to date. */
  async #finishReload(): Promise<void> {
    const [reload, desired] = [this.#reload, this.#desired];
    if (reload === undefined || desired === undefined) return;
    const error = await reload.error;
    this.#reload = undefined;
    reload.session.close();
    this.#disconnect();
    this.#invalidateFiles();
    try {
      if (error !== undefined) throw error;
      this.#target = reload.target;
      this.#meter.reset();
      await this.#attach(desired, reload.tables);
      await this.#applyChanges(desired);
      this.#reloadRetryDelay.reset();
      this.#trySave();
    } catch (cause) {
      this.#postponeReload();
      this.#recoverLater();
      throw cause;
    }
    await this.#master.evictOldWorkers();
  }

  #postponeReload(): void {
    this.#reloadAtMs = this.#options.clock.monotonicMs() + this.#reloadRetryDelay.next();
  }

  #report(error: unknown): void {
    this.#options.log.warn('cannot update the HTTP proxy', { error: messageOf(error) });
    if (!this.#isClosed) this.#options.onProblem(messageOf(error));
  }

  async #connect(desired: Desired): Promise<WorkerState> {
    // The process's supervisor can be waiting for the files.
    if (this.#saveTimer !== undefined) this.#trySave();
    if (await this.#master.hasWorker()) {
      await this.#meter.adopt(this.#run);
      this.#invalidateFiles();
    } else {
      await this.#options.process.stop();
      this.#target = await this.#installedTarget();
      desired.certificates.restoreFiles();
      this.#save();
      await this.#master.start();
      this.#meter.reset();
    }
    return this.#attach(desired);
  }

  async #attach({ state }: Desired, known?: Tables): Promise<WorkerState> {
    const { layout, sockets, onHeld, log } = this.#options;
    const worker = await readWorker(this.#run, layout, state.tables, known);
    state.tables.touchAll(worker.tables);
    this.#worker = worker;
    this.#session = sockets.open(layout.workerSocket);
    this.#isGateClosed = worker.loaded.has(GATE_KEY);
    this.#requestQueues.attach();
    const onEvents = (lines: string) => {
      this.#requestQueues.notice(lines.match(/b\d+/g) ?? []);
      if (!/^(queue b\d+\n)+$/.test(lines)) onHeld();
    };
    // The ring's earlier lines count too, because the worker can hold a request before it has read this command.
    this.#unfollow = sockets.follow(layout.workerSocket, 'show events holds -w', onEvents, () => {
      // The end of a reload connects again. A worker with other rules can lack the ring, and is about to be replaced.
      if (this.#reload !== undefined || worker.loaded.get('version') !== this.#target?.version)
        return;
      log.warn('lost the connection to the HTTP proxy');
      this.#recoverLater();
    });
    return worker;
  }

  #disconnect(): void {
    this.#unfollow?.();
    this.#unfollow = undefined;
    this.#worker = undefined;
    this.#closeSession();
  }

  #closeSession(): void {
    this.#session?.close();
    this.#session = undefined;
  }

  #recoverLater(): void {
    const { clock, log } = this.#options;
    this.#disconnect();
    this.#recoveryTimer?.cancel();
    if (this.#isClosed) return;
    this.#recoveryTimer = clock.after(this.#recoveryDelay.next(), () => {
      this.#queue
        .run(async () => {
          if (this.#isClosed || this.#desired === undefined) return;
          await this.#reconcile(this.#desired);
          void this.#startSlowWork();
        })
        .catch((error: unknown) => {
          log.error('cannot restore the HTTP proxy', { error: messageOf(error) });
        });
    });
  }

  /** Removes the configuration file until it is saved again, so that a restart cannot load a stale state. */
  #invalidateFiles(): void {
    if (this.#saveTimer !== undefined || this.#reload !== undefined) return;
    const { files, layout } = this.#options;
    files.remove(layout.config);
    this.#saveAfter(SAVE_DELAY_MS);
  }

  #saveAfter(delayMs: number): void {
    this.#saveTimer = this.#options.clock.after(delayMs, () => {
      void this.#queue.run(async () => {
        if (this.#saveTimer !== undefined) this.#trySave();
      });
    });
  }

  #trySave(): void {
    try {
      this.#save();
    } catch (error) {
      this.#options.log.warn('cannot save the configuration of the HTTP proxy', {
        error: messageOf(error),
      });
      if (!this.#isClosed) this.#saveAfter(this.#saveRetryDelay.next());
    }
  }

  #save(): void {
    if (this.#desired === undefined || this.#target === undefined) return;
    const { tables, pool } = this.#desired.state;
    this.#write(this.#target, tables, pool.size);
  }

  #write(
    { config, version, binary }: Target,
    tables: Tables,
    backends: number,
    hasGate = false,
  ): void {
    const { files, layout } = this.#options;
    this.#saveTimer?.cancel();
    this.#saveTimer = undefined;
    files.remove(layout.config);
    const endings = new Map([
      [layout.loaded, `binary ${binary}\n${hasGate ? `${GATE_KEY} 1\n` : ''}`],
      [layout.config, hasGate ? CLOSE_GATE : ''],
    ]);
    for (const [path, content] of renderFiles(config, tables, backends, version)) {
      files.write(path, content + (endings.get(path) ?? ''));
    }
    this.#saveRetryDelay.reset();
  }
}
