import { createReadStream } from 'node:fs';
import { isShoalError } from '../../../../shared/errors.ts';
import { peek } from '../../../../shared/io/compression.ts';
import { decompressed } from '../../../image/io/decompress.ts';

const HEADER_BYTES = 512;
const SUM_FROM = 148;
const SUM_TO = 156;

/**
 * Reports whether a file, which may be compressed, starts with a tar header. Checks the header checksum, because old
 * archives have no magic number.
 */
export async function isTarFile(path: string): Promise<boolean> {
  const file = createReadStream(path);
  const plain = decompressed(file);
  try {
    const { head } = await peek(plain, HEADER_BYTES);
    if (head.length < HEADER_BYTES) return false;
    const header = Buffer.from(head.subarray(0, HEADER_BYTES));
    const stated = Number.parseInt(header.toString('latin1', SUM_FROM, SUM_TO), 8);
    return stated === header.fill(' ', SUM_FROM, SUM_TO).reduce((sum, byte) => sum + byte, 0);
  } catch (error) {
    // The file starts with a compression magic number but is not a valid compressed stream.
    if (isShoalError(error, 'invalid-argument')) return false;
    throw error;
  } finally {
    await plain.return();
    file.destroy();
  }
}
