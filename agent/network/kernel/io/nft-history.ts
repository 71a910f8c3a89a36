import { createReadStream } from 'node:fs';
import { unlink } from 'node:fs/promises';
import { createInterface } from 'node:readline';
import { messageOf } from '../../../../shared/errors.ts';
import type { Log } from '../../../../shared/log.ts';
import { HOST_TABLE, NETWORK_TABLE } from '../../model/names.ts';

/** The file in which nft recorded all commands from earlier Shoal versions, which ran it without a home directory. */
const OLD_HISTORY = '/.nft.history';
const LIBEDIT_HEADER = '_HiStOrY_V2_';
const MARKER = /^list map ip shoal sync\d+$/;
const SHOAL_COMMAND = new RegExp(
  `^(?:(?:add|delete) element|list set) ip (?:${HOST_TABLE}|${NETWORK_TABLE}) `,
);

/** Removes the history file if it contains only Shoal's commands. Never rejects. */
export async function removeOldHistory(
  signal: AbortSignal,
  log: Log,
  path = OLD_HISTORY,
): Promise<void> {
  try {
    if (!(await isShoalHistory(path, signal))) return;
    await unlink(path);
    log.info('removed a stale nft history file', { path });
  } catch (error) {
    const isExpected = signal.aborted || (error as NodeJS.ErrnoException).code === 'ENOENT';
    if (!isExpected)
      log.warn('failed to remove a stale nft history file', { path, error: messageOf(error) });
  }
}

async function isShoalHistory(path: string, signal: AbortSignal): Promise<boolean> {
  const input = createReadStream(path, { encoding: 'utf8', signal });
  let markers = 0;
  try {
    for await (const escaped of createInterface({ input })) {
      const line = escaped.replaceAll('\\040', ' '); // libedit's escape for a space
      if (MARKER.test(line)) markers += 1;
      else if (
        line !== LIBEDIT_HEADER &&
        !line.split('; ').every((part) => SHOAL_COMMAND.test(part))
      ) {
        return false;
      }
    }
  } finally {
    input.destroy();
  }
  signal.throwIfAborted(); // After an abort, the rest of the history file is unchecked.
  return markers > 0;
}
