import type { FoundFile } from './types.ts';

/**
 * Parses the output of `shoal-files find`, the helper binary that reads files from a mounted image. Each record has a
 * kind byte, the path, a NUL, the size, a NUL and the content. The content is omitted if it is larger than `maxBytes`.
 */
export async function* foundFiles(
  output: AsyncIterable<Uint8Array>,
  maxBytes: number,
): AsyncGenerator<FoundFile, void, void> {
  let parts: Uint8Array[] = [];
  let heldBytes = 0;
  let head: { kind: FoundFile['kind']; path: string; sizeBytes: number } | undefined;
  for await (const chunk of output) {
    parts.push(chunk);
    heldBytes += chunk.length;
    for (;;) {
      const wanted = head === undefined ? 0 : contentBytes(head, maxBytes);
      if (head !== undefined && heldBytes < wanted) break;
      const held = concatChunks(parts);
      if (head === undefined) {
        const pathEnd = held.indexOf(0);
        const sizeEnd = pathEnd < 0 ? -1 : held.indexOf(0, pathEnd + 1);
        parts = [held];
        if (sizeEnd < 0) break;
        head = {
          kind: held[0] === GO_NOTE ? 'go-note' : 'file',
          path: held.toString('utf8', 1, pathEnd),
          sizeBytes: Number(held.toString('latin1', pathEnd + 1, sizeEnd)),
        };
        parts = [held.subarray(sizeEnd + 1)];
        heldBytes -= sizeEnd + 1;
        continue;
      }
      const isWhole = head.sizeBytes <= maxBytes;
      yield { ...head, content: isWhole ? held.subarray(0, wanted) : undefined };
      parts = [held.subarray(wanted)];
      heldBytes -= wanted;
      head = undefined;
    }
  }
}

const GO_NOTE = 'g'.charCodeAt(0);

function contentBytes({ sizeBytes }: { sizeBytes: number }, maxBytes: number): number {
  return sizeBytes <= maxBytes ? sizeBytes : 0;
}

/**
 * Concatenates chunks, without copying if there is only one. Most chunks contain many files, so a copy per file would
 * be wasteful.
 */
function concatChunks(parts: readonly Uint8Array[]): Buffer {
  const [only] = parts;
  if (only === undefined || parts.length > 1) return Buffer.concat(parts);
  return Buffer.from(only.buffer, only.byteOffset, only.length);
}
