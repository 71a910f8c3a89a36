import { ShoalError } from '../../../../shared/errors.ts';
import { ListedFiles } from '../listed-files.ts';
import { finishedPacket, PacketType, readPacket, requestPacket } from '../packets.ts';
import type { Session } from '../sessions.ts';
import { callForFiles } from './session-files.ts';

/** Far larger than any real Dockerfile or .dockerignore file. */
const MAX_TEXT_BYTES = 8 * 1024 * 1024;

/**
 * Reads small client files, such as the Dockerfile and .dockerignore, into memory. They are never cached on disk,
 * because every build needs them and they may have been generated for this build only. Files that the client does not
 * have are absent from the result.
 */
export async function readSmallFiles(
  { session, name }: Readonly<{ session: Session; name: string }>,
  names: readonly string[],
  signal: AbortSignal,
): Promise<ReadonlyMap<string, Uint8Array>> {
  const failed = new AbortController();
  const call = callForFiles(session, name, {
    paths: names,
    exclude: [],
    signal: AbortSignal.any([signal, failed.signal]),
  });
  const listed = new ListedFiles();
  const parts = new Map<number, Uint8Array[]>();
  const waiting = new Set<number>();
  const ids = new Map<string, number>();
  const finish = async () => {
    if (waiting.size > 0) return;
    await call.send(finishedPacket());
    call.end();
  };
  try {
    for await (const message of call.messages) {
      const { type, stat, id, data } = readPacket(message);
      if (type === PacketType.STAT && stat !== undefined) listed.add(stat);
      else if (type === PacketType.STAT) {
        for (const path of names) {
          const file = await listed.find(path);
          if (file === undefined) continue;
          if (file.kind !== 'file') throw transferError(`${path} is not a file`);
          if (file.size > MAX_TEXT_BYTES)
            throw transferError(`${path} is too large: ${file.size} bytes`);
          ids.set(path, file.id);
          waiting.add(file.id);
        }
        for (const wanted of waiting) await call.send(requestPacket(wanted));
        await finish();
      } else if (type === PacketType.DATA) {
        if (!waiting.has(id)) throw transferError('the client sent a file that was not requested');
        const all = parts.get(id) ?? [];
        parts.set(id, all);
        all.push(data);
        if (all.reduce((sum, { length }) => sum + length, 0) > MAX_TEXT_BYTES) {
          throw transferError(
            `a file sent by the client is too large: more than ${MAX_TEXT_BYTES} bytes`,
          );
        }
        if (data.length > 0) continue;
        waiting.delete(id);
        await finish();
      } else if (type === PacketType.ERROR) {
        const why = Buffer.from(data).toString();
        throw new ShoalError('unavailable', `the client failed to send its files: ${why}`);
      }
    }
  } catch (error) {
    failed.abort(error);
    throw error;
  }
  if (waiting.size > 0) {
    throw new ShoalError(
      'unavailable',
      'the client closed the file transfer before it was complete',
    );
  }
  return new Map([...ids].map(([path, id]) => [path, Buffer.concat(parts.get(id) ?? [])]));
}

function transferError(message: string): ShoalError {
  return new ShoalError('invalid-argument', message);
}
