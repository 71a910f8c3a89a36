import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, constants, openSync } from 'node:fs';
import { ShoalError } from '../../../../shared/errors.ts';
import { commandLine } from '../../../host/process/io/processes.ts';
import type { LogHelperProcess } from './log-helper-watch.ts';

/** Descriptors of a log helper. See `logger/logger.c`. */
const STDOUT = 3;
const STDERR = 4;

/**
 * A second set of descriptors for the pipes between a container and its log helper. They are never read. While they are
 * open, the container gets no SIGPIPE when the helper dies, and its output waits in the pipes for the next helper.
 */
export class ContainerPipes {
  readonly #fds: number[] = [];
  readonly #args: readonly string[];

  /** Throws unless `helper` is the process that writes to `logs`. */
  constructor(helper: LogHelperProcess, logs: string) {
    const [, key = '', value = ''] = commandLine(helper.pid) ?? [];
    // The pid is meaningless if containerd runs in another pid namespace.
    if (!value.endsWith(`,${logs}`)) {
      throw new ShoalError('not-found', `process ${helper.pid} is not the container's log helper`);
    }
    this.#args = [key, value];
    const open = (fd: number, mode: number) =>
      this.#fds.push(openSync(`/proc/${helper.pid}/fd/${fd}`, mode | constants.O_NONBLOCK));
    try {
      open(STDOUT, constants.O_RDONLY);
      open(STDERR, constants.O_RDONLY);
      if (helper.input >= 0) open(helper.input, constants.O_RDWR);
    } catch (error) {
      this.close();
      throw error;
    }
  }

  /** Runs a new log helper on the pipes, and resolves with its exit code. The helper outlives this process and `signal`. */
  async runHelper(program: string, signal: AbortSignal): Promise<number | null> {
    const [stdout, stderr, ...stdin] = this.#fds;
    // The helper closes its third descriptor to report that it is ready, so any descriptor will do there.
    const child = spawn(program, [...this.#args, ...stdin.map(() => 'stdin')], {
      detached: true,
      stdio: ['ignore', 'ignore', 'ignore', stdout, stderr, stdout, ...stdin],
    });
    child.unref();
    const [code] = await once(child, 'exit', { signal });
    return code;
  }

  /** Closes the copy of the container's stdin, so that the container can see the end of its input. */
  releaseStdin(): void {
    for (const fd of this.#fds.splice(2)) closeSync(fd);
  }

  close(): void {
    for (const fd of this.#fds.splice(0)) closeSync(fd);
  }
}
