import { existsSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Limiter } from '../../../../../shared/async/limiter.ts';
import { type Clock, sleep } from '../../../../../shared/clock.ts';
import { replaceFileSync } from '../../../../../shared/io/replace-file.ts';
import type { Log } from '../../../../../shared/log.ts';
import { namesIn } from '../../../../host/process/io/processes.ts';
import { Supervisor } from '../../../../host/process/io/supervisor.ts';
import type { MountPaths, Watchdog } from '../types.ts';

const POLL_MS = 100;
const ARM_TIMEOUT_MS = 5_000;
const STOP_TIMEOUT_MS = 5_000;

type Deps = Readonly<{
  /** A directory on a tmpfs, so that a stalled disk cannot delay a renewal. */
  directory: string;
  program: string;
  /** The path of a watchdog device, or '' for none. */
  device: string;
  clock: Clock;
  log: Log;
}>;

/** Passes leases to shoal-watchdog through the files that `native/watchdog.c` describes. */
export class WatchdogProcess implements Watchdog {
  readonly #deps: Deps;
  readonly #leases: string;
  readonly #changing = new Limiter(1);
  #supervisor: Supervisor | undefined;

  constructor(deps: Deps) {
    this.#deps = deps;
    this.#leases = join(deps.directory, 'leases');
  }

  /** Resumes the supervision of the process if the previous shoald left leases. */
  adopt(): void {
    if (namesIn(this.#leases).length > 0) this.#start();
  }

  uptimeMs(): number {
    return Math.floor(Number.parseFloat(readFileSync('/proc/uptime', 'utf8')) * 1_000);
  }

  state(volumeId: string): ReturnType<Watchdog['state']> {
    const file = (name: string) => join(this.#leases, volumeId, name);
    if (!existsSync(file('deadline'))) return 'none';
    const deadlineMs = Number(readFileSync(file('deadline'), 'utf8'));
    if (existsSync(file('expired')) || deadlineMs <= this.uptimeMs()) return 'expired';
    return existsSync(file('armed')) ? 'armed' : 'none';
  }

  async arm(volumeId: string, paths: MountPaths, deadlineMs: number): Promise<void> {
    const { clock, device, program } = this.#deps;
    if (device !== '' && !statSync(device).isCharacterDevice())
      throw new Error(`${device} is not a watchdog device`);
    await this.#changing.run(async () => {
      const directory = join(this.#leases, volumeId);
      mkdirSync(join(directory, 'users'), { recursive: true, mode: 0o700 });
      replaceFileSync(join(directory, 'target'), paths.target);
      replaceFileSync(join(directory, 'staging'), paths.staging);
      replaceFileSync(join(directory, 'deadline'), String(deadlineMs));
      this.#start();
    });
    for (let waitedMs = 0; this.state(volumeId) !== 'armed'; waitedMs += POLL_MS) {
      if (waitedMs >= ARM_TIMEOUT_MS)
        throw new Error(`the watchdog ${program} did not start: see the log of shoald`);
      await sleep(clock, POLL_MS);
    }
  }

  renew(volumeId: string, deadlineMs: number): void {
    if (this.state(volumeId) !== 'armed') return;
    replaceFileSync(join(this.#leases, volumeId, 'deadline'), String(deadlineMs));
  }

  addUser(volumeId: string, containerId: string): void {
    writeFileSync(join(this.#leases, volumeId, 'users', containerId), '');
  }

  removeUser(volumeId: string, containerId: string): void {
    rmSync(join(this.#leases, volumeId, 'users', containerId), { force: true });
  }

  disarm(volumeId: string): Promise<void> {
    return this.#changing.run(async () => {
      const directory = join(this.#leases, volumeId);
      // A fence that is still in progress could unmount the volume's next mount.
      if (existsSync(join(directory, 'expired')) && !existsSync(join(directory, 'fenced')))
        throw new Error('the watchdog is still unmounting the volume');
      rmSync(join(directory, 'deadline'), { force: true });
      rmSync(directory, { recursive: true, force: true });
      if (namesIn(this.#leases).length > 0) return;
      await this.#supervisor?.stop(STOP_TIMEOUT_MS);
      this.#supervisor = undefined;
    });
  }

  async close(): Promise<void> {
    await this.#supervisor?.release();
  }

  #start(): void {
    const { directory, program, device, clock, log } = this.#deps;
    const argv = [program, this.#leases, ...(device === '' ? [] : [device])] as const;
    const pidFile = join(directory, 'watchdog.pid');
    this.#supervisor ??= new Supervisor({ name: 'shoal-watchdog', argv, pidFile }, clock, log);
    this.#supervisor.start();
  }
}
