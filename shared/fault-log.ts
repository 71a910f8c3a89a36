import { messageOf } from './errors.ts';
import type { Log } from './log.ts';

/** Logs the failures of an operation that is repeated. The same error is logged again only after a success. */
export class FaultLog {
  readonly #log: Log;
  readonly #message: string;
  #current: string | undefined;

  constructor(log: Log, message: string) {
    this.#log = log;
    this.#message = message;
  }

  /** The error message of the last attempt, or undefined if that attempt succeeded. */
  get current(): string | undefined {
    return this.#current;
  }

  failed(error: unknown): void {
    const fault = messageOf(error);
    if (fault !== this.#current) this.#log.warn(this.#message, { error: fault });
    this.#current = fault;
  }

  succeeded(): void {
    this.#current = undefined;
  }
}
