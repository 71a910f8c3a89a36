import type {
  Installation,
  MaintainedHost,
  MaintenanceFollower,
} from '../../../agent/cluster/maintenance/follower.ts';
import type { Clock } from '../../../shared/clock.ts';
import type { NodeMaintenance } from '../../../shared/gen/shoal/v1/maintenance.ts';
import { silentLog } from '../../../shared/log.ts';
import type { Random } from '../../../shared/random.ts';

export const OLD_VERSION = '0.3.0';
/** Only some proxies start this slowly, because the wait for them would hide a plan that omits its other waits. */
const SLOW_PROXY_START_MS = 4_000;

export type HostDeps = Readonly<{
  clock: Clock;
  random: Random;
  Follower: typeof MaintenanceFollower;
  /** Called when the host loses its containers, or gets power again. */
  onPower(host: SimulatedHost, isOn: boolean): void;
}>;

/** A machine with an installer and a power supply. It runs the real follower while its daemon is up. */
export class SimulatedHost implements MaintainedHost {
  readonly id: string;
  readonly isManager: boolean;
  version = OLD_VERSION;
  boots = 0;
  /** Number of reboots that the follower has requested. */
  reboots = 0;
  /** The attempts for which an installer was started, with repetitions. */
  readonly installs: string[] = [];
  /** The daemon's follower. Undefined while the daemon is not running. */
  follower: MaintenanceFollower | undefined;
  /** When the daemon last started or stopped. */
  changedAtMs = Number.NEGATIVE_INFINITY;
  /** When the daemon's proxy has its routes. */
  proxyReadyAtMs = 0;
  isOn = true;
  isDead = false;
  hasDied = false;
  /** While set, downloads, installations and reboots fail. */
  isBroken = false;
  refusals: Record<string, string> = {};
  proxyProblem: string | undefined;
  readonly #deps: HostDeps;
  readonly #installations = new Map<string, Installation>();
  #needsReboot = true;
  #hasPackage = false;

  constructor(id: string, isManager: boolean, deps: HostDeps) {
    this.id = id;
    this.isManager = isManager;
    this.#deps = deps;
  }

  async state() {
    return {
      bootId: `${this.id}/${this.boots}`,
      needsReboot: this.#needsReboot,
      refusals: this.refusals,
    };
  }

  async download(): Promise<void> {
    await new Promise<void>((resolve) => this.#after(200, 1_500, resolve));
    if (this.isBroken) throw new Error('the download failed');
    this.#hasPackage = true;
  }

  async installation({ attempt }: NodeMaintenance): Promise<Installation> {
    return this.#installations.get(attempt) ?? 'absent';
  }

  async startInstallation({ attempt, version }: NodeMaintenance): Promise<void> {
    if (!this.#hasPackage) throw new Error('the package is missing');
    this.installs.push(attempt);
    this.#installations.set(attempt, 'running');
    const { boots } = this;
    this.#after(100, 1_000, () => {
      if (this.boots !== boots || !this.isOn) return;
      const error = this.isBroken ? 'the installation failed' : '';
      if (error === '') this.version = version;
      this.restartDaemon(500, 5_000, () =>
        this.#after(0, 500, () => this.#installations.set(attempt, { error })),
      );
    });
  }

  async reboot(): Promise<void> {
    if (this.isBroken) throw new Error('the reboot failed');
    if (!this.isOn) return;
    this.reboots += 1;
    this.#powerOff();
    this.#after(1_000, 6_000, () => this.#boot());
  }

  async removeFiles(ageMs: number): Promise<void> {
    if (ageMs === 0) this.#hasPackage = false;
  }

  async startDaemon(): Promise<void> {
    if (!this.isOn || this.follower !== undefined) return;
    const { Follower, clock, random } = this.#deps;
    this.proxyReadyAtMs = clock.monotonicMs() + (random.next() < 0.3 ? SLOW_PROXY_START_MS : 0);
    const follower = new Follower({
      host: this,
      isProxySettled: () => clock.monotonicMs() >= this.proxyReadyAtMs,
      onChange: () => undefined,
      clock,
      log: silentLog,
    });
    await follower.refresh();
    this.follower = follower;
    this.changedAtMs = clock.monotonicMs();
  }

  restartDaemon(minMs: number, maxMs: number, onStart: () => void = () => undefined): void {
    this.stopDaemon();
    this.#after(minMs, maxMs, () => void this.startDaemon().then(onStart));
  }

  stopDaemon(): void {
    if (this.follower !== undefined) this.changedAtMs = this.#deps.clock.monotonicMs();
    this.follower?.close();
    this.follower = undefined;
  }

  die(): void {
    this.isDead = true;
    this.hasDied = true;
    this.#powerOff();
  }

  repair(): void {
    this.isBroken = false;
    if (!this.isDead) return;
    this.isDead = false;
    this.#boot();
  }

  #powerOff(): void {
    this.stopDaemon();
    if (!this.isOn) return;
    this.isOn = false;
    for (const [attempt, state] of this.#installations)
      if (state === 'running') this.#installations.delete(attempt);
    this.#deps.onPower(this, false);
  }

  #boot(): void {
    if (this.isDead || this.isOn) return;
    this.isOn = true;
    this.boots += 1;
    this.#needsReboot = false;
    this.#deps.onPower(this, true);
    void this.startDaemon();
  }

  #after(minMs: number, maxMs: number, run: () => void): void {
    const { clock, random } = this.#deps;
    clock.after(minMs + Math.floor(random.next() * (maxMs - minMs)), run);
  }
}
