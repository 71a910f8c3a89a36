import { Worker } from 'node:worker_threads';
import { type ErrorCode, ShoalError } from '../../../../shared/errors.ts';
import { finishedPacket, requestPacket } from '../packets.ts';
import type { SessionCall } from '../sessions.ts';

export type ToTreeThread =
  | Readonly<{ kind: 'open'; job: number; folder: string; onlyAdds: boolean }>
  /** A batch of length-prefixed packets. */
  | Readonly<{ kind: 'packets'; job: number; packets: Uint8Array<ArrayBuffer> }>
  /** The client has stopped sending packets for this transfer. */
  | Readonly<{ kind: 'end'; job: number }>
  | Readonly<{ kind: 'close'; job: number }>;

export type FromTreeThread =
  | Readonly<{
      kind: 'taken';
      job: number;
      bytes: number;
      requests: readonly number[];
      /**
       * The buffer that held the processed packets, which the worker returns for reuse. Otherwise hundreds of buffers
       * would pile up until garbage collection.
       */
      buffer: ArrayBuffer;
    }>
  | (Readonly<{ kind: 'done'; job: number }> & Received)
  | Readonly<{ kind: 'failed'; job: number; code: ErrorCode; message: string }>;

export type Received = Readonly<{
  /** Files and bytes received in this transfer. */
  files: number;
  bytes: number;
  /** Total size of all files in the directory. */
  allBytes: number;
  /** Whether the transfer changed the directory. */
  hasChanged: boolean;
}>;

type Job = {
  takenBytes: number;
  onTaken: (() => void) | undefined;
  request: (ids: readonly number[]) => void;
  done: (received: Received) => void;
  fail: (error: unknown) => void;
};

/** Size of the batches in which packets are passed to the worker. */
const BATCH_BYTES = 256 * 1024;
/** Maximum bytes waiting to be written to disk. Beyond this, the client is slowed by backpressure. */
const MAX_WAITING_BYTES = 4 * 1024 * 1024;
/** Idle time after which the worker stops. A build syncs several directories within seconds. */
const IDLE_MS = 20_000;

/** Writes the files that clients send in a worker thread, so that a slow disk delays only builds. */
export class TreeThread {
  #worker: Worker | undefined;
  #idle: NodeJS.Timeout | undefined;
  readonly #jobs = new Map<number, Job>();
  /** Reusable buffers that the worker returned. They are released when the worker stops. */
  readonly #buffers: ArrayBuffer[] = [];
  #lastJob = 0;

  /**
   * Synchronizes `directory` with the files that the client lists on the call that `open` starts. See
   * `received-tree.ts`.
   */
  async receive(
    open: (signal: AbortSignal) => SessionCall,
    directory: string,
    options: Readonly<{ onlyAdds: boolean; signal: AbortSignal }>,
  ): Promise<Received> {
    const failed = new AbortController();
    const call = open(AbortSignal.any([options.signal, failed.signal]));
    const job = ++this.#lastJob;
    const worker = this.#start();
    const post = (message: ToTreeThread, transfer: ArrayBuffer[] = []) =>
      worker.postMessage(message, transfer);
    const { promise: received, resolve: done, reject: fail } = Promise.withResolvers<Received>();
    // Send file requests concurrently with reading the client's packets. Otherwise the daemon and the client could
    // deadlock.
    const request = (ids: readonly number[]) => {
      for (const id of ids) call.send(requestPacket(id)).catch(fail);
    };
    const state: Job = { takenBytes: 0, onTaken: undefined, request, done, fail };
    this.#jobs.set(job, state);
    try {
      post({ kind: 'open', job, folder: directory, onlyAdds: options.onlyAdds });
      const passed = this.#pass(call, job, state, post);
      passed.catch(fail);
      const result = await received;
      await call.send(finishedPacket());
      call.end();
      await passed;
      return result;
    } catch (error) {
      failed.abort(error);
      throw error;
    } finally {
      post({ kind: 'close', job });
      this.#jobs.delete(job);
      state.onTaken?.();
      this.#stopWhenIdle();
    }
  }

  /** Forwards the client's packets to the worker until the call ends. */
  async #pass(
    call: SessionCall,
    job: number,
    state: Job,
    post: (message: ToTreeThread, transfer?: ArrayBuffer[]) => void,
  ): Promise<void> {
    let batch = new Uint8Array(0);
    let used = 0;
    let sentBytes = 0;
    let isFlushing = false;
    const flush = () => {
      isFlushing = false;
      if (used === 0) return;
      sentBytes += used;
      post({ kind: 'packets', job, packets: batch.subarray(0, used) }, [batch.buffer]);
      used = 0;
    };
    for await (const packet of call.messages) {
      const length = 4 + packet.length;
      if (used + length > batch.length) flush();
      if (used === 0) batch = this.#batchFor(length);
      new DataView(batch.buffer).setUint32(used, packet.length);
      batch.set(packet, used + 4);
      used += length;
      if (!isFlushing) {
        isFlushing = true;
        setImmediate(flush);
      }
      while (sentBytes - state.takenBytes > MAX_WAITING_BYTES && this.#jobs.has(job)) {
        await new Promise<void>((resolve) => {
          state.onTaken = resolve;
        });
      }
    }
    flush();
    post({ kind: 'end', job });
  }

  #batchFor(bytes: number): Uint8Array<ArrayBuffer> {
    if (bytes > BATCH_BYTES) return new Uint8Array(bytes);
    return new Uint8Array(this.#buffers.pop() ?? new ArrayBuffer(BATCH_BYTES));
  }

  #start(): Worker {
    clearTimeout(this.#idle);
    if (this.#worker !== undefined) return this.#worker;
    const worker = new Worker(new URL('./tree-worker.ts', import.meta.url), {
      resourceLimits: { maxYoungGenerationSizeMb: 8 },
    });
    worker.on('message', (message: FromTreeThread) => this.#on(message));
    // Call unref() after adding the listener, because adding a listener refs the worker again.
    worker.unref();
    const end = (cause: unknown) => {
      if (this.#worker === worker) this.#worker = undefined;
      const error = new ShoalError(
        'internal',
        'the worker thread that writes the build context exited',
        { cause },
      );
      for (const job of this.#jobs.values()) job.fail(error);
    };
    worker.on('error', end);
    worker.on('exit', end);
    this.#worker = worker;
    return worker;
  }

  #on(message: FromTreeThread): void {
    const job = this.#jobs.get(message.job);
    if (job === undefined) return;
    if (message.kind === 'taken') {
      job.takenBytes += message.bytes;
      if (message.buffer.byteLength === BATCH_BYTES) this.#buffers.push(message.buffer);
      job.request(message.requests);
      job.onTaken?.();
    } else if (message.kind === 'done') job.done(message);
    else job.fail(new ShoalError(message.code, message.message));
  }

  #stopWhenIdle(): void {
    if (this.#jobs.size > 0) return;
    clearTimeout(this.#idle);
    this.#idle = setTimeout(() => {
      const worker = this.#worker;
      this.#worker = undefined;
      this.#buffers.length = 0;
      void worker?.terminate();
    }, IDLE_MS);
    this.#idle.unref();
  }
}
