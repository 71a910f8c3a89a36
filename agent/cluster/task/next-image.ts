import type { NextImage, NextImageResult } from '../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { errorReason } from '../../../shared/reasons/error.ts';
import { errorFields } from '../../../shared/reasons/write.ts';

type Pull = (request: NextImage, signal: AbortSignal) => Promise<unknown>;

/** Downloads the image of a task's successor while the task runs. Each request of the managers gets one attempt. */
export class NextImageDownload {
  readonly #pull: Pull;
  readonly #onResult: () => void;
  #request: NextImage | undefined;
  #cancel: AbortController | undefined;
  #result: NextImageResult | undefined;

  constructor(pull: Pull, onResult: () => void) {
    this.#pull = pull;
    this.#onResult = onResult;
  }

  /** The outcome of the current request, once its download has ended. */
  get result(): NextImageResult | undefined {
    return this.#result;
  }

  /** Starts the download for a new request, and cancels that of an earlier one. */
  follow(request: NextImage | undefined): void {
    if (sameValue(request, this.#request)) return;
    this.#cancel?.abort();
    this.#request = request;
    this.#result = undefined;
    this.#cancel = request && new AbortController();
    if (request && this.#cancel) void this.#download(request, this.#cancel.signal);
  }

  async #download(request: NextImage, signal: AbortSignal): Promise<void> {
    const outcome = await this.#pull(request, signal).then(
      () => ({ err: '' }),
      (error: unknown) => errorFields(errorReason(error)),
    );
    if (signal.aborted) return;
    this.#result = { requestedAtMs: request.requestedAtMs, ...outcome };
    this.#onResult();
  }
}
