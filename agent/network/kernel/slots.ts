import type { Network } from '../../../shared/gen/shoal/v1/objects.ts';
import { subnetsOf } from '../model/facts.ts';
import { hash32 } from '../model/hash.ts';

// A service's load-balancing table has one slot for each backend, numbered from 0. An nftables rule can only hash
// modulo a constant, so a connection is hashed into a range whose size is the next power of two. If that slot does not
// exist, the next rule hashes again with another seed. See `slotModuli`.

export type Backend = Readonly<{ taskId: string; address: string }>;

const ATTEMPTS = 4;
const SMALL_RANGE = 2 ** 8;
/** Exceeds the maximum number of replicas of a service. */
export const LARGE_RANGE = 2 ** 20;

/**
 * Returns the largest hash range that a network's table needs. Most networks have at most 256 addresses, and their
 * tables load faster without the chains of the larger ranges.
 */
export function maxHashRange(network: Network): number {
  const [first = '', ...others] = subnetsOf(network);
  return others.length === 0 && Number(first.split('/')[1]) >= 24 ? SMALL_RANGE : LARGE_RANGE;
}

/** Returns the hash ranges up to `maxRange`, which are the powers of two. Each has an nftables chain. */
export function hashRanges(maxRange = SMALL_RANGE): number[] {
  return Array.from({ length: Math.log2(maxRange) + 1 }, (_, bits) => 2 ** bits);
}

/** Returns the smallest hash range that covers a positive number of backends. */
export function hashRangeFor(backends: number): number {
  return 2 ** (32 - Math.clz32(backends - 1));
}

/**
 * Returns the modulus of each rule in the chain of a hash range. More than half of the range's slots exist, so fewer
 * than one connection in 16 reaches the last rule. That rule uses the lower half of the range and always finds a slot.
 * The shares of the backends therefore differ by less than 7%.
 */
export function slotModuli(range: number): number[] {
  return range <= 2 ? [range] : [...new Array<number>(ATTEMPTS).fill(range), range / 2];
}

/**
 * Returns the backend address of each slot. As in Maglev hashing (Eisenbud et al. 2016, section 3.4), each backend
 * claims the first free slot of its own permutation. Adding or removing one of R backends moves about ln R others, so
 * few nftables elements change.
 *
 * The result depends only on the arguments, so a restart changes nothing. `key` identifies the service, for example by
 * its VIP. The expected cost is R ln R steps.
 */
export function assignSlots(key: string, backends: readonly Backend[]): readonly string[] {
  const count = backends.length;
  const mask = hashRangeFor(count) - 1;
  const seed = hash32(key);
  const slots = new Array<string>(count).fill('');
  for (const { taskId, address } of backends.toSorted((a, b) => (a.taskId < b.taskId ? -1 : 1))) {
    let slot = hash32(taskId, seed) & mask;
    // The step is odd and the mask covers a power of two, so the sequence visits every slot.
    const step = hash32(taskId, seed + 1) | 1;
    while (slot >= count || slots[slot] !== '') slot = (slot + step) & mask;
    slots[slot] = address;
  }
  return slots;
}
