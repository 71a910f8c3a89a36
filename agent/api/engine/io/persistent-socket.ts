import { existsSync, readFileSync } from 'node:fs';
import { rename, writeFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:net';
import { loadAddon } from '../../../../shared/io/addon.ts';
import { startProcess } from '../../../../shared/io/run-program.ts';
import { grantSocket } from './socket-access.ts';

// A container that bind-mounts the engine's socket is tied to that socket's inode, so a socket that shoald recreated on
// restart would be unreachable from it. A keeper process of a few hundred KiB therefore holds the listening socket
// open, and each new shoald takes it over. Connections that arrive in between wait in the backlog.

/**
 * Shell script of the keeper process, which holds the API socket open while shoald restarts. It exits within a minute
 * after the socket file at $0 is removed.
 */
const KEEPER = 'while [ -S "$0" ]; do sleep 60; done';
/** File descriptor number of the API socket in the keeper process that holds it open. */
const KEPT_FD = 3;

/** `takeDescriptor` duplicates a file descriptor of another process. It returns a negative number on failure. */
type Addon = { takeDescriptor(pid: number, fd: number): number };

export type KeeperOptions = Readonly<{
  /**
   * Wraps the command of the keeper process, which holds the socket open, so that a restart of the daemon does not kill
   * that process.
   */
  place: (argv: readonly [string, ...string[]]) => readonly [string, ...string[]];
}>;

/**
 * Returns the descriptor of the listening socket at `path`. It takes over the socket from the keeper process, or
 * creates a new one. Returns undefined if the kernel cannot duplicate the descriptor of another process.
 */
export async function openPersistentSocket(
  path: string,
  options: KeeperOptions,
): Promise<number | undefined> {
  const take = loadAddon<Addon>().takeDescriptor;
  const known = keeperOf(path);
  const inheritedFd = known === undefined ? -1 : take(known, KEPT_FD);
  if (inheritedFd >= 0) {
    await grantSocket(path);
    return inheritedFd;
  }
  const server = createServer();
  const temporaryPath = `${path}.new`;
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject);
    server.listen(temporaryPath, resolve);
  });
  try {
    await grantSocket(temporaryPath);
    const [program, ...args] = options.place(['sh', '-c', KEEPER, path]);
    // Rename the socket file before starting the keeper process, which exits if the file is missing. Closing the server
    // then unlinks only the temporary name.
    await rename(temporaryPath, path);
    const keeper = startProcess(program, args, {
      detached: true,
      cwd: '/',
      stdio: ['ignore', 'ignore', 'ignore', descriptorOf(server)],
    });
    await new Promise((resolve, reject) => {
      keeper.once('spawn', resolve);
      keeper.once('error', reject);
    });
    keeper.unref();
    const pid = keeper.pid ?? 0;
    await writeFile(pidFile(path), `${pid}\n`, { mode: 0o600 });
    const fd = take(pid, KEPT_FD);
    return fd < 0 ? undefined : fd;
  } finally {
    server.close();
  }
}

/** Returns a server's file descriptor, for which Node has no public API. */
function descriptorOf(server: Server): number {
  const { _handle: handle } = server as Server & { _handle?: { fd?: number } };
  if (handle?.fd === undefined) throw new TypeError('the API server socket has no file descriptor');
  return handle.fd;
}

const pidFile = (path: string) => `${path}.pid`;

/**
 * Returns the pid of the keeper process that holds the socket at `path` open. Returns undefined if the keeper has
 * exited or another process has reused the pid.
 */
function keeperOf(path: string): number | undefined {
  if (!existsSync(path)) return undefined;
  try {
    const pid = Number(readFileSync(pidFile(path), 'utf8'));
    const args = readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0');
    return args.includes(KEEPER) && args.includes(path) ? pid : undefined;
  } catch {
    return undefined; // The pid file or the process does not exist.
  }
}
