import { readFile } from 'node:fs/promises';
import { messageOf, ShoalError } from '../errors.ts';
import { parseJson } from '../json/fields.ts';
import type { Shape } from '../json/shape.ts';

/** A state file that cannot be used. The message names the file and the remedy, and never quotes the content. */
export class DamagedFileError extends ShoalError {
  constructor(path: string, reason: string, remedy: string, options?: ErrorOptions) {
    super('internal', `${path} is damaged (${reason}): ${remedy}`, options);
  }
}

/** Error codes that mean that the file itself is unreadable, as opposed to a lack of memory or file descriptors. */
const UNREADABLE = ['EIO', 'EISDIR', 'EUCLEAN', 'EBADMSG'];

/** Returns the text of a state file, or undefined if it does not exist. Throws DamagedFileError if the disk cannot read it. */
export async function readStateText(path: string, remedy: string): Promise<string | undefined> {
  return (await readStateBytes(path, remedy))?.toString();
}

/** Like `readStateText`, for a binary file. */
export async function readStateBytes(path: string, remedy: string): Promise<Buffer | undefined> {
  try {
    return await readFile(path);
  } catch (error) {
    const { code = '' } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT' || code === 'ENOTDIR') return undefined;
    if (!UNREADABLE.includes(code)) throw error;
    throw new DamagedFileError(path, messageOf(error), remedy, { cause: error });
  }
}

/**
 * Returns the content of a JSON state file, or undefined if it does not exist. Throws DamagedFileError if the content
 * does not match `shape`.
 */
export async function readStateFile<T>(
  path: string,
  shape: Shape,
  remedy: string,
): Promise<T | undefined> {
  const text = await readStateText(path, remedy);
  if (text === undefined) return undefined;
  if (text === '') throw new DamagedFileError(path, 'the file is empty', remedy);
  const json = parseJson(text);
  if (json === undefined) throw new DamagedFileError(path, 'the file is not valid JSON', remedy);
  if (shape(json)) return json as T;
  throw new DamagedFileError(path, 'a field is missing or has the wrong type', remedy);
}

/** A `catch` handler that returns a DamagedFileError and rethrows every other error. */
export function ifDamaged(error: unknown): DamagedFileError {
  if (error instanceof DamagedFileError) return error;
  throw error;
}
