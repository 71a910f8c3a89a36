import { Channel } from '../../../shared/async/channel.ts';

/** Maximum number of items that a merged stream buffers. Each item holds the log lines from one read of a log file. */
const CAPACITY = 4;

/**
 * Merges several sources into one stream, in order of arrival. Sources can be added while the stream is read, and a
 * slow reader applies backpressure to them. The stream ends when `finish` has been called and all sources have ended.
 * Aborting the signal ends the stream and its sources immediately.
 */
export class MergedStream<T> implements AsyncIterable<T> {
  readonly #channel: Channel<T>;
  #open = 0;
  #isFinished = false;

  constructor(signal?: AbortSignal) {
    this.#channel = new Channel(CAPACITY, signal);
  }

  /** Adds a source. If it fails, `onError` is called and the other sources continue. */
  add(source: AsyncIterable<T>, onError: (error: unknown) => void): void {
    this.#open++;
    this.#channel
      .take(source)
      .catch(onError)
      .finally(() => {
        this.#open--;
        this.#closeWhenDone();
      });
  }

  /** Signals that no more sources will be added. */
  finish(): void {
    this.#isFinished = true;
    this.#closeWhenDone();
  }

  [Symbol.asyncIterator](): AsyncGenerator<T> {
    return this.#channel[Symbol.asyncIterator]();
  }

  #closeWhenDone(): void {
    if (this.#isFinished && this.#open === 0) this.#channel.close();
  }
}
