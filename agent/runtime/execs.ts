import { isShoalError, messageOf, ShoalError } from '../../shared/errors.ts';
import type { Log } from '../../shared/log.ts';
import type { ContainerdClient } from '../containerd/io/containerd.ts';
import type { Entry } from './entry.ts';
import type { ContainerStore } from './io/container-store.ts';
import { isRunByCrun, setTerminalOwner } from './io/crun-fixes.ts';
import { startExec } from './io/exec.ts';
import type { Fifos } from './io/fifos.ts';
import { type FileLimits, fileLimits, restoreHardLimit, withSoftLimit } from './io/file-limits.ts';
import { runningUserFiles } from './io/user-files.ts';
import type { OciProcess } from './oci.ts';
import { refusalText } from './refusal.ts';
import type { ShimEndpoint } from './shim-endpoint.ts';
import { execProcess } from './spec.ts';
import type { ExecConfig, ExecProcess } from './types.ts';

export type ExecParts = Readonly<{
  client: ContainerdClient;
  store: ContainerStore;
  fifos: Fifos;
  /** Of this host. */
  capabilities: readonly string[];
  log: Log;
}>;

/** Containers whose specification is kept: health checks and people come back to the same ones. */
const MAX_KEPT = 32;

/** One run of a container: its first process as it was specified, and its shim. */
type Run = Readonly<{ pid: number; process: OciProcess; shim: ShimEndpoint }>;

/** Starts further processes in containers that run. */
export class Execs {
  readonly #parts: ExecParts;
  /** By container. */
  readonly #runs = new Map<string, Run>();

  constructor(parts: ExecParts) {
    this.#parts = parts;
  }

  async start(entry: Entry, exec: ExecConfig, signal: AbortSignal): Promise<ExecProcess> {
    const { client, store, fifos, capabilities } = this.#parts;
    const { id } = entry.config;
    const { pid } = entry.state;
    const { process: first, shim } = await this.#run(id, pid);
    // As the container sees them now: users may have been added since it was made.
    const users = runningUserFiles(`/proc/${pid}/root`);
    const process = execProcess(entry.config, first, exec, users, capabilities);
    const streams = {
      stdin: exec.attachStdin,
      // The shim cannot create a terminal without a reader for its output.
      stdout: exec.attachStdout || exec.tty,
      stderr: exec.attachStderr,
    };
    try {
      const state = store.runtimeState(id);
      const limits = isRunByCrun(state) ? undefined : fileLimits(pid);
      const spec = limits === undefined ? process : withSoftLimit(process, limits);
      const start = () => startExec(client, fifos, { id, shim }, spec, streams, signal);
      const startWithTerminal = () => {
        setTerminalOwner(state, process.user.uid);
        return start();
      };
      const started = await (exec.tty ? entry.terminalStarts.run(startWithTerminal) : start());
      if (limits !== undefined) await this.#restoreLimits(started.pid, limits);
      return started;
    } catch (error) {
      if (!isShoalError(error, 'internal') || !/OCI runtime exec failed/.test(error.message)) {
        throw error;
      }
      throw new ShoalError('invalid-argument', refusalText(error.message, exec.cmd[0] ?? ''), {
        cause: error,
      });
    }
  }

  async #run(id: string, pid: number): Promise<Run> {
    const kept = this.#runs.get(id);
    if (kept?.pid === pid) return kept;
    const { store } = this.#parts;
    const run = { pid, process: await store.firstProcess(id), shim: store.shimOf(id) };
    this.#runs.delete(id);
    this.#runs.set(id, run);
    const [oldest] = this.#runs.keys();
    if (this.#runs.size > MAX_KEPT && oldest !== undefined) this.#runs.delete(oldest);
    return run;
  }

  async #restoreLimits(pid: number, limits: FileLimits): Promise<void> {
    try {
      await restoreHardLimit(pid, limits);
    } catch (error) {
      // For each health check again, on a host that may not raise limits.
      this.#parts.log.debug('exec: the process cannot raise its limit of open files', {
        pid,
        error: messageOf(error),
      });
    }
  }
}
