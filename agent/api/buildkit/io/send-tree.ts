import { lstat, open, readdir, readlink } from 'node:fs/promises';
import { join } from 'node:path';
import { ShoalError } from '../../../../shared/errors.ts';
import { goMode, kindOf } from '../file-modes.ts';
import {
  dataPacket,
  finishedPacket,
  PacketType,
  readPacket,
  type Stat,
  statPacket,
} from '../packets.ts';
import type { SessionCall } from '../sessions.ts';

const CHUNK_BYTES = 256 * 1024;
const NO_DATA = new Uint8Array(0);

/**
 * Sends a directory listing and then the files that the client requests. Resolves when the client has received
 * everything. The directory must not change during the transfer.
 */
export async function sendTree(
  call: Pick<SessionCall, 'messages' | 'send' | 'end'>,
  root: string,
  onSent: (bytes: number) => void = () => undefined,
): Promise<void> {
  const paths: string[] = [];
  const requestedIds: number[] = [];
  let sending: Promise<void> | undefined;
  const { promise: failed, reject: fail } = Promise.withResolvers<never>();
  const sendRequested = async () => {
    for (let id = requestedIds.shift(); id !== undefined; id = requestedIds.shift()) {
      await sendFile(call, id, join(root, paths[id] ?? ''), onSent);
    }
    sending = undefined;
  };
  const list = async () => {
    for await (const stat of walk(root, '')) {
      paths.push(stat.path);
      await call.send(statPacket(stat));
    }
    await call.send(statPacket(undefined));
  };
  const listen = async () => {
    let isFinished = false;
    for await (const message of call.messages) {
      const { type, id, data } = readPacket(message);
      if (type === PacketType.FINISHED) {
        isFinished = true;
        await call.send(finishedPacket());
        call.end();
      }
      if (type === PacketType.ERROR) {
        throw new ShoalError(
          'unavailable',
          `the client failed to write the build output: ${Buffer.from(data)}`,
        );
      }
      if (type !== PacketType.REQUEST) continue;
      if (id >= paths.length)
        throw new ShoalError('invalid-argument', `the client requested an unknown file ID ${id}`);
      requestedIds.push(id);
      sending ??= sendRequested();
      sending.catch(fail);
    }
    if (!isFinished) {
      throw new ShoalError(
        'unavailable',
        'the client closed the file transfer before it was complete',
      );
    }
  };
  await Promise.race([Promise.all([list(), listen()]), failed]);
}

async function sendFile(
  call: Pick<SessionCall, 'send'>,
  id: number,
  path: string,
  onSent: (bytes: number) => void,
): Promise<void> {
  const file = await open(path, 'r');
  try {
    const piece = Buffer.allocUnsafe(CHUNK_BYTES);
    for (;;) {
      const { bytesRead } = await file.read(piece, 0, piece.length);
      if (bytesRead === 0) break;
      await call.send(dataPacket(id, piece.subarray(0, bytesRead)));
      onSent(bytesRead);
    }
    await call.send(dataPacket(id, NO_DATA));
  } finally {
    await file.close();
  }
}

async function* walk(root: string, directory: string): AsyncGenerator<Stat> {
  const names = await readdir(join(root, directory), { encoding: 'buffer' });
  for (const name of names.sort(Buffer.compare)) {
    const path = join(directory, name.toString());
    const file = join(root, path);
    const { mode, uid, gid, size, mtimeMs } = await lstat(file);
    const kind = kindOf(goMode(mode));
    if (kind === 'special') continue;
    yield {
      path,
      mode: goMode(mode),
      uid,
      gid,
      size: kind === 'file' ? size : 0,
      modTimeNs: Math.floor(mtimeMs) * 1_000_000,
      linkname: kind === 'symlink' ? await readlink(file) : '',
    };
    if (kind === 'folder') yield* walk(root, path);
  }
}
