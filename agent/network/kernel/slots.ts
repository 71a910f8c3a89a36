import { hash32 } from '../model/hash.ts';

export type Backend = Readonly<{ taskId: string; address: string }>;

/**
 * Possible sizes of a service's slot table, the load-balancing table that maps a hash of the connection to a backend.
 * Each size has its own nftables map and chain.
 */
export const SLOT_COUNTS = [16, 64, 256, 1024, 4096] as const;
export type SlotCount = (typeof SLOT_COUNTS)[number];

/**
 * Returns the slot table size for a number of backends. Each backend gets at least eight slots, so their shares differ
 * by at most 12%. Above 512 backends, the largest size is used. All hosts compute the same size.
 */
export function slotCountFor(backends: number): SlotCount {
  return SLOT_COUNTS.find((count) => count >= backends * 8) ?? 4096;
}

/**
 * Assigns a backend address to each slot of a service, using Maglev hashing (Eisenbud et al. 2016, section 3.4).
 * Backends take turns claiming their next preferred slot. Their shares therefore differ by at most one slot, and adding
 * or removing a backend moves few other slots.
 *
 * The result depends only on the arguments, so every host computes the same table. `key` identifies the service, for
 * example by its VIP. The expected cost is S ln S steps for S slots, or 34,000 for the largest table.
 */
export function assignSlots(key: string, backends: readonly Backend[]): readonly string[] {
  const count = slotCountFor(backends.length);
  if (backends.length === 0) return [];
  const sorted = [...backends].sort((a, b) => (a.taskId < b.taskId ? -1 : 1));
  const claims = sorted.map(({ taskId, address }) => ({
    address,
    next: hash32(`${key}/${taskId}`, 1) % count,
    // The step is odd and the slot count is a power of two, so the sequence visits every slot once.
    step: (hash32(`${key}/${taskId}`, 2) % count) | 1,
  }));
  const slots = new Array<string | undefined>(count).fill(undefined);
  let free: number = count;
  while (free > 0) {
    for (const claim of claims) {
      while (slots[claim.next] !== undefined) claim.next = (claim.next + claim.step) % count;
      slots[claim.next] = claim.address;
      free -= 1;
      if (free === 0) break;
    }
  }
  return slots.map((slot) => slot ?? '');
}
