// The differences between GNU's coreutils and uutils, which Ubuntu uses.

/**
 * Defines the shell function `sync_directories DIRECTORY...`. uutils' `sync DIRECTORY` syncs all file systems, so it blocks
 * on any that hangs, and reports no error. For a file or a device, `sync -d` works in both.
 */
export const SYNC_DIRECTORIES = `sync_directories() {
  case $(sync --version 2>&1) in *GNU*) sync -- "$@" ;; *) sync -f -- "$@" ;; esac
}`;

/** Returns the cause in the last error message of a program, such as "Permission denied". uutils can append its number. */
export function errorCause(stderr: string): string {
  return stderr
    .slice(stderr.lastIndexOf(': ') + 2)
    .replace(/\(os error \d+\)/, '')
    .trim();
}
