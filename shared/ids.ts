import type { Random } from './random.ts';

const ID_LENGTH = 25;
const ID_PATTERN = /^[0-9a-z]{25}$/;

/**
 * Returns a new object ID in Swarm's format, which encodes 128 random bits as 25 characters of [0-9a-z]. IDs are never
 * reused, so equal IDs always refer to the same object.
 */
export function newId(random: Random): string {
  const bytes = random.bytes(16);
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const value = (view.getBigUint64(0) << 64n) | view.getBigUint64(8);
  return value.toString(36).padStart(ID_LENGTH, '0');
}

export function isId(raw: string): boolean {
  return ID_PATTERN.test(raw);
}

/** Returns a new ID of 64 hex digits, the format that Docker uses for containers, execs and anonymous volumes. */
export function newHexId(random: Random): string {
  return Buffer.from(random.bytes(32)).toString('hex');
}
