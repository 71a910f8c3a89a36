import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { createInterface } from 'node:readline';
import { quote } from '../../../shared/maintenance/shell.ts';

/** The number of lines of output in an error message. */
const ERROR_LINES = 15;
const MAX_STDERR_CHARACTERS = 2_000;
const PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';

/** A script exited with a nonzero status. The message is the end of its output. */
export class ScriptError extends Error {}

export type RunOptions = Readonly<{
  /** The script's standard input. Secrets must be passed here. */
  input?: Uint8Array;
  onLine?(line: string): void;
  /** Receives the number of bytes of `input` that were sent so far. */
  onSent?(bytes: number): void;
}>;

/**
 * A shell on a server that runs one script at a time, as root if possible. All scripts share one SSH login, because each
 * login can prompt the user, and `ufw limit` or fail2ban can block a client that logs in repeatedly. If the connection
 * is lost, the running script fails, and the next one logs in again.
 */
export class Shell {
  readonly #logIn: () => Promise<Session>;
  #session: Session;
  #isClosed = false;
  #queue: Promise<unknown> = Promise.resolve();

  private constructor(logIn: () => Promise<Session>, session: Session) {
    this.#logIn = logIn;
    this.#session = session;
  }

  /** Starts a program that runs `sh` on the server, and waits for the login. */
  static async open(program: string, args: readonly string[]): Promise<Shell> {
    const logIn = () => Session.open(program, args);
    return new Shell(logIn, await logIn());
  }

  /**
   * Returns the script's standard output and standard error, after the scripts of earlier calls have finished. Throws
   * ScriptError if any of its commands fails.
   */
  run(script: string, options: RunOptions = {}): Promise<string> {
    const result = this.#queue.then(async () => {
      if (this.#session.hasExited && !this.#isClosed) {
        this.#session.close();
        this.#session = await this.#logIn();
      }
      if (!this.#isClosed) return this.#session.run(script, options);
      this.#session.close();
      throw new Error('the SSH connection is closed');
    });
    this.#queue = Promise.allSettled([result]);
    return result;
  }

  /** Closes the connection without waiting for a running script. */
  close(): void {
    this.#isClosed = true;
    this.#session.close();
  }
}

/** One SSH login. Its output is a single stream, so calls of `run` must not overlap. */
class Session {
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #lines: AsyncIterator<string>;
  readonly #closed: Promise<void>;
  readonly #marker = `shoal-${randomBytes(12).toString('hex')}`;
  #stderr = '';

  private constructor(program: string, args: readonly string[]) {
    this.#child = spawn(program, args);
    this.#lines = createInterface({ input: this.#child.stdout })[Symbol.asyncIterator]();
    this.#closed = new Promise((resolve) => this.#child.once('close', () => resolve()));
    const record = (text: string) => {
      this.#stderr = (this.#stderr + text).slice(-MAX_STDERR_CHARACTERS);
    };
    this.#child.stderr.setEncoding('utf8').on('data', record);
    this.#child.on('error', ({ message }) => record(`cannot run ${program}: ${message}`));
    // A write fails only if the process has exited, which the next read reports.
    this.#child.stdin.on('error', () => undefined);
  }

  static async open(program: string, args: readonly string[]): Promise<Session> {
    const shell = new Session(program, args);
    shell.#child.stdin.write(`export PATH="$PATH:${PATH}" LC_ALL=C
if [ "$(id -u)" != 0 ] && sudo -n true </dev/null 2>/dev/null; then sudo='sudo -n'; else sudo=''; fi
printf '\\n%s\\n' ${shell.#marker}\n`);
    // Anything before the marker is output of the user's profile.
    await shell.#readToMarker();
    return shell;
  }

  get hasExited(): boolean {
    return this.#child.exitCode !== null || this.#child.signalCode !== null;
  }

  async run(script: string, { input, onLine, onSent }: RunOptions): Promise<string> {
    const word = quote(`exec 2>&1; umask 022\n${script}`);
    const command = `$sudo env PATH="$PATH" LC_ALL=C SSH_CONNECTION="$SSH_CONNECTION" sh -ec ${word}`;
    const end = `printf '\\n%s %s\\n' ${this.#marker} $?`;
    if (input === undefined) this.#child.stdin.write(`${command} </dev/null; ${end}\n`);
    else {
      // The shell reads ahead, so the input is sent only after it has parsed the command. Input that the script leaves
      // unread is discarded, or the shell would execute it.
      const consumer = `{ ${command}; status=$?; cat >/dev/null; exit $status; }`;
      this.#child.stdin.write(
        `echo ${this.#marker}; head -c ${input.length} | ${consumer}; ${end}\n`,
      );
      await this.#readToMarker();
      void this.#send(input, onSent);
    }
    const { lines, status } = await this.#readToMarker(onLine);
    const output = lines.join('\n').trim();
    if (status === '0') return output;
    const last = output.split('\n').slice(-ERROR_LINES).join('\n');
    throw new ScriptError(last || this.#stderr.trim() || `exit status ${status}`);
  }

  close(): void {
    this.#child.stdin.end();
    this.#child.kill();
    // A background process of ssh, such as a ControlMaster, can keep the pipes open.
    this.#child.stdout.destroy();
    this.#child.stderr.destroy();
  }

  async #send(input: Uint8Array, onSent: RunOptions['onSent']): Promise<void> {
    const chunkBytes = 256 * 1024;
    for (let start = 0; start < input.length; start += chunkBytes) {
      const chunk = input.subarray(start, start + chunkBytes);
      const error = await new Promise((resolve) => this.#child.stdin.write(chunk, resolve));
      if (error) return;
      onSent?.(start + chunk.length);
    }
  }

  async #readToMarker(onLine?: RunOptions['onLine']): Promise<{ lines: string[]; status: string }> {
    const lines: string[] = [];
    for (let next = await this.#lines.next(); !next.done; next = await this.#lines.next()) {
      const [first, status = ''] = next.value.split(' ', 2);
      if (first === this.#marker) return { lines, status };
      lines.push(next.value);
      if (next.value !== '') onLine?.(next.value);
    }
    await this.#closed;
    // A server that rejects the user, such as root on a cloud image, explains that on standard output.
    const reason = this.#stderr.trim() || lines.findLast(Boolean) || 'no error message';
    throw new Error(`the SSH connection closed: ${reason}`);
  }
}
