import type { Socket } from 'node:net';
import { FrameReader } from '../../../../../shared/docker/stream-frames.ts';
import { ShoalError } from '../../../../../shared/errors.ts';
import type { AttachedStreams, StreamChoice } from '../../types.ts';
import { logTimeMs } from '../logs.ts';
import { OutputBuffer } from '../output-buffer.ts';
import { connectToLogHelper } from './log-helper-watch.ts';
import { waitForDrain } from './writable.ts';

/** Flags in the first byte that a client sends to the log helper. See `native/logger/attach.c`. */
const STDIN = 1;
const STDOUT = 2;
const STDERR = 4;
const CLOSES_STDIN = 8;
const WAITED_FOR = 16;

/** A client attached to a container's streams through the log helper's socket. */
export class Attachment implements AttachedStreams {
  readonly pid = 0;
  readonly resize: AttachedStreams['resize'];
  readonly #choice: StreamChoice;
  readonly #ready = Promise.withResolvers<void>();
  #socket: Socket | undefined;
  #attachedAtMs = 0;
  /** When this buffer is full, the socket is paused and the log helper buffers further output. */
  readonly #buffer = new OutputBuffer({
    pause: () => this.#socket?.pause(),
    resume: () => this.#socket?.resume(),
  });
  #finished = false;

  constructor(choice: StreamChoice, resize: AttachedStreams['resize']) {
    this.#choice = choice;
    this.resize = resize;
  }

  get attachedAtMs(): number {
    return this.#attachedAtMs;
  }

  /** Whether the end of this client's input closes the container's stdin. */
  get endsStdin(): boolean {
    return this.#choice.stdin && this.#choice.stdinOnce === true;
  }

  /**
   * Connects to the log helper and resolves once the client will receive all further output. With `waitedFor`, the
   * container blocks while this client is not reading. Otherwise, the client is disconnected when it falls behind.
   * Throws `failed-precondition` if the helper has no socket.
   */
  async connect(directory: string, waitedFor: boolean): Promise<void> {
    if (this.#finished) return;
    const socket = connectToLogHelper(directory);
    this.#socket = socket;
    let failure: unknown;
    socket.on('error', (error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOENT') failure = error;
    });
    socket.on('close', () => this.end());
    socket.on('connect', () => socket.write(Buffer.of(this.#flags(waitedFor))));
    const frames = new FrameReader();
    socket.on('data', (bytes) => {
      for (const { stream, data } of frames.push(bytes)) this.#handleFrame(stream, data);
    });
    await this.#ready.promise;
    if (failure !== undefined) {
      throw new ShoalError(
        'failed-precondition',
        'cannot attach to the container, because its log helper has no socket: restart the container',
        { cause: failure },
      );
    }
  }

  async *output(): ReturnType<OutputBuffer['read']> {
    try {
      yield* this.#buffer.read();
    } finally {
      this.end();
    }
  }

  async writeStdin(data: Uint8Array): Promise<void> {
    await this.#ready.promise;
    const socket = this.#socket;
    if (socket === undefined || !socket.writable) return;
    if (!socket.write(data)) await waitForDrain(socket);
  }

  async closeStdin(): Promise<void> {
    await this.#ready.promise;
    this.#socket?.end();
  }

  /** Closes the connection. Output that was already received can still be read. */
  end(): void {
    this.#finished = true;
    this.#socket?.destroy();
    this.#ready.resolve();
    this.#buffer.finish();
  }

  #handleFrame(stream: number, data: Uint8Array): void {
    if (stream === 0) {
      this.#attachedAtMs = logTimeMs(Buffer.from(data).toString());
      this.#ready.resolve();
      return;
    }
    this.#buffer.push(stream === 1 ? 1 : 2, data);
  }

  #flags(waitedFor: boolean): number {
    const { stdin, stdout, stderr } = this.#choice;
    return (
      (stdin ? STDIN : 0) |
      (stdout ? STDOUT : 0) |
      (stderr ? STDERR : 0) |
      (this.endsStdin ? CLOSES_STDIN : 0) |
      (waitedFor ? WAITED_FOR : 0)
    );
  }
}
