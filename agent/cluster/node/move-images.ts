import { type Clock, sleep } from '../../../shared/clock.ts';
import { ShoalError } from '../../../shared/errors.ts';
import type { StandbyImage } from '../../../shared/gen/shoal/v1/dispatcher.ts';

type Deps = Readonly<{
  /** Returns the images of the tasks that can move or fail over to this node. */
  list(signal: AbortSignal): Promise<readonly StandbyImage[]>;
  /** Obtains an image and checks it against the image policy. */
  pull(image: StandbyImage, signal: AbortSignal): Promise<void>;
  clock: Clock;
}>;

/** This node's manager can lag behind the leader that has started the move. */
const LOOKUP_ATTEMPTS = 20;
const LOOKUP_PAUSE_MS = 250;
/** Covers the remaining passes of a move. A task that arrives later pulls the image again if it was collected. */
const RETENTION_MS = 6 * 3_600_000;

/** Fetches the images of the tasks whose local volumes are moving to this node, before those tasks stop. */
export class MoveImages {
  readonly #deps: Deps;
  readonly #keptUntilMs = new Map<string, number>();

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /** Returns the images that garbage collection must keep. */
  references(): readonly string[] {
    const nowMs = this.#deps.clock.monotonicMs();
    for (const [image, untilMs] of this.#keptUntilMs)
      if (untilMs <= nowMs) this.#keptUntilMs.delete(image);
    return [...this.#keptUntilMs.keys()];
  }

  async fetch(taskId: string, signal: AbortSignal): Promise<void> {
    const { pull, clock } = this.#deps;
    const found = await this.#find(taskId, signal);
    // The image is kept before the pull, so that a concurrent collection cannot remove it.
    this.#keptUntilMs.set(found.image, clock.monotonicMs() + RETENTION_MS);
    await pull(found, signal);
  }

  async #find(taskId: string, signal: AbortSignal): Promise<StandbyImage> {
    const { list, clock } = this.#deps;
    for (let attempt = 1; attempt <= LOOKUP_ATTEMPTS; attempt += 1) {
      const found = (await list(signal)).find((image) => image.taskId === taskId);
      if (found !== undefined) return found;
      await sleep(clock, LOOKUP_PAUSE_MS, signal);
    }
    throw new ShoalError('not-found', `no volume of task ${taskId} is moving to this node`);
  }
}
