import { type FileHandle, open } from 'node:fs/promises';
import { abandonWrites, replaceFile } from '../../../shared/io/replace-file.ts';

const EXIT_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

/**
 * Atomically creates a file with mode 0600. The file is renamed into place at the end, so a partial file is never
 * visible at `path`, even if the user interrupts the command. Throws if the file already exists.
 */
export async function createFileAtomically<T>(
  path: string,
  write: (file: FileHandle) => Promise<T>,
): Promise<T> {
  await refuseExisting(path);
  const end = () => {
    abandonWrites();
    process.exit(130);
  };
  for (const signal of EXIT_SIGNALS) process.once(signal, end);
  try {
    return await replaceFile(path, write);
  } finally {
    for (const signal of EXIT_SIGNALS) process.off(signal, end);
  }
}

async function refuseExisting(path: string): Promise<void> {
  const existing = await open(path, 'r').catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return undefined;
    throw error;
  });
  await existing?.close();
  if (existing !== undefined) throw new Error(`${path} already exists: choose another file name`);
}
