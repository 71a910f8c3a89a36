import { messageOf, ShoalError } from '../../../shared/errors.ts';
import type { TaskSamples } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { PROXY_TASK_ID } from '../../network/model/names.ts';
import {
  type Diversions,
  type ProxyBinding,
  proxyAttachment,
} from '../../network/proxy/attachment.ts';
import type { Haproxy, ProxyProcess } from '../../network/proxy/haproxy/types.ts';
import type { ProxyUpdate } from '../../network/proxy/types.ts';
import { CallLinks, type CallLinksDeps } from './call-links.ts';
import { ProxyReporter } from './reporter.ts';
import type { UnresponsiveTasks } from './unresponsive-tasks.ts';

const ATTACH_MS = 30_000;

export type ProxyInstanceDeps = CallLinksDeps &
  Readonly<{
    launcher: Readonly<{
      logFile: string;
      isRunning(): boolean;
      running(): Promise<ProxyBinding | undefined>;
      prepare(binding: ProxyBinding, netnsPath: string): Promise<ProxyProcess>;
      stop(): Promise<void>;
      remove(): Promise<void>;
    }>;
    open(
      process: ProxyProcess,
      onHeld: () => void,
      onProblem: (problem: string | undefined) => void,
      onWaiting: () => void,
    ): Promise<Haproxy>;
    /** Collects the proxy's lines. `stop` leaves the stored log readable, and `remove` deletes it. */
    accessLog: Readonly<{
      update(update: ProxyUpdate): void;
      stop(): void;
      close(): Promise<void>;
      remove(): Promise<void>;
    }>;
    send(samples: TaskSamples): void;
    /** Called for each sample with requests. */
    onTraffic(): void;
  }>;

/** The proxy process of this host, with its network attachment and its reports. Calls must not overlap. */
export class ProxyInstance {
  readonly #deps: ProxyInstanceDeps;
  readonly #unresponsive: UnresponsiveTasks;
  readonly #links: CallLinks;
  readonly #onBroken: () => void;
  readonly #onProblem: (problem: string | undefined) => void;
  /** Set from the creation of the network attachment until its removal. */
  #binding: ProxyBinding | undefined;
  #netnsPath = '';
  #proxy: Haproxy | undefined;
  #reporter: ProxyReporter | undefined;
  #isBroken = false;
  #proxyProblem: string | undefined;

  /**
   * `onBroken` is called if the proxy stops responding. The next update then opens it again. `onProblem` reports failures
   * of the slow work that continues after an update.
   */
  constructor(
    deps: ProxyInstanceDeps,
    unresponsive: UnresponsiveTasks,
    onBroken: () => void,
    onProblem: (problem: string | undefined) => void,
  ) {
    const report = () => onProblem(this.#proxyProblem ?? this.#links.problem);
    this.#onProblem = (problem) => {
      this.#proxyProblem = problem;
      report();
    };
    this.#deps = deps;
    this.#unresponsive = unresponsive;
    this.#links = new CallLinks(deps, report);
    this.#onBroken = onBroken;
  }

  get exists(): boolean {
    return this.#binding !== undefined;
  }

  get isRunning(): boolean {
    return this.#deps.launcher.isRunning();
  }

  get isBusy(): boolean {
    return this.#proxy?.isBusy ?? false;
  }

  /** Keeps the network attachment of a proxy that an earlier shoald started. Call it before the data plane's `adopt`. */
  async adopt(): Promise<void> {
    const { launcher, dataPlane } = this.#deps;
    this.#binding = await launcher.running();
    if (this.#binding === undefined) return launcher.remove();
    dataPlane.expect([proxyAttachment(this.#binding.networkId, this.#deps.address)]);
    await this.#links.adopt();
  }

  /** Reports whether the proxy accepts an incremental update. */
  isOpenWith(binding: ProxyBinding): boolean {
    return this.#proxy !== undefined && !this.#isBroken && sameValue(binding, this.#binding);
  }

  /** Applies an update, which must be complete unless `isOpenWith` returns true. Starts the proxy if necessary. */
  async apply(
    binding: ProxyBinding,
    update: ProxyUpdate,
    diversions: Diversions,
    signal: AbortSignal,
  ): Promise<void> {
    if (this.exists && !sameValue(binding, this.#binding)) await this.remove();
    if (this.#isBroken && update.complete) await this.release();
    this.#deps.accessLog.update(update);
    const isStarting = this.#proxy === undefined && !this.isRunning;
    try {
      const proxy = this.#proxy ?? (await this.#open(binding, signal));
      this.#proxy = proxy;
      await this.#links.narrow(diversions);
      await proxy.apply(update, 'tasks');
      this.#reporter ??= this.#report(proxy);
      await this.#links.apply(diversions, this.#netnsPath);
    } catch (error) {
      await this.release();
      // A shoald that stops leaves a working proxy behind.
      if (!signal.aborted) await this.#links.narrow();
      // A proxy that has never worked must not keep the ports, because it would leave clients waiting.
      if (isStarting) await this.#deps.launcher.stop();
      throw error;
    }
  }

  closeConnections(): void {
    this.#proxy?.closeConnections();
  }

  /** Stops the proxy, and removes its files and its network attachment. */
  async remove(): Promise<void> {
    await this.release();
    await this.#unresponsive.clear();
    await this.#links.narrow();
    await this.#deps.launcher.remove();
    this.#deps.accessLog.stop();
    await this.#links.remove();
    await this.#deps.dataPlane.detach(PROXY_TASK_ID);
    this.#binding = undefined;
  }

  /** Stops configuring and measuring the proxy, and leaves it running. */
  async release(): Promise<void> {
    const [reporter, proxy] = [this.#reporter, this.#proxy];
    this.#reporter = undefined;
    this.#proxy = undefined;
    await Promise.all([reporter?.close(), proxy?.close()]);
    this.#isBroken = false;
    this.#onProblem(undefined);
  }

  /** Like `release`, but also ends the attempts to attach the proxy to networks. */
  async close(): Promise<void> {
    this.#links.close();
    await this.release();
  }

  #report(proxy: Haproxy): ProxyReporter {
    const onBroken = (error: unknown) => {
      this.#deps.log.warn('the HTTP proxy does not respond', { error: messageOf(error) });
      this.#isBroken = true;
      this.#onBroken();
    };
    return new ProxyReporter({
      ...this.#deps,
      proxy,
      unresponsive: this.#unresponsive,
      isRunning: () => this.isRunning,
      onBroken,
    });
  }

  async #open(binding: ProxyBinding, signal: AbortSignal): Promise<Haproxy> {
    const { dataPlane, launcher, open, clock } = this.#deps;
    this.#binding = binding;
    const late = new AbortController();
    const timer = clock.after(ATTACH_MS, () =>
      late.abort(new ShoalError('unavailable', 'the ingress network is not set up on this host')),
    );
    const { netnsPath } = await dataPlane
      .attach(
        proxyAttachment(binding.networkId, this.#deps.address),
        AbortSignal.any([signal, late.signal]),
      )
      .finally(() => timer.cancel());
    this.#netnsPath = netnsPath;
    return open(
      await launcher.prepare(binding, netnsPath),
      () => this.#reporter?.reportHeld(),
      this.#onProblem,
      () => this.#reporter?.reportWaiting(),
    );
  }
}
