import { constants, zstdCompressSync, zstdDecompressSync } from 'node:zlib';
import type { LogBlock } from '../gen/shoal/v1/logs.ts';

type Lines = Pick<LogBlock, 'lines' | 'isCompressed'>;

/** A smaller block costs more to compress than to relay. */
const MIN_COMPRESSED_BYTES = 4 << 10;
/** Limits what another node can make this one allocate. A block is one read of a log file, which is much smaller. */
const MAX_BLOCK_BYTES = 1 << 20;
const FASTEST = { params: { [constants.ZSTD_c_compressionLevel]: 1 } };

/** Compresses a block of log lines, because the managers' cost of relaying it is proportional to its size. */
export function compressLines(lines: Buffer): Lines {
  const isCompressed = lines.length >= MIN_COMPRESSED_BYTES;
  return { lines: isCompressed ? zstdCompressSync(lines, FASTEST) : lines, isCompressed };
}

export function decompressLines({ lines, isCompressed }: Lines): Buffer {
  return isCompressed ? zstdDecompressSync(lines, { maxOutputLength: MAX_BLOCK_BYTES }) : lines;
}
