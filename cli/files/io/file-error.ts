import { messageOf } from '../../../shared/errors.ts';
import { fileReason } from '../../../shared/text/io/text-file.ts';

/** Returns the message of an error. A failure to open a file is reworded to name the path and the reason. */
export function errorText(error: unknown): string {
  if (!(error instanceof Error)) return messageOf(error);
  const { code, syscall, path } = error as NodeJS.ErrnoException;
  if (syscall !== 'open') return messageOf(error);
  // ENOENT can also mean that the parent directory of a new file is missing.
  const reason = code === 'ENOENT' ? 'no such file or directory' : fileReason(error);
  return `cannot open ${path}: ${reason}`;
}
