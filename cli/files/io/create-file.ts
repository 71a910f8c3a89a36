import { writeFile } from 'node:fs/promises';

/** Creates a file. It never overwrites an existing file, which could be the only copy of a key. */
export async function createFile(path: string, text: string, mode: number): Promise<void> {
  try {
    await writeFile(path, text, { flag: 'wx', mode });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
    throw new Error(`${path} already exists: move it, or choose another name with --output`, {
      cause: error,
    });
  }
}
