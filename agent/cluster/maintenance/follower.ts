import { doubledMs } from '../../../shared/async/backoff.ts';
import { type Clock, sleep } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { SessionUpdate } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type {
  MaintenanceReport,
  NodeMaintenance,
} from '../../../shared/gen/shoal/v1/maintenance.ts';
import type { Log } from '../../../shared/log.ts';
import { phaseOf } from '../../../shared/maintenance/plan.ts';
import { sameValue } from '../../../shared/model/equal.ts';

export type HostState = Pick<
  MaintenanceReport,
  'bootId' | 'needsReboot' | 'needsRebootSinceMs' | 'refusals'
>;

/** The state of the installer. `error` is empty after a successful installation. */
export type Installation = 'absent' | 'running' | Readonly<{ error: string }>;

/** The operations on the host. Each one throws if it fails. */
export interface MaintainedHost {
  state(): Promise<HostState>;
  /** Obtains the order's package, and checks that this host can install it. */
  download(order: NodeMaintenance, signal: AbortSignal): Promise<void>;
  /** Returns the state of the order's installer, and signals to the installer that this shoald has received the order. */
  installation(order: NodeMaintenance): Promise<Installation>;
  startInstallation(order: NodeMaintenance): Promise<void>;
  reboot(): Promise<void>;
  /** Removes the files of upgrades that are older than `ageMs`. */
  removeFiles(ageMs: number): Promise<void>;
}

type Deps = Readonly<{
  host: MaintainedHost;
  /** Reports whether the HTTP proxy has applied the node's assignments, has failed to, or is not needed. */
  isProxySettled(): boolean;
  onChange(): void;
  clock: Clock;
  log: Log;
}>;

/** Each poll starts a process, and an installation can take many minutes. */
const POLL_PAUSES = { firstMs: 250, lastMs: 2_000 };
const PROXY_POLL_MS = 250;
/** Files of this age are leftovers. Newer ones can be an upload for an upgrade that has not started yet. */
const LEFTOVER_AGE_MS = 24 * 3_600_000;

/** Carries out the orders of a maintenance plan, and keeps this node's report current. */
export class MaintenanceFollower {
  readonly #deps: Deps;
  #state: HostState = { bootId: '', needsReboot: false, refusals: {} };
  #result = { attempt: '', phase: '', error: '' };
  #current: Readonly<{ key: string; stop: AbortController }> | undefined;
  #isUpgrading: boolean | undefined;

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  get report(): MaintenanceReport {
    return { ...this.#state, ...this.#result };
  }

  /** Reads the host's state again. Returns true if the report has changed. */
  async refresh(): Promise<boolean> {
    const before = this.#state;
    this.#state = await this.#deps.host.state();
    return !sameValue(before, this.#state);
  }

  /** Starts the node's order unless it has been started already, and abandons the previous one. */
  update({ node, isUpgrading = false }: Pick<SessionUpdate, 'node' | 'isUpgrading'>): void {
    const { host, log } = this.#deps;
    if (!isUpgrading && this.#isUpgrading !== false) {
      host
        .removeFiles(this.#isUpgrading ? 0 : LEFTOVER_AGE_MS)
        .catch((error: unknown) =>
          log.warn('failed to remove the files of an upgrade', { error: messageOf(error) }),
        );
    }
    this.#isUpgrading = isUpgrading;
    const order = node?.maintenance;
    const key = `${order?.attempt} ${order?.phase}`;
    if (key === this.#current?.key) return;
    this.close();
    const stop = new AbortController();
    this.#current = { key, stop };
    if (order !== undefined) void this.#follow(order, stop.signal);
  }

  /** Stops following the current order. An installer that has started keeps running. */
  close(): void {
    this.#current?.stop.abort();
  }

  async #follow(order: NodeMaintenance, signal: AbortSignal): Promise<void> {
    const { onChange, log } = this.#deps;
    const { attempt, phase } = order;
    let error = '';
    try {
      if (!(await this.#carryOut(order, signal))) return;
    } catch (cause) {
      error = messageOf(cause) || 'unknown error';
    }
    if (signal.aborted) return;
    if (error !== '') log.error('maintenance failed', { phase, error });
    this.#result = { attempt, phase, error };
    onChange();
  }

  /** Returns true if there is a result to report. */
  async #carryOut(order: NodeMaintenance, signal: AbortSignal): Promise<boolean> {
    const { host, isProxySettled, clock, log } = this.#deps;
    const checkAllowed = (kind: string) => {
      const refusal = this.#state.refusals[kind];
      if (refusal !== undefined) throw new Error(refusal);
    };
    switch (phaseOf(order)) {
      case 'downloading':
        checkAllowed('upgrade');
        await host.download(order, signal);
        return true;
      case 'installing':
        await this.#install(order, () => checkAllowed('upgrade'), signal);
        return true;
      case 'rebooting':
        if (order.bootId !== this.#state.bootId) return false;
        checkAllowed('reboot');
        log.info('rebooting the host for a maintenance plan');
        await host.reboot();
        return false;
      case 'verifying':
        while (!isProxySettled()) await sleep(clock, PROXY_POLL_MS, signal);
        return true;
      default:
        return false;
    }
  }

  /** Waits for the result of the installer, which an earlier shoald can have started. */
  async #install(
    order: NodeMaintenance,
    checkAllowed: () => void,
    signal: AbortSignal,
  ): Promise<void> {
    const { host, clock, log } = this.#deps;
    let hasStarted = false;
    for (let polls = 1; ; await sleep(clock, doubledMs(polls++, POLL_PAUSES), signal)) {
      const installation = await host.installation(order);
      signal.throwIfAborted();
      if (installation === 'running') continue;
      if (installation !== 'absent') {
        if (installation.error !== '') throw new Error(installation.error);
        return;
      }
      if (hasStarted)
        throw new Error('the installer exited without a result: see "journalctl -u shoal-upgrade"');
      checkAllowed();
      log.info('installing a package for a cluster upgrade', { version: order.version });
      await host.startInstallation(order);
      hasStarted = true;
    }
  }
}
