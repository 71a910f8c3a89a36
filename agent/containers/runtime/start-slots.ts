import { Limiter } from '../../../shared/limiter.ts';
import { clusterVolumesOf } from './mounts.ts';
import type { ContainerConfig } from './types.ts';

/**
 * Limits the number of concurrent container starts. A start blocks for as long as one of its cluster volumes is frozen,
 * so each combination of cluster volumes has its own slots.
 */
export class StartSlots {
  readonly #width: number;
  readonly #limiters = new Map<string, Limiter>();

  constructor(width: number) {
    this.#width = width;
  }

  async run<T>(config: ContainerConfig, start: () => Promise<T>, signal: AbortSignal): Promise<T> {
    const key = clusterVolumesOf(config)
      .map(({ id }) => id)
      .join();
    const limiter = this.#limiters.get(key) ?? new Limiter(this.#width);
    this.#limiters.set(key, limiter);
    try {
      return await limiter.run(start, signal);
    } finally {
      if (!limiter.busy && this.#limiters.get(key) === limiter) this.#limiters.delete(key);
    }
  }
}
