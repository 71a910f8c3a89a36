import { readFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import type { Readable } from 'node:stream';
import { MIB } from '../../../shared/docker/units.ts';
import { messageOf, ShoalError } from '../../../shared/errors.ts';
import { envOfFile } from '../../../shared/project/compose/env-file.ts';
import { decodeText } from '../../../shared/text/decode.ts';
import { fileReason, readTextFile } from '../../../shared/text/io/text-file.ts';
import { noteRead } from './read-observer.ts';

/** Reads a token, key or password from a file. As a command-line argument, it would be visible to every user of the host. */
export async function readToken(file: string): Promise<string> {
  const token = (await readTextFile(file)).text.trim();
  // The API would treat an empty password as a request to remove the password.
  if (token === '') throw new Error(`${file === '-' ? 'the input' : file} is empty`);
  return token;
}

/** Reads the variables of an `--env-file`. */
export async function envFile(file: string): Promise<string[]> {
  const { text } = await readTextFile(file);
  try {
    return envOfFile(text, process.env);
  } catch (error) {
    throw new Error(`${file}, ${messageOf(error)}`, { cause: error });
  }
}

/**
 * Returns a stream of a user-supplied file. The file is opened up front, because an error in the middle of a request
 * would look like a connection error.
 */
export async function inputStream(path: string): Promise<Readable> {
  const file = await open(path);
  if ((await file.stat()).isDirectory()) {
    await file.close();
    throw new Error(`cannot read ${path}: it is a directory`);
  }
  return file.createReadStream();
}

/** Reads the data of a secret or config byte for byte, without decoding it. `-` means standard input. */
export async function readPayload(path: string): Promise<Uint8Array> {
  const parts: Uint8Array[] = [];
  let size = 0;
  for await (const part of path === '-' ? process.stdin : await inputStream(path)) {
    size += part.length;
    // The managers check the exact limits, which are lower.
    if (size > MIB)
      throw new Error(
        `${path === '-' ? 'the input' : path} is too large: a secret must be smaller than 500 KiB, and a config smaller than 1000 KiB`,
      );
    parts.push(part);
  }
  return Buffer.concat(parts);
}

/** Reads a text file that a Compose file refers to. */
export function readComposeText(path: string): string {
  return withPathInError(path, () => decodeText(readFileSync(path)));
}

/** Reads a file that a Compose file refers to. */
export function bytesIn(path: string): Uint8Array {
  return withPathInError(path, () => readFileSync(path));
}

/** Calls `read` and adds the path to any error, because a project can involve many files. */
function withPathInError<T>(path: string, read: () => T): T {
  noteRead(path);
  try {
    return read();
  } catch (error) {
    throw new ShoalError('invalid-argument', `cannot read ${path}: ${fileReason(error)}`, {
      cause: error,
    });
  }
}
