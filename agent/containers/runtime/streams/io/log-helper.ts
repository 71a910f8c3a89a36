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
import { runCheckedSync } from '../../../../../shared/io/run-program.ts';

/**
 * Names of symlinks in a container's directory. The log helper binary in `logger/` uses them to select its mode, and to
 * find the OCI runtime and the container's stdin.
 */
const WITH_STDIN = 'with-stdin';
const OCI_RUNTIME = 'oci-runtime';
const STDIN = 'stdin';
const ANONYMOUS = 'anonymous';

export type LogRotation = Readonly<{
  /** Maximum size of one log file. 0 disables rotation. */
  maxBytes: number;
  /** Maximum number of log files per container. 0 disables logging. */
  maxFiles: number;
  /** Whether rotated files are compressed. */
  compress: boolean;
  /**
   * Buffer size for non-blocking logging. With 0, the container blocks until its output has been written to the log
   * file.
   */
  bufferBytes: number;
}>;

/** Describes the log helper binary, which runs once per container to write logs and serve attached clients. */
export class LogHelper {
  readonly path: string;
  /**
   * Whether clients can attach through the log helper. The shell script variant and the binaries of earlier versions
   * only write logs.
   */
  readonly servesClients: boolean;
  /**
   * Whether the log helper can act as crun's wrapper on any host. Earlier versions can do so only on hosts that use
   * both cgroup v1 and v2.
   */
  readonly wrapsCrun: boolean;
  /** Whether the log helper binary supports compressing rotated files and buffering for non-blocking logging. */
  readonly #keepsFiles: boolean;
  readonly #createsPipes: boolean;

  constructor(path: string) {
    this.path = path;
    this.#createsPipes = isCapable(path, 'pipes');
    this.wrapsCrun = this.#createsPipes || isCapable(path, 'crun');
    this.#keepsFiles = this.wrapsCrun || isCapable(path, 'files');
    this.servesClients = this.#keepsFiles || isCapable(path, 'attach');
  }

  /**
   * Returns the `binary://` URI with which containerd starts the log helper. All options share one query parameter,
   * because containerd passes parameters in random order.
   */
  uri(directory: string, { maxBytes, maxFiles, compress, bufferBytes }: LogRotation): string {
    const path = this.path.split('/').map(encodeURIComponent).join('/');
    const more = this.#keepsFiles ? [compress ? 1 : 0, bufferBytes] : [];
    const to = [maxBytes, maxFiles, ...more, directory].join(',');
    return `binary://${path}?to=${encodeURIComponent(to)}`;
  }

  /** Returns the OCI runtime path for a container that has stdin but no terminal. `linkStdin` creates this path. */
  runtimeWithStdin(directory: string): string {
    return join(directory, WITH_STDIN);
  }

  /**
   * Creates the symlinks that select the container's stdin for its next start. A container with a terminal reads the
   * named pipe `pipe`. For other containers, the log helper creates an anonymous pipe if its version supports that.
   */
  linkStdin(directory: string, pipe: string, ociRuntime: string, tty: boolean): void {
    link(this.path, join(directory, WITH_STDIN));
    link(ociRuntime, join(directory, OCI_RUNTIME));
    link(tty || !this.#createsPipes ? pipe : ANONYMOUS, join(directory, STDIN));
  }

  unlinkStdin(directory: string): void {
    rmSync(join(directory, STDIN), { force: true });
  }
}

/** Reports whether the log helper at `path` is a compiled binary that supports the feature `what`. */
function isCapable(path: string, what: string): boolean {
  try {
    const file = openSync(path, 'r');
    const start = Buffer.alloc(4);
    readSync(file, start);
    closeSync(file);
    if (start.toString('latin1') !== '\x7fELF') return false;
    runCheckedSync(path, [what]);
    return true;
  } catch {
    return false; // A missing log helper is reported at the first container start.
  }
}

/** Creates or replaces a symbolic link. A correct link is not rewritten, so that shoald starts on a full disk. */
export function link(target: string, path: string): void {
  const isLink = lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink();
  if (isLink && readlinkSync(path) === target) return;
  rmSync(path, { force: true });
  symlinkSync(target, path);
}
