import { messageOf } from '../errors.ts';
import { isOutsideError } from './outside.ts';

/** Reports whether an operation failed because a file system has no free blocks or inodes. */
export function isOutOfSpace(error: unknown): boolean {
  return isOutsideError('disk-full', messageOf(error));
}

/** Reports whether an operation failed because a file system is full, read-only or failing. */
export function isDiskFault(error: unknown): boolean {
  return isOutOfSpace(error) || isOutsideError('disk-unwritable', messageOf(error));
}
