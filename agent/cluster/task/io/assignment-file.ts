import { readFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { Assignments } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import { createDirectory } from '../../../../shared/io/disk-sync.ts';
import { replaceFile } from '../../../../shared/io/replace-file.ts';
import { Limiter } from '../../../../shared/limiter.ts';
import type { AssignmentFile } from '../manager.ts';

/**
 * Stores the assignments in one file, which is replaced atomically. An unreadable file is treated as missing, because
 * the managers resend all assignments.
 */
export function assignmentFile(path: string): AssignmentFile {
  // A save waits for the earlier ones, so the file always ends up with the latest assignments.
  const saves = new Limiter(1);
  return {
    async load() {
      try {
        return Assignments.decode(await readFile(path));
      } catch {
        return undefined;
      }
    },
    save: (assignments) =>
      saves.run(async () => {
        await createDirectory(dirname(path));
        await replaceFile(path, Assignments.encode(assignments).finish());
      }),
  };
}
