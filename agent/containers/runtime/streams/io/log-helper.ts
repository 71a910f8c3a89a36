import { lstatSync, readlinkSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';

/**
 * Names of symlinks in a container's directory. The log helper and `native/wrappers/with-stdin.c` use them to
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

  constructor(path: string) {
    this.path = path;
  }

  /**
   * Returns the `binary://` URI with which containerd starts the log helper. All options share one query parameter,
   * because containerd passes parameters in random order.
   */
  uri(directory: string, { maxBytes, maxFiles, compress, bufferBytes }: LogRotation): string {
    const path = this.path.split('/').map(encodeURIComponent).join('/');
    const to = [maxBytes, maxFiles, compress ? 1 : 0, bufferBytes, directory].join(',');
    return `binary://${path}?to=${encodeURIComponent(to)}`;
  }

  /** Returns the OCI runtime path for a container that has stdin but no terminal. `linkStdin` creates this path. */
  runtimeWithStdin(directory: string): string {
    return join(directory, WITH_STDIN);
  }

  /**
   * Creates the symlinks that select the container's stdin for its next start. A container with a terminal reads the
   * named pipe `pipe`. For other containers, the log helper creates an anonymous pipe.
   */
  linkStdin(directory: string, pipe: string, ociRuntime: string, tty: boolean): void {
    link(this.path, join(directory, WITH_STDIN));
    link(ociRuntime, join(directory, OCI_RUNTIME));
    link(tty ? pipe : ANONYMOUS, join(directory, STDIN));
  }

  unlinkStdin(directory: string): void {
    rmSync(join(directory, STDIN), { force: true });
  }
}

/** Creates or replaces a symbolic link. A correct link is not rewritten, so that shoald starts on a full disk. */
export function link(target: string, path: string): void {
  const isLink = lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink();
  if (isLink && readlinkSync(path) === target) return;
  rmSync(path, { force: true });
  symlinkSync(target, path);
}
