// `shoal relay`, the server side of `ssh://` addresses. See `relay-protocol.ts`.
import { spawnSync } from 'node:child_process';
import { connect } from 'node:net';
import { pipeline } from 'node:stream/promises';
import { messageOf } from '../../../shared/errors.ts';
import { type Greeting, markerLine } from '../relay-protocol.ts';
import { DEFAULT_SOCKET } from './connection.ts';
import { pingDaemon } from './ping.ts';

/**
 * Relays connections from the standard streams to a daemon's socket, and exits when the input ends. `args` is
 * `[--raw] [SOCKET]`. With `--raw`, the streams are a single connection, as with `docker system dial-stdio`.
 */
export async function runRelay(args: readonly string[]): Promise<void> {
  const isRaw = args[0] === '--raw';
  const [socketPath = DEFAULT_SOCKET, ...more] = args.slice(isRaw ? 1 : 0);
  if (!socketPath.startsWith('/') || more.length > 0 || process.stdin.isTTY)
    throw new Error(
      '"shoal relay" is the server side of ssh:// addresses: use "shoal --host ssh://HOST"',
    );
  let greeting: Greeting;
  try {
    greeting = await pingDaemon({ socketPath, agent: false });
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'EACCES' && process.getuid?.() !== 0) return relayWithSudo(socketPath, args);
    const isStopped = code === 'ENOENT' || code === 'ECONNREFUSED';
    const reason = isStopped ? 'is shoald running?' : messageOf(error);
    throw new Error(`cannot connect to ${socketPath} on the server: ${reason}`, { cause: error });
  }
  if (isRaw) return relayRaw(socketPath);
  process.stdout.write(markerLine(greeting));
  // Load HTTP/2 while the marker travels to the client.
  const { serveSession } = await import('./relay-session.ts');
  await serveSession(socketPath);
}

async function relayRaw(path: string): Promise<void> {
  const socket = connect({ path, allowHalfOpen: true });
  await pipeline(process.stdin.pipe(socket), process.stdout);
  process.stdin.destroy(); // The client can keep its input open after the daemon has closed the connection.
  socket.destroy();
}

/** Runs the relay as root, for a user who has no access to the socket but can use sudo without a password. */
function relayWithSudo(socketPath: string, args: readonly string[]): void {
  const { status } = spawnSync('sudo', ['-n', 'shoal', 'relay', ...args], { stdio: 'inherit' });
  if (status === 0) return;
  throw new Error(
    `this user cannot open ${socketPath} on the server, and "sudo -n shoal relay" failed. If the user lacks permission, run "usermod -aG docker ${process.env.USER ?? 'USER'}" as root on the server`,
  );
}
