import { type Clock, sleepOrAbort } from '../../../../../shared/clock.ts';
import { messageOf } from '../../../../../shared/errors.ts';
import { runChecked } from '../../../../../shared/io/run-program.ts';
import { acceptsConnections } from '../../../../../shared/io/unix-socket.ts';
import type { Log } from '../../../../../shared/log.ts';
import type { ContainerdClient } from '../../../../host/containerd/io/containerd.ts';
import { cpuDemandMs } from '../../../../host/process/io/cpu-demand.ts';
import { replacedLibraries } from '../../../../host/process/io/outdated-processes.ts';
import { linkOf, readTextOrEmpty } from '../../../../host/process/io/processes.ts';
import { Supervisor } from '../../../../host/process/io/supervisor.ts';
import { containersParent, inContainersScope } from '../../cgroups/containers-scope.ts';
import { cgroupMounts } from '../../cgroups/io/cgroup-files.ts';
import { hasSystemd } from '../../io/systemd.ts';
import { containerdCommand, waitReady } from './containerd-daemon.ts';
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

const UPDATE_CHECK_MS = 10_000;
const STOP_MS = 10_000;
const START_MS = 60_000;

type Argv = readonly [string, ...string[]];

/**
 * The containerd process of this host. shoald only starts and restarts it if `supervise` is called. Otherwise,
 * containerd is managed externally.
 */
export class ContainerdProcess {
  readonly #options: Options;
  readonly #usesScope: boolean;
  #supervisor: Supervisor | undefined;
  #searchPath = '';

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
    this.#searchPath = env.PATH;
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

  /**
   * Restarts containerd after a package update has replaced its binary or a library, at a moment when the client has no
   * call in progress. Containers keep running. The old process stays if the new binary cannot take them over.
   */
  async followUpdates(
    client: Pick<ContainerdClient, 'whileIdle'>,
    signal: AbortSignal,
  ): Promise<void> {
    const { paths, clock, log } = this.#options;
    let wasReplaced = false;
    let lastError = '';
    for (;;) {
      await sleepOrAbort(clock, UPDATE_CHECK_MS, signal);
      if (signal.aborted) return;
      const isReplaced =
        linkOf(`/proc/${this.#pid}/exe`).endsWith(' (deleted)') ||
        replacedLibraries(this.#pid).length > 0;
      // The second check gives the package manager time to replace the shim too.
      const isDue = isReplaced && wasReplaced;
      wasReplaced = isReplaced;
      if (!isDue) continue;
      try {
        await runChecked('containerd', ['--version'], {
          env: { PATH: this.#searchPath },
          signal,
        });
        await checkTakeover(paths.containerdRun, this.#searchPath);
        await client.whileIdle(async () => {
          log.info('restarting containerd, because its binary or a library was updated');
          await this.#supervisor?.restart(STOP_MS);
          await waitReady(
            paths.containerdSocket,
            AbortSignal.any([signal, AbortSignal.timeout(START_MS)]),
          );
        });
      } catch (error) {
        if (signal.aborted || messageOf(error) === lastError) continue;
        lastError = messageOf(error);
        log.warn('cannot switch to the updated containerd', { error: lastError });
      }
    }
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
    return (
      this.#options.cgroupParent || containersParent(readTextOrEmpty(`/proc/${this.#pid}/cgroup`))
    );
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
