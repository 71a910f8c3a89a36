const MAX_BUFFERED_CHARACTERS = 16 * 1024 * 1024;

/**
 * Buffers build output for a client that may read slowly. Command output is dropped when the buffer is full. Other
 * lines are always kept.
 */
export class OutputLines implements AsyncIterable<string> {
  readonly #maxBuffered: number;
  #lines: string[] = [];
  #buffered = 0;
  #isOver = false;
  #error: unknown;
  #wake: (() => void) | undefined;

  constructor(maxBuffered = MAX_BUFFERED_CHARACTERS) {
    this.#maxBuffered = maxBuffered;
  }

  /**
   * Appends a line even if the buffer is full. The number of such lines is bounded by the number of Dockerfile
   * instructions.
   */
  write(line: string): void {
    if (this.#isOver) return;
    this.#lines.push(line);
    this.#buffered += line.length;
    this.#wake?.();
  }

  /** Appends a line of command output. Returns false if the line was dropped. */
  writeOutput(line: string): boolean {
    if (this.#buffered > this.#maxBuffered) return false;
    this.write(line);
    return true;
  }

  end(): void {
    this.#isOver = true;
    this.#wake?.();
  }

  /** Ends the stream with an error, which the reader receives after all buffered lines. */
  fail(error: unknown): void {
    this.#error = error;
    this.end();
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<string, void, void> {
    for (;;) {
      const lines = this.#lines;
      this.#lines = [];
      this.#buffered = 0;
      yield* lines;
      if (this.#lines.length > 0) continue;
      if (this.#isOver) break;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
      this.#wake = undefined;
    }
    if (this.#error !== undefined) throw this.#error;
  }
}
