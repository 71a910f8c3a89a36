/** Maximum amount of unread output. The source is paused at this limit. */
const MAX_BUFFERED_BYTES = 256 << 10;

type Chunk = Readonly<{ stream: 1 | 2; data: Uint8Array }>;

/** Buffers a process's output until it is read, and applies backpressure to the source. */
export class OutputBuffer {
  readonly #source: Readonly<{ pause: () => void; resume: () => void }>;
  #chunks: Chunk[] = [];
  #bytes = 0;
  #finished = false;
  #discarding = false;
  #wake: (() => void) | undefined;

  constructor(source: Readonly<{ pause: () => void; resume: () => void }>) {
    this.#source = source;
  }

  get isEmpty(): boolean {
    return this.#bytes === 0;
  }

  push(stream: 1 | 2, data: Uint8Array): void {
    if (this.#discarding) return;
    this.#chunks.push({ stream, data });
    this.#bytes += data.length;
    if (this.#bytes >= MAX_BUFFERED_BYTES) this.#source.pause();
    this.#wake?.();
  }

  /** Marks the end of the output. Buffered chunks can still be read. */
  finish(): void {
    this.#finished = true;
    this.#wake?.();
  }

  /** Discards buffered and future output and resumes the source. Call this when there will be no more reads. */
  discard(): void {
    this.#discarding = true;
    this.#chunks = [];
    this.#bytes = 0;
    this.#source.resume();
  }

  /** Yields the output chunks. Only one reader is supported. */
  async *read(): AsyncGenerator<Chunk, void, void> {
    for (;;) {
      const chunk = this.#chunks.shift();
      if (chunk !== undefined) {
        this.#bytes -= chunk.data.length;
        if (this.#bytes < MAX_BUFFERED_BYTES) this.#source.resume();
        yield chunk;
        continue;
      }
      if (this.#finished) return;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }
}
