import { aborted } from '../../../shared/async/abort.ts';
import { type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { ServiceImage } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { Log } from '../../../shared/log.ts';
import { sameValue } from '../../../shared/model/equal.ts';

export type CopyPolicy = Readonly<{
  /** Delay before a copy. The other nodes that have the image report it during this time, which can cancel the copy. */
  delayMs: number;
  /** The delay doubles with each failure, up to this limit. */
  maxRetryMs: number;
  /** Whether a download stops when the managers withdraw the copy. */
  isCancellable: boolean;
}>;

/** An image that is in no registry is lost with its node, so its copy is urgent. */
export const UNPUBLISHED_COPIES: CopyPolicy = {
  delayMs: 2_000,
  maxRetryMs: 300_000,
  isCancellable: false,
};

/**
 * The copy of an image from a registry lets the tasks of a deployment or a failover start first. It stops if its source is lost,
 * because it would otherwise block the layers for a task that can pull them with its login.
 */
export const PULLED_COPIES: CopyPolicy = {
  delayMs: 10_000,
  maxRetryMs: 3_600_000,
  isCancellable: true,
};

export type ImageCopierDeps = Readonly<{
  /** Downloads an image from other nodes, unless this host has it. */
  copy(image: ServiceImage, signal: AbortSignal): Promise<void>;
  /** Called when `failed` may have changed. */
  onChange(): void;
  clock: Clock;
  log: Log;
}>;

/** The state of one image. Without `image`, the managers have withdrawn the copy. All times are monotonic. */
type Copy = {
  image: ServiceImage | undefined;
  /** When to try the copy, or when to forget the failures of a withdrawn copy. */
  dueAtMs: number;
  failures: number;
  failedAtMs: number;
};

/** Number of failures after which the managers are asked to choose another node. */
const MAX_FAILURES = 3;
/** How long after its last failure a withdrawn copy is reported as failed. */
const FAILED_MS = 3_600_000;

/** Downloads the copies that the managers assign to this node, one at a time, and retries them with a growing delay. */
export class ImageCopier {
  readonly #policy: CopyPolicy;
  readonly #deps: ImageCopierDeps;
  readonly #copies = new Map<string, Copy>();
  #running: Readonly<{ key: string; cancel: AbortController }> | undefined;
  #changed = new AbortController();

  constructor(policy: CopyPolicy, deps: ImageCopierDeps) {
    this.#policy = policy;
    this.#deps = deps;
  }

  /** The digests of the images that have failed several times. */
  get failed(): string[] {
    return [...this.#copies].flatMap(([key, { failures }]) =>
      failures >= MAX_FAILURES ? key : [],
    );
  }

  /** Replaces the list of images to copy. */
  assign(images: readonly ServiceImage[]): void {
    const keys = new Set(images.map(({ key }) => key));
    for (const [key, copy] of this.#copies) {
      if (keys.has(key)) continue;
      if (copy.failures < MAX_FAILURES) this.#copies.delete(key);
      copy.image = undefined;
      copy.dueAtMs = copy.failedAtMs + FAILED_MS;
    }
    const earliestMs = this.#deps.clock.monotonicMs() + this.#policy.delayMs;
    for (const image of images) {
      const copy = this.#copies.get(image.key) ?? {
        image: undefined,
        dueAtMs: 0,
        failures: 0,
        failedAtMs: 0,
      };
      if (copy.image === undefined) copy.dueAtMs = Math.max(earliestMs, this.#retryAtMs(copy));
      // A change of the nodes that copy the image can mean that its source has returned.
      else if (!sameValue(copy.image, image)) copy.dueAtMs = earliestMs;
      copy.image = image;
      this.#copies.set(image.key, copy);
    }
    if (this.#policy.isCancellable && this.#running && !keys.has(this.#running.key))
      this.#running.cancel.abort();
    this.#changed.abort();
  }

  /** Runs until the signal aborts. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, onChange } = this.#deps;
    const stop = () => {
      this.#changed.abort();
      this.#running?.cancel.abort();
    };
    signal.addEventListener('abort', stop, { once: true });
    while (!signal.aborted) {
      this.#changed = new AbortController();
      const [next] = [...this.#copies].sort(([, a], [, b]) => a.dueAtMs - b.dueAtMs);
      if (next === undefined) {
        await aborted(this.#changed.signal);
        continue;
      }
      const [key, copy] = next;
      const waitMs = copy.dueAtMs - clock.monotonicMs();
      if (waitMs > 0) {
        await sleepOrAbort(clock, waitMs, this.#changed.signal);
        continue;
      }
      if (copy.image === undefined) this.#copies.delete(key);
      else await this.#attempt(copy.image, copy);
      onChange();
    }
  }

  async #attempt(image: ServiceImage, state: Copy): Promise<void> {
    const { copy, clock, log } = this.#deps;
    const cancel = new AbortController();
    this.#running = { key: image.key, cancel };
    try {
      await copy(image, cancel.signal);
      // The managers withdraw the copy when they receive the report of the image. Until then, a repetition downloads nothing.
      state.failures = 0;
      state.dueAtMs = clock.monotonicMs() + this.#policy.maxRetryMs;
    } catch (error) {
      if (cancel.signal.aborted) return;
      const fields = { image: image.reference, error: messageOf(error) };
      log.warn('failed to copy an image to this node for a failover', fields);
      state.failures += 1;
      state.failedAtMs = clock.monotonicMs();
      state.dueAtMs = state.image ? this.#retryAtMs(state) : state.failedAtMs + FAILED_MS;
    } finally {
      this.#running = undefined;
    }
  }

  #retryAtMs({ failures, failedAtMs }: Copy): number {
    const { delayMs, maxRetryMs } = this.#policy;
    return failures === 0 ? 0 : failedAtMs + Math.min(maxRetryMs, delayMs * 2 ** failures);
  }
}
