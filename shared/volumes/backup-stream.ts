// The archive of a volume travels from its node to the leader in frames (see ../backups/wire.ts). The first byte of each
// frame gives its kind. The last frame reports either success, with the warnings as JSON, or the node's error. The
// archives of volumes that were copied in the same pause follow each other in one stream.
import { backupFrame, backupFrames, frameStart } from '../backups/wire.ts';
import { messageOf } from '../errors.ts';
import { texts } from '../json/codec.ts';

/** The route on which a node sends a volume to the leader. */
export const VOLUME_BACKUP_PATH = '/volume-backup';
/** The route on which the leader shows that it still receives a backup. */
export const BACKUP_LEASE_PATH = '/volume-backup-lease';
/** A node resumes the containers of a backup whose leader has neither read data nor renewed the lease for this long. */
export const BACKUP_LEASE_MS = 10_000;

const DATA = 0;
const END = 1;
const FAILURE = 2;
/** A larger chunk is not copied into its frame, because allocating large buffers causes full garbage collections. */
const MAX_COPIED_BYTES = 16 << 10;

const frame = (kind: number, data: Uint8Array = new Uint8Array()) =>
  backupFrame(Buffer.concat([Uint8Array.of(kind), data]));

/** `warnings` is read after the archive has ended. Returns false if the archive has failed. */
export async function* framedArchive(
  archive: AsyncIterable<Uint8Array>,
  warnings: readonly string[] = [],
): AsyncGenerator<Uint8Array, boolean> {
  try {
    for await (const chunk of archive) {
      if (chunk.length <= MAX_COPIED_BYTES) yield frame(DATA, chunk);
      else yield* [frameStart(Uint8Array.of(DATA), chunk.length), chunk];
    }
    yield frame(END, warnings.length > 0 ? Buffer.from(JSON.stringify(warnings)) : undefined);
    return true;
  } catch (error) {
    yield frame(FAILURE, Buffer.from(messageOf(error)));
    return false;
  }
}

/** Yields the archive. Throws unless the node has confirmed that it is complete. */
export async function* unframedArchive(
  chunks: AsyncIterable<Uint8Array>,
  onWarning?: (warning: string) => void,
): AsyncGenerator<Uint8Array> {
  const frames = backupFrames(chunks);
  try {
    yield* nextFramedArchive(frames, onWarning);
  } finally {
    await frames.return(undefined);
  }
}

/** Like `unframedArchive`, for one of several archives in the result of `backupFrames`. Leaves the iterator open. */
export async function* nextFramedArchive(
  frames: AsyncIterator<Uint8Array>,
  onWarning?: (warning: string) => void,
): AsyncGenerator<Uint8Array> {
  for (let next = await frames.next(); !next.done; next = await frames.next()) {
    const message = next.value;
    if (message[0] === DATA) {
      yield message.subarray(1);
      continue;
    }
    const text = Buffer.from(message.subarray(1)).toString();
    if (message[0] !== END) throw new Error(text);
    for (const warning of texts.decode(JSON.parse(text || '[]'), 'warnings')) onWarning?.(warning);
    return;
  }
  throw new Error('the node closed the connection before the archive was complete');
}

/** Reads the response to a step of a carry. Returns why the node has refused the step, if it has. */
export async function carryProblem({
  chunks,
}: Readonly<{ chunks: AsyncIterable<Uint8Array | string> }>): Promise<string | undefined> {
  let problem: string | undefined;
  for await (const message of unframedArchive(chunks as AsyncIterable<Uint8Array>))
    problem = Buffer.from(message).toString() || problem;
  return problem;
}
