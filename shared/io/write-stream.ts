import { createWriteStream } from 'node:fs';
import { pipeline } from 'node:stream/promises';

type Options = Readonly<{ mode?: number; flush?: boolean; signal?: AbortSignal }>;

/**
 * Writes the chunks to a file, and settles only after the file is closed. A plain `pipeline` can reject while the file is
 * still being opened, so the file could appear after the caller has cleaned up.
 */
export async function writeStreamToFile(
  path: string,
  chunks: AsyncIterable<Uint8Array>,
  { signal, ...options }: Options = {},
): Promise<void> {
  const file = createWriteStream(path, options);
  const closed = new Promise<void>((resolve) => {
    file.once('close', resolve);
  });
  try {
    await pipeline(chunks, file, { signal });
  } finally {
    file.destroy();
    await closed;
  }
}
