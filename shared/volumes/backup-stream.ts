// The archive of a volume travels from its node to the leader in frames (see ../backup.ts). The first byte of each
// frame gives its kind. The last frame reports either success or the node's error.
import { backupFrame, backupFrames } from '../backup.ts';
import { messageOf } from '../errors.ts';

/** The route on which a node sends a volume to the leader. */
export const VOLUME_BACKUP_PATH = '/volume-backup';

const DATA = 0;
const END = 1;
const FAILURE = 2;

const frame = (kind: number, data: Uint8Array = new Uint8Array()) =>
  backupFrame(Buffer.concat([Uint8Array.of(kind), data]));

export async function* framedArchive(
  archive: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  try {
    for await (const chunk of archive) yield frame(DATA, chunk);
    yield frame(END);
  } catch (error) {
    yield frame(FAILURE, Buffer.from(messageOf(error)));
  }
}

/** Yields the archive. Throws unless the node has confirmed that it is complete. */
export async function* unframedArchive(
  chunks: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  for await (const message of backupFrames(chunks)) {
    if (message[0] === END) return;
    if (message[0] !== DATA) throw new Error(Buffer.from(message.subarray(1)).toString());
    yield message.subarray(1);
  }
  throw new Error('the node closed the connection before the archive was complete');
}
