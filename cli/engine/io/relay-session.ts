import { once } from 'node:events';
import { performServerHandshake, type ServerHttp2Stream } from 'node:http2';
import { connect } from 'node:net';
import { Duplex } from 'node:stream';
import {
  SESSION_MEMORY_MEGABYTES,
  SESSION_WINDOW_BYTES,
  STREAM_WINDOW_BYTES,
} from '../relay-protocol.ts';

/** The client is authenticated, so the limit that protects public servers from stream resets is lifted. */
const MAX_STREAM_RESETS = 1_000_000;

/** Serves HTTP/2 on the standard streams, and exits when the input ends. */
export async function serveSession(socketPath: string): Promise<void> {
  const streams = Duplex.from({ readable: process.stdin, writable: process.stdout });
  const session = performServerHandshake(streams, {
    settings: { initialWindowSize: STREAM_WINDOW_BYTES },
    maxSessionMemory: SESSION_MEMORY_MEGABYTES,
    streamResetBurst: MAX_STREAM_RESETS,
    streamResetRate: MAX_STREAM_RESETS,
  });
  session.setLocalWindowSize(SESSION_WINDOW_BYTES);
  session.on('stream', async (stream: ServerHttp2Stream, headers) => {
    stream.on('error', () => undefined); // The client can reset a stream at any time.
    if (headers[':method'] === 'CONNECT') return relayStream(stream, socketPath);
    await relayBackups(stream, headers[':path'] ?? '');
  });
  await Promise.race([once(process.stdin, 'end'), once(session, 'close')]);
  process.exit(); // Closes the connections to the daemon that are still open.
}

function relayStream(stream: ServerHttp2Stream, path: string): void {
  const socket = connect({ path, allowHalfOpen: true });
  stream.respond({ ':status': 200 });
  stream.pipe(socket).pipe(stream);
  socket.on('error', (error) => {
    // If the daemon has finished its response, deliver all of it and discard the remaining input.
    if (socket.readableEnded) stream.resume();
    else stream.destroy(error);
  });
  stream.once('close', () => {
    // After a regular close, the socket still has to write the rest of the input.
    if (stream.rstCode !== 0 || !socket.readableEnded) socket.destroy();
  });
}

async function relayBackups(stream: ServerHttp2Stream, path: string): Promise<void> {
  const { serveBackups } = await import('./relay-backups.ts');
  await serveBackups(stream, path);
}
