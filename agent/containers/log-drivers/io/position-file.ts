import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { replaceFileSync } from '../../../../shared/io/replace-file.ts';
import { isNumber, isString, objectWith } from '../../../../shared/json/shape.ts';
import type { LogPosition } from './log-tail.ts';

/** Name of the file in a container's directory that stores how far its log has been forwarded. */
const NAME = 'log-sent.json';

const POSITION = objectWith({ inode: isNumber, offset: isNumber, at: isString });

/** Returns undefined if nothing was sent yet or the file is damaged. The log is then sent from its beginning. */
export function readPosition(directory: string): LogPosition | undefined {
  try {
    const position: unknown = JSON.parse(readFileSync(join(directory, NAME), 'utf8'));
    return POSITION(position) ? (position as LogPosition) : undefined;
  } catch {
    return undefined;
  }
}

/** Saves the forwarding position. Does nothing if the container has been removed. */
export function writePosition(directory: string, position: LogPosition): void {
  try {
    replaceFileSync(join(directory, NAME), JSON.stringify(position));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
  }
}
