import type { Random } from './random.ts';

export const ID_LENGTH = 25;
const ID_PATTERN = /^[0-9a-z]{25}$/;
/** Holds the bits of the ID being created. A view of each new array would make V8 move that array off the heap. */
const idBytes = new Uint8Array(16);
const idView = new DataView(idBytes.buffer);

/**
 * Returns a new object ID in Swarm's format, which encodes 128 random bits as 25 characters of [0-9a-z]. IDs are never
 * reused, so equal IDs always refer to the same object.
 */
export function newId(random: Random): string {
  idBytes.set(random.bytes(idBytes.length));
  const value = (idView.getBigUint64(0) << 64n) | idView.getBigUint64(8);
  return value.toString(36).padStart(ID_LENGTH, '0');
}

/** Returns a new ID that starts with a letter, as some storage systems require of the names of volumes and snapshots. */
export function newStorageId(random: Random): string {
  return `v${newId(random).slice(1)}`;
}

export function isId(raw: string): boolean {
  return ID_PATTERN.test(raw);
}

/** Returns a new ID of 64 hex digits, the format that Docker uses for containers, execs and anonymous volumes. */
export function newHexId(random: Random): string {
  return Buffer.from(random.bytes(32)).toString('hex');
}
