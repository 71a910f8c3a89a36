import { randomBytes } from 'node:crypto';
import type { Socket } from 'node:net';
import { isShoalError } from '../../../../../shared/errors.ts';
import { SIGKILL } from '../../../../../shared/model/container/signal.ts';
import type { ContainerdClient } from '../../../../host/containerd/io/containerd.ts';
import { signalSession } from '../../../../host/process/io/processes.ts';
import type { ShimEndpoint } from '../../containerd/shim-endpoint.ts';
import { type OciProcess, ociJson } from '../../spec/oci.ts';
import { plainExecError } from '../../start-errors.ts';
import { waitForDrain } from '../../streams/io/writable.ts';
import { OutputBuffer } from '../../streams/output-buffer.ts';
import type { ExecProcess } from '../../types.ts';
import { type ExecCalls, execCalls } from './exec-calls.ts';
import { type Fifos, openReader, openWriter, unblockReader } from './fifos.ts';

const KILLED = 128 + SIGKILL;

/** Polling interval for output after the process has exited. Reads and EOF wake the loop immediately. */
const POLL_MS = 50;
/**
 * How long the output pipes can be idle after the process has exited before they are closed. A child process may keep
 * them open.
 */
const LINGER_MS = 1_000;
/** How long to keep the output after the process has exited, if no client has started to read it. */
const UNREAD_MS = 10_000;
const MAX_ERROR_BYTES = 100;
const PROCESS_TYPE = 'types.containerd.io/opencontainers/runtime-spec/1/Process';

export type ExecStreams = Readonly<{ stdin: boolean; stdout: boolean; stderr: boolean }>;

/**
 * Starts an exec process in a running container. If it cannot start, cleans up and throws `internal` with the OCI
 * runtime's message. If `signal` aborts later, the process keeps running and its output is discarded.
 */
export async function startExec(
  client: ContainerdClient,
  fifos: Fifos,
  container: Readonly<{ id: string; shim: ShimEndpoint }>,
  process: OciProcess,
  streams: ExecStreams,
  signal: AbortSignal,
): Promise<ExecProcess> {
  signal.throwIfAborted();
  const tty = process.terminal === true;
  const name = { containerId: container.id, execId: randomBytes(16).toString('hex') };
  const exec = new Exec(execCalls(client, container.shim, name), container.id, fifos, tty);
  try {
    await exec.open({ ...streams, stderr: streams.stderr && !tty });
    await exec.start(process);
    const onAbort = () => exec.discard();
    if (signal.aborted) onAbort();
    signal.addEventListener('abort', onAbort, { once: true });
    // Remove the listener. Otherwise, a long-lived signal such as a task's would keep every health check exec in
    // memory.
    const forget = () => signal.removeEventListener('abort', onAbort);
    exec.wait().then(forget, forget);
    return exec;
  } catch (error) {
    await exec.abandon();
    throw error;
  }
}

class Exec implements ExecProcess {
  pid = 0;
  readonly #calls: ExecCalls;
  readonly #containerId: string;
  readonly #fifos: Fifos;
  readonly #tty: boolean;
  readonly #paths: { stdin?: string; stdout?: string; stderr?: string } = {};
  readonly #readers: Array<{ stream: 1 | 2; path: string; socket: Socket; ended: boolean }> = [];
  #stdin: Promise<Socket> | undefined;
  /** When this buffer is full, the pipes are paused and the process blocks. */
  readonly #buffer = new OutputBuffer({
    pause: () => this.#each((socket) => socket.pause()),
    resume: () => {
      this.#each((socket) => socket.resume());
      this.#notifyProgress?.();
    },
  });
  /** Wakes `#waitForProgress` when output is read or a stream ends. */
  #notifyProgress: (() => void) | undefined;
  #lastDataAtMs = 0;
  #exit: Promise<number> | undefined;
  #finished = false;
  #reading = false;
  #hasOutput = false;
  #program = '';

  constructor(calls: ExecCalls, containerId: string, fifos: Fifos, tty: boolean) {
    this.#containerId = containerId;
    this.#calls = calls;
    this.#fifos = fifos;
    this.#tty = tty;
  }

  async open(streams: ExecStreams): Promise<void> {
    if (streams.stdin) this.#paths.stdin = await this.#fifos.acquire();
    if (streams.stdout) this.#paths.stdout = await this.#reader(1);
    if (streams.stderr) this.#paths.stderr = await this.#reader(2);
  }

  async start(process: OciProcess): Promise<void> {
    this.#program = process.args[0] ?? '';
    const { stdin = '', stdout, stderr } = this.#paths;
    const attached = stdout !== undefined || stderr !== undefined || stdin !== '';
    // The containerd shim rejects a mix of empty and non-empty stdout and stderr paths, so an unused output goes to
    // /dev/null. If all stream paths are empty, the process has no streams.
    const silent = attached ? '/dev/null' : '';
    await this.#calls.add({
      stdin,
      stdout: stdout ?? silent,
      stderr: this.#tty ? '' : (stderr ?? silent),
      terminal: this.#tty,
      spec: { typeUrl: PROCESS_TYPE, value: Buffer.from(ociJson(process)) },
    });
    try {
      this.pid = await this.#calls.start();
    } catch (error) {
      // Kill and delete the exec process, because a start that timed out may have succeeded since. Ignore cleanup
      // errors, which would hide the original error.
      await this.#calls.kill(SIGKILL).catch(() => undefined);
      await this.#calls.delete().catch(() => undefined);
      throw error;
    }
    if (this.#paths.stdin !== undefined) {
      this.#stdin = openWriter(this.#paths.stdin);
      // If the pipe cannot be opened, each write reports that error. It is not an error if the process exits without
      // reading its input.
      this.#stdin.then((socket) => socket.on('error', () => undefined)).catch(() => undefined);
    }
    this.#exit = this.#run();
  }

  async abandon(): Promise<void> {
    for (const reader of this.#readers) {
      reader.ended = true;
      reader.socket.destroy();
    }
    this.#calls.close();
    await this.#release();
  }

  async *output(): ReturnType<OutputBuffer['read']> {
    this.#reading = true;
    try {
      yield* this.#buffer.read();
    } finally {
      this.discard();
    }
  }

  /** Discards all further output. */
  discard(): void {
    this.#buffer.discard();
  }

  async writeStdin(data: Uint8Array): Promise<void> {
    const socket = await this.#stdin;
    if (socket === undefined || socket.destroyed) return;
    // Apply backpressure until the process reads the data or exits.
    if (!socket.write(data)) await waitForDrain(socket);
  }

  async closeStdin(): Promise<void> {
    // Close the pipe first. Otherwise, the shim's CloseIO call could take effect before the data in the pipe is
    // delivered.
    const socket = await this.#stdin;
    if (socket === undefined || socket.destroyed) return;
    await new Promise<void>((resolve) => socket.once('close', resolve).end(() => socket.destroy()));
    // The containerd shim holds its own write end of the stdin FIFO, so that stdin outlives the client. Ask the shim to
    // close that end. The process still reads the remaining data first.
    await ignoreExited(this.#calls.closeStdin());
  }

  async resize(width: number, height: number): Promise<void> {
    await this.#calls.resize(width, height);
  }

  wait(): Promise<number> {
    return this.#exit ?? Promise.resolve(0);
  }

  kill(signal: number, scope?: 'session'): Promise<void> {
    // The OCI runtime starts each exec in a new session. The PID can be reused once the exec has finished.
    if (scope === 'session' && !this.#finished) signalSession(this.pid, this.#containerId, signal);
    return ignoreExited(this.#calls.kill(signal));
  }

  async #reader(stream: 1 | 2): Promise<string> {
    const path = await this.#fifos.acquire();
    const reader = { stream, path, socket: openReader(path), ended: false };
    this.#readers.push(reader);
    const end = () => {
      reader.ended = true;
      this.#notifyProgress?.();
    };
    reader.socket
      .on('data', (data: Buffer) => {
        this.#lastDataAtMs = performance.now();
        this.#buffer.push(stream, this.#hasOutput ? data : this.#firstOutput(data));
      })
      .on('end', end)
      .on('error', end)
      .on('close', end);
    return path;
  }

  /**
   * Handles the first chunk of an exec's output. If the program cannot be executed, that chunk is the OCI runtime's
   * error message, and crun's wording is replaced with runc's.
   */
  #firstOutput(data: Buffer): Buffer {
    this.#hasOutput = true;
    const plain = plainExecError(data.toString('utf8', 0, MAX_ERROR_BYTES), this.#program);
    return plain === undefined || data.length > MAX_ERROR_BYTES ? data : Buffer.from(plain);
  }

  /** Returns the exit code after the process has exited and its output has been read. */
  async #run(): Promise<number> {
    try {
      const code = (await this.#calls.wait()) ?? KILLED;
      const endedAtMs = performance.now();
      this.#lastDataAtMs = endedAtMs;
      while (!this.#isDrained()) {
        if (!this.#reading && performance.now() - endedAtMs > UNREAD_MS) this.discard();
        const idle = this.#buffer.isEmpty && performance.now() - this.#lastDataAtMs > LINGER_MS;
        if (idle) break;
        await this.#waitForProgress(POLL_MS);
      }
      return code;
    } finally {
      const isOver = this.#isDrained();
      if (isOver) this.#buffer.finish();
      const closed = this.#close();
      // If all output has been read, the caller does not need to wait for the shim to delete the process.
      if (isOver)
        closed.catch(() => undefined); // A leftover FIFO is removed when shoald next starts.
      else await closed;
    }
  }

  async #close(): Promise<void> {
    // Deleting the exec process makes the shim close its write ends of the output FIFOs, so that their readers see EOF.
    await this.#calls.delete().catch(() => undefined);
    this.#calls.close();
    const untilMs = performance.now() + LINGER_MS;
    while (!this.#isDrained() && performance.now() < untilMs) await this.#waitForProgress(POLL_MS);
    this.#finished = true;
    this.#buffer.finish();
    await this.#release();
  }

  /** Resolves when output is read, a stream ends, or `withinMs` has passed. */
  async #waitForProgress(withinMs: number): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = setTimeout(resolve, withinMs);
    this.#notifyProgress = resolve;
    await promise;
    clearTimeout(timer);
    this.#notifyProgress = undefined;
  }

  #isDrained(): boolean {
    return this.#buffer.isEmpty && this.#readers.every((reader) => reader.ended);
  }

  #each(apply: (socket: Socket) => void): void {
    for (const { socket } of this.#readers) apply(socket);
  }

  async #release(): Promise<void> {
    for (const { socket, path, ended } of this.#readers) {
      socket.destroy();
      await this.#fifos.release(path, ended && this.#finished);
    }
    const { stdin } = this.#paths;
    if (stdin === undefined) return;
    (await this.#stdin?.catch(() => undefined))?.destroy();
    unblockReader(stdin);
    await this.#fifos.release(stdin, false);
  }
}

/** Ignores the errors that a call returns after the process has exited and been deleted from its shim. */
async function ignoreExited(call: Promise<void>): Promise<void> {
  try {
    await call;
  } catch (error) {
    if (!isShoalError(error, 'not-found') && !isShoalError(error, 'cancelled')) throw error;
  }
}
