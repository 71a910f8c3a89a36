import { isShoalError, messageOf, ShoalError } from '../../../../shared/errors.ts';
import type { Log } from '../../../../shared/log.ts';
import { lruCache } from '../../../../shared/lru-cache.ts';
import { isOutsideError } from '../../../../shared/reasons/outside.ts';
import type { ContainerdClient } from '../../../host/containerd/io/containerd.ts';
import type { FileTool } from '../../../host/file-tool/io/file-tool.ts';
import type { ContainerStore } from '../containerd/io/container-store.ts';
import { isRunByCrun, setTerminalOwner } from '../containerd/io/crun-fixes.ts';
import type { ShimEndpoint } from '../containerd/shim-endpoint.ts';
import type { Entry } from '../entry.ts';
import {
  type FileLimits,
  fileLimits,
  restoreHardLimit,
  withSoftLimit,
} from '../spec/io/file-limits.ts';
import { runningUserFiles } from '../spec/io/user-files.ts';
import type { OciProcess } from '../spec/oci.ts';
import { execProcess } from '../spec/spec.ts';
import { startErrorMessage } from '../start-errors.ts';
import type { ExecConfig, ExecProcess } from '../types.ts';
import { startExec } from './io/exec.ts';
import type { Fifos } from './io/fifos.ts';

export type ExecDeps = Readonly<{
  client: ContainerdClient;
  store: ContainerStore;
  fifos: Fifos;
  fileTool: FileTool;
  /** Capabilities available on this host. */
  capabilities: readonly string[];
  log: Log;
}>;

/**
 * Maximum number of running containers whose process spec and shim endpoint are cached. Health checks and users tend to
 * exec into the same containers repeatedly.
 */
const MAX_CACHED = 32;

/** The properties of a running container that execs need: its init process's PID and OCI spec, and its shim's endpoint. */
type Run = Readonly<{ pid: number; process: OciProcess; shim: ShimEndpoint }>;

/** Starts exec processes in running containers. */
export class Execs {
  readonly #deps: ExecDeps;
  /** Cached init process details and shim endpoints of running containers, by container ID. */
  readonly #runs = lruCache<Run>(MAX_CACHED);

  constructor(parts: ExecDeps) {
    this.#deps = parts;
  }

  async start(entry: Entry, exec: ExecConfig, signal: AbortSignal): Promise<ExecProcess> {
    const { client, store, fifos, fileTool, capabilities } = this.#deps;
    const { id } = entry.config;
    const { pid } = entry.state;
    const { process: first, shim } = await this.#run(id, pid);
    // Read the container's current /etc/passwd and /etc/group, because users may have been added since its creation.
    const users = await runningUserFiles(fileTool, entry.config, pid, signal);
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
      if (!isShoalError(error, 'internal') || !isOutsideError('exec-failed', error.message)) {
        throw error;
      }
      throw new ShoalError(
        'invalid-argument',
        startErrorMessage(error.message, exec.cmd[0] ?? ''),
        {
          cause: error,
        },
      );
    }
  }

  async #run(id: string, pid: number): Promise<Run> {
    const existing = this.#runs.get(id);
    if (existing?.pid === pid) return existing;
    const { store } = this.#deps;
    const run = { pid, process: await store.firstProcess(id), shim: store.shimOf(id) };
    this.#runs.set(id, run);
    return run;
  }

  async #restoreLimits(pid: number, limits: FileLimits): Promise<void> {
    try {
      await restoreHardLimit(pid, limits);
    } catch (error) {
      // Log at debug level, because this repeats for every health check on a host that is not allowed to raise limits.
      this.#deps.log.debug('failed to raise the open file limit of an exec process', {
        pid,
        error: messageOf(error),
      });
    }
  }
}
