import { ShoalError } from '../../errors.ts';

/** How long a stream waits for its client to read. A waiting stream retains its unsent data. */
const STALLED_MS = 300_000;

/** The server's side of the flow control of one response stream. See `LINK.credit`. */
export class SendWindow {
  /** Total number of messages that the client allows. There is no limit until its first credit. */
  #allowed = Number.POSITIVE_INFINITY;
  #sent = 0;
  #wake: (() => void) | undefined;

  get isFull(): boolean {
    return this.#sent >= this.#allowed;
  }

  allow(total: number): void {
    this.#allowed = total;
    if (!this.isFull) this.#wake?.();
  }

  countMessage(): void {
    this.#sent += 1;
  }

  /** Waits for more credit or for the signal. Throws ShoalError `deadline-exceeded` if the client has stalled. */
  async opened(signal: AbortSignal): Promise<void> {
    if (signal.aborted) return;
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const wake = () => resolve();
    const why = `the client has not read the response for ${STALLED_MS / 1000} s`;
    const timer = setTimeout(() => reject(new ShoalError('deadline-exceeded', why)), STALLED_MS);
    this.#wake = wake;
    signal.addEventListener('abort', wake, { once: true });
    try {
      await promise;
    } finally {
      clearTimeout(timer);
      signal.removeEventListener('abort', wake);
    }
  }
}
