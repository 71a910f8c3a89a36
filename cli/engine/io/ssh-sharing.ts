// Keeps an SSH connection open for the next command, which then needs two round trips instead of a login.
import { execFile } from 'node:child_process';
import { hash } from 'node:crypto';
import { lstat, mkdir } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';

const IDLE_SECONDS = 60;
/** macOS allows 104 bytes for the path of a socket, and ssh appends 17 while it creates one. */
const MAX_PATH_BYTES = 86;
/** ssh would expand or split other characters. */
const PLAIN_PATH = /^[\w./+-]+$/;
const CONFIG_TIMEOUT_MS = 2_000;

/**
 * Returns the path of the socket for a connection with these arguments of ssh. Returns undefined if the user's configuration
 * has a `ControlPath`, or if there is no private directory. OpenSSH for Windows cannot share connections.
 */
export async function sharedSocketOf(args: readonly string[]): Promise<string | undefined> {
  const uid = process.getuid?.();
  if (uid === undefined) return undefined;
  const directory = join(tmpdir(), `shoal-${uid}`);
  // Sharing is only an optimization, and the connection itself reports a missing or misconfigured ssh.
  const [config, isPrivate] = await Promise.all([
    promisify(execFile)('ssh', ['-G', ...args], { timeout: CONFIG_TIMEOUT_MS }).then(
      ({ stdout }) => stdout,
      () => '',
    ),
    isPrivateDirectory(directory, uid).catch(() => false),
  ]);
  if (config === '' || !isPrivate || /^controlpath /m.test(config)) return undefined;
  // Another key or agent can mean another user of the cluster.
  const identity = `${config}${process.env.SSH_AUTH_SOCK}`;
  const path = join(directory, hash('sha256', identity).slice(0, 20));
  return PLAIN_PATH.test(path) && path.length <= MAX_PATH_BYTES ? path : undefined;
}

export function sharingOptions(socket: string): string[] {
  return ['ControlMaster=auto', `ControlPath=${socket}`, `ControlPersist=${IDLE_SECONDS}`].flatMap(
    (option) => ['-o', option],
  );
}

/** Removes the harmless message that ssh prints if another command has logged in at the same time. */
export function withoutSharingNotice(stderr: Buffer): Buffer {
  const notice = /^ControlSocket \S+ already exists, disabling multiplexing\r?\n/m;
  return Buffer.from(stderr.toString('latin1').replace(notice, ''), 'latin1');
}

async function isPrivateDirectory(path: string, uid: number): Promise<boolean> {
  await mkdir(path, { recursive: true, mode: 0o700 });
  const found = await lstat(path);
  return found.isDirectory() && found.uid === uid && (found.mode & 0o077) === 0;
}
