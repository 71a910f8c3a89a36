import { Backoff } from '../../../../shared/backoff.ts';
import type { Clock, Timer } from '../../../../shared/clock.ts';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import type { ProxySample } from '../../../../shared/gen/shoal/v1/ingress.ts';
import { Limiter } from '../../../../shared/limiter.ts';
import type { Log } from '../../../../shared/log.ts';
import type { HeldConnections } from '../../model/types.ts';
import type { ProxyUpdate } from '../types.ts';
import { BackendPool } from './backend-pool.ts';
import { DEFAULT_CERTIFICATE, defaultCertificateOf } from './certificate-list.ts';
import { Certificates } from './certificates.ts';
import { baseConfig, type ProcessOptions, renderFiles } from './config.ts';
import { DesiredState } from './desired-state.ts';
import type { Digest } from './effect.ts';
import { Master } from './master.ts';
import { Meter } from './meter.ts';
import { luaScript } from './rules.ts';
import {
  applyChanges,
  deleteIdleServers,
  type Run,
  readWorker,
  type Sockets,
  type WorkerState,
} from './runtime-api.ts';
import type { Files, Haproxy, ProxyProcess } from './types.ts';
import { requireSupported } from './version.ts';

type Options = Omit<ProcessOptions, 'haproxy'> &
  Readonly<{
    process: ProxyProcess;
    sockets: Sockets;
    files: Files;
    digest: Digest;
    onHeld: () => void;
    clock: Clock;
    log: Log;
  }>;

type Desired = Readonly<{ state: DesiredState; certificates: Certificates }>;

/** Writing the files takes time in proportion to all routes, so one write covers the changes of this period. */
const SAVE_DELAY_MS = 1000;

/** Keeps an HAProxy process in the desired state. */
export class HaproxyController implements Haproxy {
  readonly #options: Options;
  readonly #master: Master;
  readonly #meter: Meter;
  readonly #run: Run;
  /** Identifies the rules, which can change in an upgrade. */
  #version = '';
  #config: ProcessOptions | undefined;
  readonly #queue = new Limiter(1);
  readonly #recoveryDelay = new Backoff({ firstMs: 10, lastMs: 10_000 });
  readonly #saveRetryDelay = new Backoff({ firstMs: 250, lastMs: 30_000 });
  #desired: Desired | undefined;
  /** Undefined while the worker's state is unknown. */
  #worker: WorkerState | undefined;
  #unfollow: (() => void) | undefined;
  /** Set while the files are outdated. */
  #saveTimer: Timer | undefined;
  #recoveryTimer: Timer | undefined;
  #isClosed = false;

  constructor(options: Options) {
    this.#options = options;
    this.#master = new Master(options);
    this.#meter = new Meter(options.clock, (backend) => this.#desired?.state.useOf(backend));
    this.#run = async (commands) =>
      commands.length === 0 ? [] : options.sockets.run(options.layout.workerSocket, commands);
  }

  apply(update: ProxyUpdate): Promise<void> {
    return this.#queue.run(async () => {
      if (this.#isClosed) throw new ShoalError('unavailable', 'the HTTP proxy is closed');
      this.#desired ??= await this.#adopt();
      this.#desired.state.update(update);
      this.#desired.certificates.update(update);
      await this.#reconcile(this.#desired);
    });
  }

  sample(): Promise<ProxySample> {
    return this.#queue.run(async () => {
      const worker = this.#worker;
      if (worker !== undefined) {
        await this.#meter.read(this.#run);
        await deleteIdleServers(this.#run, worker);
      }
      return this.#meter.takeSample();
    });
  }

  heldRequests(): Promise<readonly HeldConnections[]> {
    return this.#queue.run(async () => (this.#worker ? this.#meter.heldRequests(this.#run) : []));
  }

  close(): Promise<void> {
    this.#isClosed = true;
    return this.#queue.run(async () => {
      this.#recoveryTimer?.cancel();
      this.#disconnect();
      if (this.#saveTimer !== undefined) this.#trySave();
    });
  }

  /** Takes over the backend assignments and the certificates of a running process, if there is one. */
  async #adopt(): Promise<Desired> {
    const { layout, digest, log, process } = this.#options;
    const { version } = await process.binary();
    requireSupported(version);
    this.#config = { ...this.#options, haproxy: version };
    this.#version = digest(baseConfig(this.#config) + luaScript(layout));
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

  async #reconcile(desired: Desired): Promise<void> {
    try {
      const worker = await this.#syncTables(
        desired,
        this.#worker ?? (await this.#connect(desired)),
      );
      if (desired.certificates.hasPending) {
        this.#invalidateFiles();
        await desired.certificates.sync(this.#run, worker);
        await this.#syncTables(desired, worker);
      }
      this.#recoveryDelay.reset();
    } catch (error) {
      this.#recoverLater();
      throw error;
    }
  }

  /** Returns the worker that has the desired tables, which is a new one after a reload. */
  async #syncTables(desired: Desired, worker: WorkerState): Promise<WorkerState> {
    const { tables, pool } = desired.state;
    const { loaded } = worker;
    let changes = tables.takeChanges(worker.tables);
    const needsReload =
      loaded.get('version') !== this.#version ||
      Number(loaded.get('backends')) < pool.size ||
      loaded.get(DEFAULT_CERTIFICATE) !== defaultCertificateOf(tables) ||
      changes.some(({ table, key, to }) => table === 'users' && to && !loaded.has(`realm/${key}`));
    let current = worker;
    if (needsReload) {
      this.#options.log.info('reloading the HTTP proxy');
      await this.#meter.read(this.#run);
      this.#save();
      this.#disconnect();
      await this.#master.reload();
      this.#meter.reset();
      current = await this.#attach(desired);
      changes = tables.takeChanges(current.tables);
    }
    if (changes.some(({ table }) => table !== 'users')) this.#invalidateFiles();
    await applyChanges(this.#run, this.#options.layout, current, changes);
    return current;
  }

  async #connect(desired: Desired): Promise<WorkerState> {
    // The process's supervisor can be waiting for the files.
    if (this.#saveTimer !== undefined) this.#trySave();
    if (await this.#master.hasWorker()) {
      await this.#meter.adopt(this.#run);
      this.#invalidateFiles();
    } else {
      await this.#options.process.stop();
      desired.certificates.restoreFiles();
      this.#save();
      await this.#master.start();
      this.#meter.reset();
    }
    return this.#attach(desired);
  }

  async #attach({ state }: Desired): Promise<WorkerState> {
    const { layout, sockets, onHeld, log } = this.#options;
    const worker = await readWorker(this.#run, layout, state.tables);
    state.tables.touchAll(worker.tables);
    this.#worker = worker;
    this.#unfollow = sockets.follow(layout.workerSocket, 'show events holds -w -n', onHeld, () => {
      log.warn('lost the connection to the HTTP proxy');
      this.#recoverLater();
    });
    return worker;
  }

  #disconnect(): void {
    this.#unfollow?.();
    this.#unfollow = undefined;
    this.#worker = undefined;
  }

  #recoverLater(): void {
    const { clock, log } = this.#options;
    this.#disconnect();
    this.#recoveryTimer?.cancel();
    if (this.#isClosed) return;
    this.#recoveryTimer = clock.after(this.#recoveryDelay.next(), () => {
      this.#queue
        .run(async () => {
          if (!this.#isClosed && this.#desired) await this.#reconcile(this.#desired);
        })
        .catch((error: unknown) => {
          log.error('cannot restore the HTTP proxy', { error: messageOf(error) });
        });
    });
  }

  /** Removes the configuration file until it is saved again, so that a restart cannot load a stale state. */
  #invalidateFiles(): void {
    if (this.#saveTimer !== undefined) return;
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
    this.#saveTimer?.cancel();
    this.#saveTimer = undefined;
    if (this.#desired === undefined || this.#config === undefined) return;
    const { files, layout } = this.#options;
    const { tables, pool } = this.#desired.state;
    files.remove(layout.config);
    for (const [path, content] of renderFiles(this.#config, tables, pool.size, this.#version)) {
      files.write(path, content);
    }
    this.#saveRetryDelay.reset();
  }
}
