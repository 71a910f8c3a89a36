import { createReadStream } from 'node:fs';
import { messageOf, ShoalError } from '../../errors.ts';
import { decodeText } from '../decode.ts';

/** Maximum size of a text file. A larger file was almost certainly specified by mistake. */
export const TEXT_MAX_BYTES = 16 * 1024 * 1024;

/** Reads and decodes a user-written text file. `-` means standard input. Throws a ShoalError that names the file. */
export async function readTextFile(
  path: string,
  open: (path: string) => AsyncIterable<Uint8Array> = createReadStream,
  decode: (bytes: Uint8Array) => string = decodeText,
): Promise<{ text: string; bytes: Uint8Array }> {
  try {
    const bytes = await readAll(path === '-' ? process.stdin : open(path));
    return { text: decode(bytes), bytes };
  } catch (error) {
    throw new ShoalError('invalid-argument', `${path} cannot be read: ${fileReason(error)}`, {
      cause: error,
    });
  }
}

async function readAll(stream: AsyncIterable<Uint8Array>): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  let length = 0;
  for await (const chunk of stream) {
    const bytes = Buffer.from(chunk);
    length += bytes.length;
    if (length > TEXT_MAX_BYTES) {
      throw new ShoalError('invalid-argument', 'the file exceeds the 16 MiB limit for text files');
    }
    chunks.push(bytes);
  }
  return Buffer.concat(chunks);
}

/** Returns a readable reason for a file system error. */
export function fileReason(error: unknown): string {
  const code = error instanceof Error && 'code' in error ? error.code : undefined;
  if (code === 'ENOENT') return 'no such file';
  if (code === 'EISDIR') return 'it is a directory';
  if (code === 'EACCES') return 'permission denied';
  return messageOf(error);
}
