import { SeededRandom } from '../support/seeded-random.ts';

/** Seeded random choices. */
export class Dice extends SeededRandom {
  /** Returns an integer from 0 to `count - 1`. */
  below(count: number): number {
    return Math.floor(this.next() * count);
  }

  chance(probability: number): boolean {
    return this.next() < probability;
  }

  pick<T>(items: readonly T[]): T {
    return items[this.below(items.length)] as T;
  }
}
