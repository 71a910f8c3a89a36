import { ShoalError } from '../../../shared/errors.ts';

const MAX_PARTS = 10_000;
/**
 * Cloudflare R2 requires that all parts except the last have the same size, and the total size is not known in advance.
 * With this size, an upload can have more than 484 GiB.
 */
const PART_BYTES = 50 << 20;

/** Regroups a stream into the parts of an S3 multipart upload. The parts share one buffer, so each is valid only until the next is requested. */
export async function* uploadParts(
  chunks: AsyncIterable<Uint8Array>,
  partBytes = PART_BYTES,
): AsyncGenerator<Buffer> {
  const part = Buffer.allocUnsafe(partBytes);
  let count = 0;
  let filled = 0;
  for await (const chunk of chunks) {
    for (let offset = 0; offset < chunk.length; ) {
      if (count === MAX_PARTS)
        throw new ShoalError(
          'invalid-argument',
          `the backup exceeds the ${MAX_PARTS} parts of an S3 upload`,
        );
      const piece = chunk.subarray(offset, offset + part.length - filled);
      part.set(piece, filled);
      filled += piece.length;
      offset += piece.length;
      if (filled < part.length) continue;
      yield part;
      count++;
      filled = 0;
    }
  }
  if (filled > 0 || count === 0) yield part.subarray(0, filled);
}

/** Returns the body of CompleteMultipartUpload. */
export function completionXml(etags: readonly string[]): string {
  const escaped = (text: string) =>
    text.replace(/[<>&]/g, (character) => `&#${character.charCodeAt(0)};`);
  const parts = etags.map(
    (etag, index) =>
      `<Part><PartNumber>${index + 1}</PartNumber><ETag>${escaped(etag)}</ETag></Part>`,
  );
  return `<CompleteMultipartUpload>${parts.join('')}</CompleteMultipartUpload>`;
}
