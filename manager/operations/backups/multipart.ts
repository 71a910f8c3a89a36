import { ShoalError } from '../../../shared/errors.ts';

const MAX_PARTS = 10_000;
const FIRST_PART_BYTES = 8 << 20;
/** The total size is not known in advance, so the part size doubles after this many parts, up to 128 MiB. */
const PARTS_PER_SIZE = 2_000;

/** Regroups a stream into the parts of an S3 multipart upload. */
export async function* uploadParts(
  chunks: AsyncIterable<Uint8Array>,
  firstBytes = FIRST_PART_BYTES,
): AsyncGenerator<Buffer> {
  let count = 0;
  let part = Buffer.allocUnsafe(firstBytes);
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
      part = Buffer.allocUnsafe(firstBytes * 2 ** Math.floor(++count / PARTS_PER_SIZE));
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
