import { doubledMs } from '../../../shared/async/backoff.ts';
import type { Timer } from '../../../shared/clock.ts';
import { isShoalError, messageOf } from '../../../shared/errors.ts';
import type { Assignments } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import { isEncryptedNetwork } from '../../network/model/facts.ts';
import { NO_SILENT_HOSTS, type SilentHosts, silentOn } from '../../network/model/paths.ts';
import type { DataPlane } from '../../network/model/types.ts';
import { PROXY_CHANGES_PREFIX, PROXY_PROBLEM_PREFIX } from '../../network/proxy/attachment.ts';
import type { Assigned } from '../task/assignment-set.ts';
import { type AppliedRevisions, untilApplied } from '../task/load-balancer-sync.ts';
import { ProxyInstance, type ProxyInstanceDeps } from './instance.ts';
import { type LocalNode, RouteTable } from './route-table.ts';
import { UnresponsiveTasks, type UnresponsiveTasksDeps } from './unresponsive-tasks.ts';

const RETRY = { firstMs: 250, lastMs: 5_000 };
/** Maximum wait for the routes to new backends. A broken data plane must not keep removed backends in the proxy. */
const KERNEL_WAIT_MS = 1_000;
const UNLIMITED = Number.POSITIVE_INFINITY;

export type ProxyControllerDeps = ProxyInstanceDeps &
  Pick<UnresponsiveTasksDeps, 'probe'> &
  Readonly<{ dataPlane: Pick<DataPlane, 'appliedRevision' | 'onApplied'>; node: LocalNode }>;

/**
 * Runs the HTTP proxy while the node's assignments ask for one, and keeps it up to date. Its applied revision is the
 * latest one that both the kernel and the proxy have applied.
 */
export class ProxyController implements AppliedRevisions {
  readonly #deps: ProxyControllerDeps;
  readonly #instance: ProxyInstance;
  readonly #unresponsive: UnresponsiveTasks;
  readonly #closing = new AbortController();
  readonly #appliedListeners = new Set<(revision: number) => void>();
  #onProblem: () => void = () => undefined;
  /** Undefined if this node should not run a proxy. */
  #table: RouteTable | undefined;
  #isIngressEncrypted = false;
  #silent = NO_SILENT_HOSTS;
  #mustSendAll = false;
  /** The revision of the latest assignments. */
  #revision = 0;
  /** The last revision before the changes that are queued, and before those that are being applied. */
  #queuedAfter = UNLIMITED;
  #applyingAfter = UNLIMITED;
  #reported = 0;
  #isOutdated = false;
  #loop: Promise<void> | undefined;
  #retry: Timer | undefined;
  #failures = 0;
  /** Whether the proxy has failed to start. It then sends no requests, so drains need not wait for it. */
  #isDown = false;
  #problem: string | undefined;
  /** Why a proxy that serves requests cannot apply some changes. */
  #partialProblem: string | undefined;

  constructor(deps: ProxyControllerDeps) {
    this.#deps = deps;
    this.#unresponsive = new UnresponsiveTasks({
      ...deps,
      serviceOf: (serviceId) => this.#table?.service(serviceId),
      onChange: (serviceId) => {
        this.#table?.touch(serviceId);
        this.#reconcileSoon();
      },
    });
    this.#instance = new ProxyInstance(
      deps,
      this.#unresponsive,
      () => this.#reconcileSoon(),
      (problem) => {
        const text = problem && `${PROXY_CHANGES_PREFIX}${problem} (${deps.launcher.logFile})`;
        if (text === this.#partialProblem) return;
        this.#partialProblem = text;
        this.#onProblem();
      },
    );
    deps.dataPlane.onApplied(() => this.#report());
  }

  get appliedRevision(): number {
    const proxied = this.#isDown ? UNLIMITED : this.#queuedAfter;
    return Math.min(this.#deps.dataPlane.appliedRevision, proxied, this.#applyingAfter);
  }

  /** The reason why this node does not serve its routes, as a message for the administrator. */
  get problem(): string | undefined {
    return this.#problem ?? this.#partialProblem;
  }

  /** Whether no proxy runs, although the node should serve host names or has not received its assignments yet. */
  get isMissing(): boolean {
    return (this.#revision === 0 || this.ports.length > 0) && !this.#instance.isRunning;
  }

  get isRunning(): boolean {
    return this.#instance.isRunning;
  }

  /** The ports on which the proxy listens. */
  get ports(): readonly number[] {
    const settings = this.#table?.settings;
    return settings?.httpPort ? [settings.httpPort, settings.httpsPort] : [];
  }

  /** True after the first assignments while no change is in progress. A failure counts as settled, and sets `problem`. */
  get isSettled(): boolean {
    return this.#revision > 0 && this.#loop === undefined && !this.#instance.isBusy;
  }

  onApplied(listener: (revision: number) => void): () => void {
    this.#appliedListeners.add(listener);
    return () => this.#appliedListeners.delete(listener);
  }

  onProblem(listener: () => void): void {
    this.#onProblem = listener;
  }

  /** Finds a proxy that an earlier shoald started. It stays unchanged until the first call of `assignments`. */
  async adopt(): Promise<void> {
    await this.#instance.adopt();
    if (this.#instance.exists) this.#queuedAfter = 0;
  }

  /** Follows a message that has just been applied to `assigned`. The first message is complete. */
  assignments(message: Assignments, assigned: Assigned): void {
    const previous = this.#revision;
    this.#revision = message.revision;
    if (!this.#updateTable(message, assigned)) return;
    this.#queuedAfter = Math.min(this.#queuedAfter, previous);
    this.#reconcileSoon();
  }

  /** Asks the clients to reconnect, without failing a request. */
  closeConnections(): void {
    this.#instance.closeConnections();
  }

  /** Sets the results of this node's probes. The proxy repeats the safe requests that wait for the avoided tasks of these hosts. */
  setSilentHosts(silent: SilentHosts): void {
    this.#silent = silent;
    this.#table?.setSilentNodes(silentOn(silent, this.#isIngressEncrypted));
    if (this.#table?.hasChanges) this.#reconcileSoon();
  }

  /** Stops the proxy and frees its ports. */
  async remove(): Promise<void> {
    await this.close();
    await this.#instance.remove();
    await this.#deps.accessLog.remove();
  }

  /** Leaves the proxy running. */
  async close(): Promise<void> {
    this.#closing.abort();
    this.#retry?.cancel();
    await this.#loop;
    await this.#instance.close();
    await this.#unresponsive.clear();
    await this.#deps.accessLog.close();
  }

  /** Reports whether the proxy must change. */
  #updateTable({ complete, changes, revision }: Assignments, assigned: Assigned): boolean {
    const before = this.#table;
    const settings = assigned.proxySettings();
    const ingress = settings && assigned.networks().find(({ spec }) => spec?.ingress);
    if (settings === undefined || ingress === undefined) {
      this.#table = undefined;
      return before !== undefined || (complete && this.#instance.exists);
    }
    if (!complete && before?.networkId === ingress.id) {
      before.apply(changes, revision);
      return before.hasChanges;
    }
    this.#table = new RouteTable(ingress.id, settings, this.#deps.node);
    this.#table.apply(assigned.items(), revision);
    this.#isIngressEncrypted = isEncryptedNetwork(ingress);
    this.#table.setSilentNodes(silentOn(this.#silent, this.#isIngressEncrypted));
    this.#mustSendAll = true;
    return true;
  }

  #reconcileSoon(): void {
    this.#isOutdated = true;
    if (this.#closing.signal.aborted) return;
    // Changes wait for the retry, unless a running proxy or the last route's removal depends on them.
    if (this.#retry !== undefined && this.#isDown && this.#table !== undefined) return;
    this.#loop ??= this.#run();
  }

  async #run(): Promise<void> {
    this.#retry?.cancel();
    this.#retry = undefined;
    do {
      this.#isOutdated = false;
      this.#applyingAfter = this.#isDown ? this.#revision : this.#queuedAfter;
      this.#queuedAfter = UNLIMITED;
      this.#isDown = false;
      try {
        await this.#reconcile();
        this.#failures = 0;
        this.#setProblem(undefined);
      } catch (error) {
        this.#failed(error);
      }
      this.#applyingAfter = UNLIMITED;
      this.#report();
    } while (this.#isOutdated && this.#retry === undefined && !this.#closing.signal.aborted);
    this.#loop = undefined;
  }

  async #reconcile(): Promise<void> {
    const { dataPlane, clock } = this.#deps;
    const table = this.#table;
    if (table === undefined) return this.#instance.remove();
    const { httpPort, httpsPort } = table.settings;
    const binding = { networkId: table.networkId, httpPort, httpsPort };
    const complete = this.#mustSendAll || !this.#instance.isOpenWith(binding);
    this.#mustSendAll = false;
    const { update, diversions, kernelRevision } = table.take(complete, (id) =>
      this.#unresponsive.isAvoided(id),
    );
    // A proxy that does not run has no connections to finish.
    if (!this.#instance.isRunning && table.isClosing) return this.#instance.remove();
    await untilApplied(dataPlane, kernelRevision, clock, KERNEL_WAIT_MS);
    await this.#instance.apply(binding, update, diversions, this.#closing.signal);
  }

  #failed(error: unknown): void {
    this.#queuedAfter = Math.min(this.#queuedAfter, this.#applyingAfter);
    this.#isDown = !this.#instance.isRunning;
    if (this.#closing.signal.aborted) return;
    const isExplained = isShoalError(error, 'failed-precondition');
    const logFile = isExplained ? '' : ` (${this.#deps.launcher.logFile})`;
    this.#setProblem(`${PROXY_PROBLEM_PREFIX}${messageOf(error)}${logFile}`);
    this.#failures += 1;
    this.#retry = this.#deps.clock.after(doubledMs(this.#failures, RETRY), () => {
      this.#retry = undefined;
      this.#reconcileSoon();
    });
  }

  #setProblem(problem: string | undefined): void {
    if (problem === this.#problem) return;
    this.#problem = problem;
    if (problem !== undefined) this.#deps.log.warn(problem);
    this.#onProblem();
  }

  #report(): void {
    const revision = this.appliedRevision;
    if (revision === this.#reported) return;
    this.#reported = revision;
    for (const listener of this.#appliedListeners) listener(revision);
  }
}
