/**
 * The layout of a bundle file. One file holds all sections, so that replacing it is atomic and V8 never gets a code cache
 * that belongs to another source.
 *
 *     source (ASCII) | line table | code caches | index (JSON) | length of the index (uint32)
 *
 * The source consists of parts, which are separate scripts with their own code caches. A daemon has one part, and the CLI has
 * one for each module.
 *
 * The line table has one uint32 per line of the source. It holds the number of the original file, counted from 1, in
 * the upper bits and the original line in the lower bits. It is 0 for a generated line.
 */
export type BundleIndex = Readonly<{
  sourceBytes: number;
  lineTableBytes: number;
  /** The system and architecture for which the code cache was created. */
  target: string;
  /** The original files, relative to the repository's root. */
  files: readonly string[];
  /** The name of the part that runs first. */
  main: string;
  parts: Readonly<Record<string, Extent>>;
}>;

/** The position of a part in each section. It is a tuple, because every start parses the whole index. */
export type Extent = readonly [
  sourceStart: number,
  sourceBytes: number,
  lineOffset: number,
  codeCacheStart: number,
  codeCacheBytes: number,
];

/** The prefix of the specifier with which one part requires another. */
export const PART_PREFIX = 'part:';

export const OWN_TARGET = `${process.platform}-${process.arch}`;
export const WORD_BYTES = 4;
const LINE_BITS = 18;

export function packOrigin(fileIndex: number, line: number): number {
  return (fileIndex + 1) * 2 ** LINE_BITS + line;
}

export function unpackOrigin(word: number): Readonly<{ fileIndex: number; line: number }> {
  return { fileIndex: (word >>> LINE_BITS) - 1, line: word % 2 ** LINE_BITS };
}
