import { createReadStream } from 'node:fs';
import { stat, truncate } from 'node:fs/promises';
import { writeStreamToFile } from '../../../../shared/io/write-stream.ts';

const LOG_MAX_BYTES = 8 << 20;

/**
 * Limits the size of a daemon's log file. Above the limit, the end of the file is copied to `FILE.1` and the file is
 * truncated. The daemon has it open in append mode and needs no notification. A line that is written at that moment may
 * be lost.
 */
export async function trimLog(file: string, maxBytes = LOG_MAX_BYTES): Promise<void> {
  const size = await stat(file).then(
    (found) => found.size,
    (error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOENT') return 0;
      throw error;
    },
  );
  if (size <= maxBytes) return;
  const last = createReadStream(file, { start: size - maxBytes });
  await writeStreamToFile(`${file}.1`, last, { mode: 0o640 });
  await truncate(file);
}
