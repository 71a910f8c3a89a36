// Reads the scheduled backups in a directory of the server through the relay. The Engine API does not serve these files.
import { once } from 'node:events';
import { createReadStream } from 'node:fs';
import type { ClientHttp2Stream, ServerHttp2Stream } from 'node:http2';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { backupsIn } from '../../../shared/backups/io/directory.ts';
import { parseBackupName } from '../../../shared/backups/names.ts';
import { messageOf } from '../../../shared/errors.ts';

/** Returns the request path for the list of a directory's backups, or with `name`, for the content of one backup. */
export function backupPath(directory: string, name?: string): string {
  return `/backups?${new URLSearchParams({ directory, ...(name !== undefined && { name }) })}`;
}

/** Responds to a request for `backupPath`. It serves only files that have the name of a backup. */
export async function serveBackups(stream: ServerHttp2Stream, path: string): Promise<void> {
  const query = new URL(path, 'http://relay').searchParams;
  const [directory, name] = [query.get('directory') ?? '', query.get('name')];
  try {
    if (name === null) {
      const files = await backupsIn(directory);
      stream.respond({ ':status': 200 });
      stream.end(JSON.stringify(files));
      return;
    }
    if (name.includes('/') || !parseBackupName(name)) throw new Error(`${name} is not a backup`);
    const file = createReadStream(join(directory, name));
    stream.once('close', () => file.destroy());
    await once(file, 'open');
    stream.respond({ ':status': 200 });
    file.on('error', (error) => stream.destroy(error)).pipe(stream);
  } catch (error) {
    if (stream.closed) return;
    stream.respond({ ':status': 500 });
    stream.end(messageOf(error));
  }
}

/** Returns `body` once the relay has accepted the request on `stream`. Otherwise throws the relay's error. */
export async function acceptedBody(stream: ClientHttp2Stream, body: Readable): Promise<Readable> {
  const status = await new Promise((resolve, reject) => {
    stream.once('response', (headers) => resolve(headers[':status']));
    body.once('error', reject);
  });
  if (status === 200) return body;
  throw new Error(`cannot read the backups on the server: ${await text(body)}`);
}
