import type { Package } from './types.ts';

/**
 * Returns the modules in a go.sum file. Entries with only a `/go.mod` checksum are skipped, because their code was not
 * used.
 */
export function goSum(text: string): Package[] {
  return [...text.matchAll(/^(\S+) (v[^\s/]+) h1:\S+\s*$/gm)].map(([, name = '', version = '']) =>
    module(name, version),
  );
}

function module(name: string, version: string): Package {
  return { type: 'golang', name, version };
}

const MAGIC = '\xff Go buildinf:';
const HEADER_BYTES = 32;
/** Length of the sentinels that the Go linker puts around the module list. */
const MARK_BYTES = 16;

/**
 * Parses a `.go.buildinfo` section. Since Go 1.18, it contains a header followed by the length-prefixed compiler
 * version and module list. Older binaries store these elsewhere, so no packages are returned for them.
 */
export function goBuildInfo(section: Uint8Array): Package[] {
  const bytes = Buffer.from(section.buffer, section.byteOffset, section.length);
  if (bytes.subarray(0, MAGIC.length).toString('latin1') !== MAGIC)
    throw new Error('not a Go build info section');
  if (((bytes[15] ?? 0) & 2) === 0) return [];
  const version = lengthPrefixed(bytes, HEADER_BYTES);
  const modules = lengthPrefixed(bytes, version.end);
  const release = /^go(\d\S*)/.exec(version.value.toString())?.[1];
  const found = release === undefined ? [] : [module('stdlib', release)];
  const text = modules.value.subarray(MARK_BYTES, -MARK_BYTES).toString();
  for (const line of text.split('\n')) {
    const [kind, name, number] = line.split('\t');
    if (name === undefined || number === undefined || !/^v\d/.test(number)) continue;
    // A `=>` line replaces the module on the preceding line.
    if (kind === '=>') found.pop();
    if (kind === 'mod' || kind === 'dep' || kind === '=>') found.push(module(name, number));
  }
  return found;
}

function lengthPrefixed(bytes: Buffer, start: number): { value: Buffer; end: number } {
  let length = 0;
  let at = start;
  for (let shift = 0; ; shift += 7) {
    const byte = bytes[at];
    if (byte === undefined || shift > 28) throw new Error('the Go build info is truncated');
    length += (byte & 127) * 2 ** shift;
    at += 1;
    if (byte < 128) break;
  }
  if (at + length > bytes.length) throw new Error('the Go build info is truncated');
  return { value: bytes.subarray(at, at + length), end: at + length };
}
