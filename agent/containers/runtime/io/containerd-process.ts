import type { Clock } from '../../../../shared/clock.ts';
import { acceptsConnections } from '../../../../shared/io/unix-socket.ts';
import type { Log } from '../../../../shared/log.ts';
import { cpuDemandMs } from '../../../host/process/io/cpu-demand.ts';
import { textOf } from '../../../host/process/io/processes.ts';
import { Supervisor } from '../../../host/process/io/supervisor.ts';
import { containersParent, inContainersScope } from '../containers-scope.ts';
import { cgroupMounts } from './cgroup-files.ts';
import { containerdCommand } from './containerd-daemon.ts';
import { hasSystemd } from './systemd.ts';
import { checkTakeover } from './takeover.ts';

export type ContainerdPathName =
  | 'containerdLog'
  | 'containerdPidFile'
  | 'containerdRoot'
  | 'containerdRun'
  | 'containerdSocket'
  | 'logger';

type Options = Readonly<{
  paths: Readonly<Record<ContainerdPathName, string>>;
  /** The configured parent cgroup of containers. If empty, it is derived from containerd's cgroup. */
  cgroupParent: string;
  clock: Clock;
  log: Log;
}>;

type Argv = readonly [string, ...string[]];

/**
 * The containerd process of this host. shoald only starts and restarts it if `supervise` is called. Otherwise,
 * containerd is managed externally.
 */
export class ContainerdProcess {
  readonly #options: Options;
  readonly #usesScope: boolean;
  #supervisor: Supervisor | undefined;

  constructor(options: Options) {
    this.#options = options;
    this.#usesScope = options.cgroupParent === '' && cgroupMounts().version === 2 && hasSystemd();
  }

  isRunning(): Promise<boolean> {
    return acceptsConnections(this.#options.paths.containerdSocket);
  }

  /** Adopts or starts a private containerd, and restarts it whenever it exits. */
  async supervise(isRunning: boolean): Promise<void> {
    const { paths, clock, log } = this.#options;
    const { argv, env } = containerdCommand(
      { root: paths.containerdRoot, state: paths.containerdRun, address: paths.containerdSocket },
      paths.logger,
    );
    const check = () => checkTakeover(paths.containerdRun, env.PATH);
    // The supervisor runs this check before each start of containerd. Run it here too, so that shoald fails immediately
    // with the reason.
    if (!isRunning) await check();
    this.#supervisor = new Supervisor(
      {
        name: 'containerd',
        argv: this.detachedCommand(argv),
        env,
        pidFile: paths.containerdPidFile,
        logFile: paths.containerdLog,
        check,
      },
      clock,
      log,
    );
    this.#supervisor.start();
  }

  /** Stops supervising. containerd keeps running, because containers must outlive shoald. */
  async release(): Promise<void> {
    await this.#supervisor?.release();
  }

  /** Wraps a command so that systemd does not kill it when shoald's service stops. */
  detachedCommand(argv: Argv): Argv {
    return this.#usesScope ? inContainersScope(argv) : argv;
  }

  /** Returns the parent cgroup of a new container. It can change, because containerd may restart in another cgroup. */
  cgroupParent(): string {
    return this.#options.cgroupParent || containersParent(textOf(`/proc/${this.#pid}/cgroup`));
  }

  /** Returns the CPU time that containerd has used or waited for. */
  demandMs(): number {
    return cpuDemandMs(this.#pid);
  }

  /** The PID of the containerd process, or 0 if containerd is managed externally. */
  get #pid(): number {
    return this.#supervisor?.pid ?? 0;
  }
}
