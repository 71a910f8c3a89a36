// Finds the processes that still use a shared library that a package update has replaced.

import { statSync } from 'node:fs';
import { basename } from 'node:path';
import { commandLine, processIds, readTextOrEmpty } from './processes.ts';
import { readPid } from './supervisor.ts';

export type OutdatedProcess = Readonly<{
  kind: 'shoald' | 'manager' | 'shim' | 'wireguard-go';
  /** The paths of the replaced libraries. */
  libraries: readonly string[];
}>;

export type ProcessPaths = Readonly<{ managerPidFile: string; containerdSocket: string }>;

/** An executable mapping in /proc/PID/maps of a library whose file has been deleted or replaced. */
const DELETED_LIBRARY = /^\S+ ..x. \S+ \S+ \S+ +(\/(?!memfd:).*\.so(?:\.[^/\n]*)?) \(deleted\)$/gm;
/** The beginning of the names of Shoal's WireGuard devices. */
const DEVICE_PREFIX = 'wg-shoal';

/** Returns the libraries that a process has loaded and that are no longer installed in that version. */
export function replacedLibraries(pid: number): string[] {
  const mappings = readTextOrEmpty(`/proc/${pid}/maps`).matchAll(DELETED_LIBRARY);
  return [...new Set(Array.from(mappings, ([, path = '']) => path))];
}

/**
 * Returns the outdated processes that Shoal does not restart automatically. HAProxy and containerd are not among them,
 * because shoald moves both to updated libraries.
 */
export function outdatedProcesses(paths: ProcessPaths): OutdatedProcess[] {
  const manager = readPid(paths.managerPidFile);
  const kindOf = (pid: number): OutdatedProcess['kind'] | undefined => {
    if (pid === process.pid) return 'shoald';
    if (pid === manager) return 'manager';
    const [program = '', ...args] = commandLine(pid) ?? [];
    if (basename(program).startsWith('containerd-shim') && args.includes(paths.containerdSocket))
      return 'shim';
    if (basename(program) === 'wireguard-go' && args.some((arg) => arg.startsWith(DEVICE_PREFIX)))
      return 'wireguard-go';
    return undefined;
  };
  return processIds().flatMap((pid) => {
    const kind = kindOf(pid);
    if (kind === undefined) return [];
    const libraries = replacedLibraries(pid);
    return libraries.length === 0 ? [] : { kind, libraries };
  });
}

/** Returns when the first of the processes' libraries was replaced, or undefined if none has a successor at its path. */
export function replacedAtMs(processes: readonly OutdatedProcess[]): number | undefined {
  const paths = new Set(processes.flatMap(({ libraries }) => libraries));
  const times = [...paths].flatMap(
    (path) => statSync(path, { throwIfNoEntry: false })?.ctimeMs ?? [],
  );
  return times.length === 0 ? undefined : Math.floor(Math.min(...times));
}
