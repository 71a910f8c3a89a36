import { messageOf } from './errors.ts';

// Errors from containerd and the C helpers arrive as text, so match the message instead of an error code.
const FULL = /\b(ENOSPC|EDQUOT)\b|no space left on|disk quota exceeded/i;
const UNWRITABLE = /\b(EROFS|EIO)\b|read-only file system|input\/output error/i;

/** Reports whether an operation failed because a file system has no free blocks or inodes. */
export function isOutOfSpace(error: unknown): boolean {
  return FULL.test(messageOf(error));
}

/** Reports whether an operation failed because a file system is full, read-only or failing. */
export function isDiskFault(error: unknown): boolean {
  return isOutOfSpace(error) || UNWRITABLE.test(messageOf(error));
}
