// The format in which a file or directory of a Compose project travels to the nodes. Unlike tar, it cannot express
// devices, hard links or extended attributes.
import { ShoalError } from '../errors.ts';
import { parseJson } from '../json/fields.ts';
import { arrayOf, isNumber, isString, objectWith, optional } from '../json/shape.ts';

/** Maximum total size of the files of one bind. */
export const MAX_SHIPPED_BYTES = 100 << 20;
export const MAX_SHIPPED_ENTRIES = 20_000;
const MAX_INDEX_BYTES = 8 << 20;
const HEADER_BYTES = 4;
export const MAX_ARCHIVE_BYTES = HEADER_BYTES + MAX_INDEX_BYTES + MAX_SHIPPED_BYTES;
/** The permission bits and the sticky bit, without setuid and setgid. */
export const SHIPPED_MODE_BITS = 0o1777;
const MAX_OWNER_ID = 2 ** 32 - 2;
const MAX_DEPTH = 100;

/** The path of the files in a volume that replaces a bind. The volume's root also holds a record of what was shipped. */
export const CONTENT_PATH = 'content';

export type ShippedEntry = Readonly<{
  /** The path relative to the source of the bind, which itself has the empty path. */
  path: string;
  type: 'directory' | 'file' | 'link';
  mode: number;
  uid: number;
  gid: number;
  /** Set for a file from a Git commit. In a volume, the node chooses its owner. */
  isCommitted?: true;
  /** The content of a file, or the target of a link. */
  data: Uint8Array;
}>;

type ShippedBlob = Readonly<{ digest: string; data: Uint8Array }>;

export type ShippedPackage = Readonly<{
  /** Identifies the content. */
  version: string;
  /** The value of the secret. */
  value: Uint8Array;
  blob?: ShippedBlob;
}>;

type IndexEntry = Omit<ShippedEntry, 'data'> & Readonly<{ size: number }>;

const isIndex = arrayOf(
  objectWith({
    path: isString,
    type: (type) => type === 'directory' || type === 'file' || type === 'link',
    mode: isNumber,
    uid: isNumber,
    gid: isNumber,
    isCommitted: optional((value) => value === true),
    size: isNumber,
  }),
);

export const parentOf = (path: string) => path.slice(0, Math.max(path.lastIndexOf('/'), 0));

/** Returns a directory like the one that Docker creates for a missing bind source. */
export function emptyDirectory(path: string): ShippedEntry {
  return { path, type: 'directory', mode: 0o755, uid: 0, gid: 0, data: new Uint8Array() };
}

/**
 * Reports whether a link at `path` stays inside the archive. `..` is allowed only at the start of the target, because
 * any other component could itself be a link.
 */
export function isLinkInside(path: string, target: string): boolean {
  if (path === '' || target === '' || target.startsWith('/') || target.includes('\0')) return false;
  const parts = target.split('/').filter((part) => part !== '' && part !== '.');
  const ups = parts.lastIndexOf('..') + 1;
  return parts.slice(0, ups).every((part) => part === '..') && ups < path.split('/').length;
}

/** Encodes entries, which must list each directory before its content. Throws ShoalError `invalid-argument`. */
export function encodeArchive(entries: readonly ShippedEntry[]): Uint8Array<ArrayBuffer> {
  checkEntries(entries);
  const index = new TextEncoder().encode(
    JSON.stringify(
      entries.map(({ data, ...rest }): IndexEntry => ({ ...rest, size: data.length })),
    ),
  );
  if (index.length > MAX_INDEX_BYTES) throw invalid('its file names are too long');
  let offset = HEADER_BYTES + index.length;
  const archive = new Uint8Array(entries.reduce((sum, { data }) => sum + data.length, offset));
  new DataView(archive.buffer).setUint32(0, index.length);
  archive.set(index, HEADER_BYTES);
  for (const { data } of entries) {
    archive.set(data, offset);
    offset += data.length;
  }
  return archive;
}

/** Decodes and validates an untrusted archive. Throws ShoalError `invalid-argument`. */
export function decodeArchive(bytes: Uint8Array): ShippedEntry[] {
  const header = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  if (bytes.length < HEADER_BYTES || header.getUint32(0) > MAX_INDEX_BYTES)
    throw invalid('its header is malformed');
  let offset = HEADER_BYTES + header.getUint32(0);
  const index = parseJson(textOf(bytes.subarray(HEADER_BYTES, offset)));
  if (!isIndex(index)) throw invalid('its index is malformed');
  const entries = (index as IndexEntry[]).map((entry) => {
    const { path, type, mode, uid, gid, isCommitted, size } = entry;
    if (!isUpTo(size, MAX_SHIPPED_BYTES)) throw invalid('its index is malformed');
    offset += size;
    const data = bytes.subarray(offset - size, offset);
    return { path, type, mode, uid, gid, ...(isCommitted && { isCommitted }), data };
  });
  if (offset !== bytes.length) throw invalid('its size does not match its index');
  checkEntries(entries);
  return entries;
}

function checkEntries(entries: readonly ShippedEntry[]): void {
  if (entries[0]?.path !== '') throw invalid('it has no root');
  const sizeBytes = entries.reduce((sum, { data }) => sum + data.length, 0);
  if (entries.length > MAX_SHIPPED_ENTRIES || sizeBytes > MAX_SHIPPED_BYTES)
    throw invalid('it is too large');
  const types = new Map<string, ShippedEntry['type']>();
  for (const { path, type, mode, uid, gid, data } of entries) {
    const name = JSON.stringify(path.slice(0, 200));
    const isPlaced =
      path === '' || (isPlainPath(path) && types.get(parentOf(path)) === 'directory');
    if (!isPlaced || types.has(path)) throw invalid(`the path ${name} is not allowed`);
    if (
      !isUpTo(mode, SHIPPED_MODE_BITS) ||
      !isUpTo(uid, MAX_OWNER_ID) ||
      !isUpTo(gid, MAX_OWNER_ID)
    )
      throw invalid(`the mode or owner of ${name} is not allowed`);
    if (type === 'link' && !isLinkInside(path, textOf(data)))
      throw invalid(`the link ${name} leads outside of it`);
    types.set(path, type);
  }
}

function isPlainPath(path: string): boolean {
  const parts = path.split('/');
  // Different malformed strings would be written as the same file name.
  if (!path.isWellFormed() || path.includes('\0') || parts.length > MAX_DEPTH) return false;
  return parts.every((part) => part !== '' && part !== '.' && part !== '..');
}

const textOf = (bytes: Uint8Array) => new TextDecoder('utf-8', { ignoreBOM: true }).decode(bytes);

const isUpTo = (value: number, max: number) =>
  Number.isInteger(value) && value >= 0 && value <= max;

function invalid(reason: string): ShoalError {
  return new ShoalError('invalid-argument', `invalid archive of shipped files: ${reason}`);
}
