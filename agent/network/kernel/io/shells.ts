import type { Clock, Timer } from '../../../../shared/clock.ts';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import {
  type ChildProcess,
  type ProgramResult,
  startProcess,
} from '../../../../shared/io/run-program.ts';
import { isOutsideError } from '../../../../shared/reasons/outside.ts';
import { NETNS_DIR } from '../../model/names.ts';
import type { Namespace } from '../kernel.ts';
import { run, TOOL_ENV } from './run.ts';

/** Idle time after which a long-running `nft` or `ip` process is stopped. Each uses about 6 MiB (nft) or 1 MiB (ip). */
const IDLE_MS = 5_000;
/** Timeout for one batch of commands, after which the `ip` or `nft` process that runs them is killed. */
const RESPONSE_TIMEOUT_MS = 30_000;
/**
 * Amount of input after which a long-running process such as `nft -i` is restarted, because nft keeps every line in its
 * in-memory history. With one query per second, a restart happens every few minutes and costs 5 ms.
 */
const RENEW_BYTES = 256 * 1024;
/** Maximum line length for `nft -i`. A longer transaction runs in a separate process. */
const MAX_LINE_BYTES = 60_000;

/** A command that failed in an `ip -batch` run. `index` is its position among the commands of that run. */
export type LineError = Readonly<{ index: number; message: string }>;

/**
 * The output of a process such as `ip` or `nft` for one batch of commands. `output` is stderr, and `shown` is stdout if
 * that is captured.
 */
type BatchOutput = Readonly<{ output: string; linesBefore: number; shown: string }>;

/**
 * A long-running tool that reads commands from a pipe. A batch takes 0.3 ms, compared with 4 ms for a new process. Each
 * batch ends with a marker command that produces a recognizable message on stderr.
 */
abstract class Shell {
  readonly #clock: Clock;
  readonly #command: readonly string[];
  readonly #capturesStdout: boolean;
  #child: ChildProcess | undefined;
  #output = '';
  /** The child process's stdout, if it is captured. */
  #stdout = '';
  #waiting: { done: () => boolean; reject: (error: Error) => void } | undefined;
  #idle: Timer | undefined;
  /** Resolves when all queued batches of commands have finished. This promise never rejects. */
  #queue: Promise<void> = Promise.resolve();
  #sequence = 0;
  /**
   * Number of lines sent to the current child process. In errors, `ip -batch` counts lines from the start of the
   * process.
   */
  #linesWritten = 0;
  #bytesWritten = 0;

  constructor(clock: Clock, namespace: Namespace, tool: readonly string[], capturesStdout = false) {
    this.#clock = clock;
    this.#capturesStdout = capturesStdout;
    this.#command = inNamespace(namespace, tool);
  }

  /** Stops the child process after the queued commands have run. The next batch of commands starts a new process. */
  close(): Promise<void> {
    this.#idle?.cancel();
    const ended = this.#queue.then(() => this.#stop());
    this.#queue = ended;
    return ended;
  }

  /**
   * Sends the commands in `text` to the child process and returns its stderr up to the string from `end`. Calls run one
   * at a time. Stdout is a separate pipe, so `complete` must report whether all of stdout has arrived.
   */
  protected batch(
    text: (sequence: number) => string,
    end: (sequence: number) => string,
    complete: (output: string, shown: string) => boolean = () => true,
  ): Promise<BatchOutput> {
    const next = this.#queue.then(() => {
      this.#sequence += 1;
      return this.#exchange(text(this.#sequence), end(this.#sequence), complete);
    });
    this.#queue = next.then(
      () => undefined,
      () => undefined,
    );
    return next;
  }

  async #exchange(
    text: string,
    end: string,
    complete: (output: string, shown: string) => boolean,
  ): Promise<BatchOutput> {
    this.#idle?.cancel();
    if (this.#bytesWritten >= RENEW_BYTES) await this.#stop();
    const child = this.#start();
    this.#output = '';
    this.#stdout = '';
    const linesBefore = this.#linesWritten;
    this.#linesWritten += text.split('\n').length - 1;
    this.#bytesWritten += text.length;
    const limit = this.#clock.after(RESPONSE_TIMEOUT_MS, () => child.kill('SIGKILL'));
    try {
      const output = await new Promise<string>((resolve, reject) => {
        const done = () => {
          const at = this.#output.indexOf(end);
          if (at < 0 || !complete(this.#output.slice(0, at), this.#stdout)) return false;
          resolve(this.#output.slice(0, at));
          return true;
        };
        this.#waiting = { done, reject };
        child.stdin?.write(text);
      });
      return { output, linesBefore, shown: this.#stdout };
    } finally {
      limit.cancel();
      this.#waiting = undefined;
      this.#idle = this.#clock.after(IDLE_MS, () => void this.close());
    }
  }

  async #stop(): Promise<void> {
    const child = this.#child;
    this.#child = undefined;
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return;
    const limit = this.#clock.after(RESPONSE_TIMEOUT_MS, () => child.kill('SIGKILL'));
    await new Promise<void>((resolve) => {
      child.once('exit', () => resolve());
      child.stdin?.end();
    });
    limit.cancel();
  }

  #start(): ChildProcess {
    if (this.#child !== undefined) return this.#child;
    const [command = '', ...args] = this.#command;
    const stdoutMode = this.#capturesStdout ? 'pipe' : 'ignore';
    const child = startProcess(command, args, {
      env: TOOL_ENV,
      stdio: ['pipe', stdoutMode, 'pipe'],
    });
    this.#child = child;
    this.#linesWritten = 0;
    this.#bytesWritten = 0;
    const fail = (reason: string) => {
      if (this.#child !== child) return; // This child process has been replaced.
      this.#child = undefined;
      this.#waiting?.reject(
        new ShoalError('internal', `${this.#command.join(' ')} ${reason}: ${this.#output.trim()}`),
      );
    };
    child.on('error', (error) => fail(error.message));
    // Use `close` rather than `exit`, because the error message may still be in the pipe.
    child.on('close', (code, signal) => fail(`exited (${signal ?? code})`));
    child.stdin?.on('error', () => undefined); // The `close` handler reports the failure.
    child.stderr?.setEncoding('utf8');
    const onOutput = () => {
      if (this.#waiting?.done()) this.#waiting = undefined;
    };
    child.stderr?.on('data', (chunk: string) => {
      this.#output += chunk;
      onOutput();
    });
    child.stdout?.setEncoding('utf8');
    child.stdout?.on('data', (chunk: string) => {
      this.#stdout += chunk;
      onOutput();
    });
    return child;
  }
}

/** `ip -batch` or `bridge -batch` in one namespace. */
export class IpShell extends Shell {
  constructor(
    clock: Clock,
    namespace: Namespace,
    tool: 'ip' | 'bridge',
    options: readonly string[] = [],
  ) {
    super(clock, namespace, [tool, ...options, '-force', '-batch', '-']);
  }

  /** Runs all commands, continuing after failures, and returns the ones that failed. */
  async run(lines: readonly string[]): Promise<LineError[]> {
    if (lines.length === 0) return [];
    const { output, linesBefore } = await this.batch(
      (n) => `${lines.join('\n')}\nsync${n}\n`,
      (n) => `"sync${n}"`,
    );
    return lineErrors(output, lines.length, linesBefore);
  }
}

/**
 * A long-running `sh` in the host's namespace, for tools that need one process per job. Spawning from the shell takes a
 * few tenths of a millisecond. Spawning from the much larger shoald blocks it for several milliseconds.
 */
export class ScriptShell extends Shell {
  constructor(clock: Clock) {
    super(clock, undefined, ['sh']);
  }

  /** Runs a script of complete lines and returns its stderr. */
  async run(script: string): Promise<string> {
    const { output } = await this.batch(
      (n) => `${script}echo sync${n} >&2\n`,
      (n) => `sync${n}\n`,
    );
    return output;
  }
}

/** `nft -i` in one namespace. Each line is one transaction. */
export class NftShell extends Shell {
  readonly #namespace: Namespace;
  readonly #tool: string;
  #isInteractive = true;

  constructor(clock: Clock, namespace: Namespace, tool = 'nft') {
    super(clock, namespace, [tool, '-i']);
    this.#namespace = namespace;
    this.#tool = tool;
  }

  /** Applies one transaction, which must not contain comments. Throws with nft's error message. */
  async apply(transaction: string): Promise<void> {
    // A table definition with blocks does not fit on one line.
    const isLine = transaction.length <= MAX_LINE_BYTES && !transaction.includes('{\n');
    if (isLine && this.#isInteractive) {
      try {
        return await this.#applyLine(transaction);
      } catch (error) {
        if (!isWithoutShell(error)) throw error;
        this.#isInteractive = false;
      }
    }
    const { status, stderr } = await runOnce(this.#namespace, [this.#tool, '-f', '-'], transaction);
    if (status !== 0) throw new ShoalError('internal', `nft: ${oneLine(stderr)}`);
  }

  async #applyLine(transaction: string): Promise<void> {
    const { output } = await this.batch(
      (n) => `${transaction.trim().replaceAll('\n', '; ')}\nlist map ip shoal sync${n}\n`,
      (n) => `list map ip shoal sync${n}`,
    );
    const errors = errorsOf(output);
    if (errors.length > 0) {
      throw new ShoalError('internal', `nft: ${oneLine(errors.join(' '))}`);
    }
  }
}

/**
 * Lists nftables sets in one namespace through a long-running `nft -i`. A listing takes 0.3 ms, compared with 5 ms for
 * a new process.
 */
export class NftReader extends Shell {
  readonly #namespace: Namespace;
  readonly #tool: string;
  #isInteractive = true;

  constructor(clock: Clock, namespace: Namespace, tool = 'nft') {
    super(clock, namespace, [tool, '-j', '-i'], true);
    this.#namespace = namespace;
    this.#tool = tool;
  }

  /**
   * Returns each set as nft's JSON. `table` includes the family, as in `ip sw`. Throws nft's error if a set does not
   * exist.
   */
  async sets(table: string, names: readonly string[]): Promise<string[]> {
    const commands = names.map((name) => `list set ${table} ${name}`);
    if (this.#isInteractive) {
      try {
        return await this.#list(commands);
      } catch (error) {
        if (!isWithoutShell(error)) throw error;
        this.#isInteractive = false;
      }
    }
    // Use one process per set, because nft 1.0 finds only the last set if one invocation lists several.
    return Promise.all(commands.map((command) => this.#listOnce(command)));
  }

  async #list(commands: readonly string[]): Promise<string[]> {
    const { output, shown } = await this.batch(
      (n) => `${commands.join('\n')}\nlist map ip shoal sync${n}\n`,
      (n) => `list map ip shoal sync${n}`,
      (stderr, text) => responsesIn(text).length + errorsOf(stderr).length >= commands.length,
    );
    const [error] = errorsOf(output);
    if (error !== undefined) throw new ShoalError('internal', `nft: ${oneLine(error)}`);
    return responsesIn(shown);
  }

  async #listOnce(command: string): Promise<string> {
    const { status, stdout, stderr } = await runOnce(this.#namespace, [this.#tool, '-j', command]);
    if (status !== 0) throw new ShoalError('internal', `nft: ${oneLine(stderr)}`);
    return stdout;
  }
}

function runOnce(
  namespace: Namespace,
  tool: readonly string[],
  input?: string,
): Promise<ProgramResult> {
  const [command = '', ...args] = inNamespace(namespace, tool);
  return run(command, args, input);
}

// Use nsenter, because `ip -n` would keep a copy of all mounts for as long as it runs.
function inNamespace(namespace: Namespace, tool: readonly string[]): readonly string[] {
  return namespace === undefined ? tool : ['nsenter', `--net=${NETNS_DIR}/${namespace}`, ...tool];
}

/** Reports whether nft lacks `-i`. Some distributions build it without a line editor, and it then exits immediately. */
function isWithoutShell(error: unknown): boolean {
  return isOutsideError('nft-not-interactive', messageOf(error));
}

/** Returns the complete JSON lines. nft built with readline also echoes its prompt and each command. */
function responsesIn(text: string): string[] {
  const answers: string[] = [];
  let from = 0;
  for (let end = text.indexOf('\n'); end >= 0; end = text.indexOf('\n', from)) {
    if (text.startsWith('{', from)) answers.push(text.slice(from, end));
    from = end + 1;
  }
  return answers;
}

/**
 * Returns the errors in nft's output, except for the last one, which Shoal causes deliberately to mark the end of a
 * batch of commands.
 */
function errorsOf(output: string): string[] {
  return output.split(/^Error: /m).slice(1, -1);
}

/**
 * Parses the errors of `ip -batch`. Each is a message followed by a "Command failed -:LINE" line. `before` is the
 * number of lines that the same process received before these commands.
 */
export function lineErrors(output: string, count: number, before: number): LineError[] {
  const errors: LineError[] = [];
  let message = '';
  for (const line of output.split('\n')) {
    const number = /^Command failed -:(\d+)$/.exec(line)?.[1];
    if (number === undefined) {
      if (line.trim() !== '') message = message === '' ? line : `${message}; ${line}`;
      continue;
    }
    const index = Number(number) - before - 1;
    if (index >= 0 && index < count) errors.push({ index, message });
    message = '';
  }
  return errors;
}

/** Shortens a tool's output to one line for an error message. */
export function oneLine(text: string): string {
  return text.replace(/\s+/g, ' ').trim().slice(0, 300);
}
