import { once } from 'node:events';
import { closeSync, constants, openSync } from 'node:fs';
import { ShoalError } from '../../../../../shared/errors.ts';
import { startProcess } from '../../../../../shared/io/run-program.ts';
import { commandLine } from '../../../../host/process/io/processes.ts';
import type { LogHelperProcess } from './log-helper-watch.ts';

/** The descriptor numbers on which the log helper process reads the container's output. See `native/logger/logger.c`. */
const STDOUT = 3;
const STDERR = 4;

/**
 * Holds duplicate descriptors for the pipes between a container and its log helper process, without ever reading from
 * them. If the helper dies, the open descriptors keep the container from getting SIGPIPE, and its output stays in the
 * pipes until a new helper reads it.
 */
export class ContainerPipes {
  readonly #fds: number[] = [];
  readonly #args: readonly string[];

  /** Throws unless `helper` is the log helper process that writes to the log directory `logs`. */
  constructor(helper: LogHelperProcess, logs: string) {
    const [, key = '', value = ''] = commandLine(helper.pid) ?? [];
    // Verify the log helper's command line, because its PID is meaningless if containerd runs in another PID namespace.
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

  /**
   * Starts a new log helper process on the pipes, and resolves with its exit code. The helper keeps running if shoald
   * exits or `signal` aborts.
   */
  async runHelper(program: string, signal: AbortSignal): Promise<number | null> {
    const [stdout, stderr, ...stdin] = this.#fds;
    // The log helper closes descriptor 5 to report that it is ready, and does not use it otherwise. It only has to be
    // open, so stdout is passed a second time.
    const child = startProcess(program, [...this.#args, ...stdin.map(() => 'stdin')], {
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
