import { execFileSync } from 'node:child_process';
import {
  closeSync,
  lstatSync,
  openSync,
  readlinkSync,
  readSync,
  rmSync,
  symlinkSync,
} from 'node:fs';
import { join } from 'node:path';

/** Names by which `logger/` knows what it is called for, and what lies beside them. */
const WITH_STDIN = 'with-stdin';
const OCI_RUNTIME = 'oci-runtime';
const STDIN = 'stdin';
const ANONYMOUS = 'anonymous';

export type KeptLog = Readonly<{
  /** Of a file; 0: it never rotates. */
  maxBytes: number;
  /** 0: nothing is written. */
  maxFiles: number;
  /** Rotated files are. */
  compress: boolean;
  /** Lines that wait for the disk; 0: the container does. */
  bufferBytes: number;
}>;

/** The program that writes logs and serves attached clients, one process beside each container. */
export class LogHelper {
  readonly path: string;
  /** Its shell version, and earlier ones, write logs only. */
  readonly servesClients: boolean;
  /** Whether the helper can wrap crun on any host. Earlier versions can only on hosts with both cgroup versions. */
  readonly wrapsCrun: boolean;
  /** Likewise: compresses files, and has a buffer. */
  readonly #keepsFiles: boolean;
  readonly #createsPipes: boolean;

  constructor(path: string) {
    this.path = path;
    this.#createsPipes = isCapable(path, 'pipes');
    this.wrapsCrun = this.#createsPipes || isCapable(path, 'crun');
    this.#keepsFiles = this.wrapsCrun || isCapable(path, 'files');
    this.servesClients = this.#keepsFiles || isCapable(path, 'attach');
  }

  /** The command line's one argument: their order would be random. */
  uri(folder: string, { maxBytes, maxFiles, compress, bufferBytes }: KeptLog): string {
    const path = this.path.split('/').map(encodeURIComponent).join('/');
    const more = this.#keepsFiles ? [compress ? 1 : 0, bufferBytes] : [];
    const to = [maxBytes, maxFiles, ...more, folder].join(',');
    return `binary://${path}?to=${encodeURIComponent(to)}`;
  }

  /** To be named as OCI runtime of a container that has a stdin and no terminal; `linkStdin` makes it. */
  runtimeWithStdin(folder: string): string {
    return join(folder, WITH_STDIN);
  }

  /** Sets the stdin of the next start. A terminal reads the named pipe `pipe`. Otherwise the helper creates an anonymous pipe, if it can. */
  linkStdin(folder: string, pipe: string, ociRuntime: string, tty: boolean): void {
    link(this.path, join(folder, WITH_STDIN));
    link(ociRuntime, join(folder, OCI_RUNTIME));
    link(tty || !this.#createsPipes ? pipe : ANONYMOUS, join(folder, STDIN));
  }

  unlinkStdin(folder: string): void {
    rmSync(join(folder, STDIN), { force: true });
  }
}

/** Whether it is the program, and of a version that can do this. */
function isCapable(path: string, what: string): boolean {
  try {
    const file = openSync(path, 'r');
    const start = Buffer.alloc(4);
    readSync(file, start);
    closeSync(file);
    if (start.toString('latin1') !== '\x7fELF') return false;
    execFileSync(path, [what], { stdio: 'ignore' });
    return true;
  } catch {
    return false; // The first container says so where it is missing.
  }
}

/** Creates or replaces a symbolic link. A correct link is not rewritten, so that shoald starts on a full disk. */
export function link(target: string, path: string): void {
  const isLink = lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink();
  if (isLink && readlinkSync(path) === target) return;
  rmSync(path, { force: true });
  symlinkSync(target, path);
}
