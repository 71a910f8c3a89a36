/** An injectable source of randomness, so that a run can be reproduced from a seed. */
export interface Random {
  /** Returns a uniformly distributed number in [0, 1). */
  next(): number;
  bytes(length: number): Uint8Array;
}

/** Returns a uniformly distributed integer in [low, high). */
export function randomInt(random: Random, low: number, high: number): number {
  return low + Math.floor(random.next() * (high - low));
}
