import { type Clock, sleep, sleepOrAbort } from '../../../../shared/clock.ts';
import { messageOf } from '../../../../shared/errors.ts';
import type { StandbyImage } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import type { Log } from '../../../../shared/log.ts';

export type StandbyDeps = Readonly<{
  list(signal: AbortSignal): Promise<readonly StandbyImage[]>;
  pull(image: StandbyImage, signal: AbortSignal): Promise<unknown>;
  clock: Clock;
  log: Log;
}>;

/** Lets a burst of changes pass, and lets the primary's node get the image first. */
const SETTLE_MS = 5_000;
const INTERVAL_MS = 60_000;

/** Pulls the images of the tasks that would fail over to this node, so that a failover does not wait for a pull. */
export class StandbyImages {
  readonly #deps: StandbyDeps;
  #references: readonly string[] = [];
  #running: AbortController | undefined;
  #changed = new AbortController();

  constructor(deps: StandbyDeps) {
    this.#deps = deps;
  }

  /** The images that garbage collection must keep. */
  get references(): readonly string[] {
    return this.#references;
  }

  /** Checks soon, and then periodically until `stop` is called. */
  refresh(): void {
    this.#changed.abort();
    if (this.#running !== undefined) return;
    this.#running = new AbortController();
    void this.#run(this.#running.signal);
  }

  stop(): void {
    this.#running?.abort();
    this.#running = undefined;
    this.#references = [];
  }

  async #run(signal: AbortSignal): Promise<void> {
    const { list, pull, clock, log } = this.#deps;
    const warn = (error: unknown) => {
      if (!signal.aborted)
        log.warn('failed to pull an image ahead of a failover', { error: messageOf(error) });
    };
    while (!signal.aborted) {
      try {
        await sleep(clock, SETTLE_MS, signal);
        this.#changed = new AbortController();
        const images = await list(signal);
        this.#references = images.map(({ image }) => image);
        for (const image of images) await pull(image, signal).catch(warn);
      } catch (error) {
        warn(error);
      }
      await sleepOrAbort(clock, INTERVAL_MS, AbortSignal.any([signal, this.#changed.signal]));
    }
  }
}
