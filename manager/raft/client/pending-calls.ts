import { ShoalError } from '../../../shared/errors.ts';

type Call = Readonly<{
  resolve: (index: number) => void;
  reject: (error: Error) => void;
  settle: () => void;
}>;

/** Tracks the calls that were sent to the Raft thread and are awaiting their outcome, by id. */
export class PendingCalls {
  readonly #calls = new Map<number, Call>();
  #bytes = 0;

  get size(): number {
    return this.#calls.size;
  }
  /** Total payload size of the pending calls. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Waits for a call's outcome. Aborting rejects with `unknown-outcome`, because the call may still take effect. */
  wait(id: number, bytes: number, signal: AbortSignal | undefined): Promise<number> {
    const { promise, resolve, reject } = Promise.withResolvers<number>();
    const onAbort = () =>
      this.reject(
        id,
        new ShoalError('unknown-outcome', 'the request was cancelled, but may still be applied', {
          cause: signal?.reason,
        }),
      );
    const settle = () => {
      this.#calls.delete(id);
      this.#bytes -= bytes;
      signal?.removeEventListener('abort', onAbort);
    };
    signal?.addEventListener('abort', onAbort, { once: true });
    this.#bytes += bytes;
    this.#calls.set(id, { resolve, reject, settle });
    return promise;
  }

  resolve(id: number, index: number): void {
    const call = this.#calls.get(id);
    call?.settle();
    call?.resolve(index);
  }

  reject(id: number, error: Error): void {
    const call = this.#calls.get(id);
    call?.settle();
    call?.reject(error);
  }

  rejectAll(error: Error): void {
    for (const id of [...this.#calls.keys()]) this.reject(id, error);
  }
}
