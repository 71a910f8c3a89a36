/**
 * The layout of a bundle file. One file holds all parts, so that replacing it is atomic and V8 never gets a code cache
 * that belongs to another source.
 *
 *     source (ASCII) | line table | code cache | index (JSON) | length of the index (uint32)
 *
 * The line table has one uint32 per line of the source. It holds the number of the original file, counted from 1, in
 * the upper bits and the original line in the lower bits. It is 0 for a generated line.
 */
export type BundleIndex = Readonly<{
  sourceBytes: number;
  lineTableBytes: number;
  codeCacheBytes: number;
  /** The system and architecture for which the code cache was created. */
  target: string;
  /** The original files, relative to the repository's root. */
  files: readonly string[];
}>;

export const OWN_TARGET = `${process.platform}-${process.arch}`;
export const WORD_BYTES = 4;
const LINE_BITS = 18;

export function packOrigin(fileIndex: number, line: number): number {
  return (fileIndex + 1) * 2 ** LINE_BITS + line;
}

export function unpackOrigin(word: number): Readonly<{ fileIndex: number; line: number }> {
  return { fileIndex: (word >>> LINE_BITS) - 1, line: word % 2 ** LINE_BITS };
}
