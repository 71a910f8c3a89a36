// `shoal relay`, the server side of `ssh://` addresses. See `relay-protocol.ts`.
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { performServerHandshake, type ServerHttp2Stream } from 'node:http2';
import { connect } from 'node:net';
import { Duplex } from 'node:stream';
import { messageOf } from '../../../shared/errors.ts';
import {
  markerLine,
  SESSION_MEMORY_MEGABYTES,
  SESSION_WINDOW_BYTES,
  STREAM_WINDOW_BYTES,
} from '../relay-protocol.ts';
import { DEFAULT_SOCKET } from './connection.ts';
import { pingDaemon } from './ping.ts';

/** The client is authenticated, so the limit that protects public servers from stream resets is lifted. */
const MAX_STREAM_RESETS = 1_000_000;

/** Relays connections from the standard streams to a daemon's socket, and exits when the input ends. `args` is `[SOCKET]`. */
export async function runRelay(args: readonly string[]): Promise<void> {
  const [socketPath = DEFAULT_SOCKET, ...more] = args;
  if (!socketPath.startsWith('/') || more.length > 0 || process.stdin.isTTY)
    throw new Error(
      '"shoal relay" is the server side of ssh:// addresses: use "shoal --host ssh://HOST"',
    );
  let swarmState: string;
  try {
    swarmState = await pingDaemon({ socketPath, agent: false });
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'EACCES' && process.getuid?.() !== 0) return relayWithSudo(socketPath, args);
    const isStopped = code === 'ENOENT' || code === 'ECONNREFUSED';
    const reason = isStopped ? 'is shoald running?' : messageOf(error);
    throw new Error(`cannot connect to ${socketPath} on the server: ${reason}`, { cause: error });
  }
  process.stdout.write(markerLine(swarmState));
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
    if (headers[':method'] === 'CONNECT') relayStream(stream, socketPath);
    else await (await import('./relay-backups.ts')).serveBackups(stream, headers[':path'] ?? '');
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

/** Runs the relay as root, for a user who has no access to the socket but can use sudo without a password. */
function relayWithSudo(socketPath: string, args: readonly string[]): void {
  const { status } = spawnSync('sudo', ['-n', 'shoal', 'relay', ...args], { stdio: 'inherit' });
  if (status === 0) return;
  throw new Error(
    `this user cannot open ${socketPath} on the server, and "sudo -n shoal relay" failed. If the user lacks permission, run "usermod -aG docker ${process.env.USER ?? 'USER'}" as root on the server`,
  );
}
