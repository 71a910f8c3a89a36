// Installs the wrappers of crun and containerd's shim from `native/wrappers`. docs/architecture.md describes their shortcuts.
import { mkdirSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { runCheckedSync } from '../../../../../shared/io/run-program.ts';
import { findProgram } from '../../../../host/process/io/processes.ts';
import { link } from '../../streams/io/log-helper.ts';

export const SHIM = 'containerd-shim-runc-v2';

/**
 * The shortcuts rely on internals of these programs. Add a version only if the tests run with it, and list it in
 * docs/architecture.md.
 */
const PROGRAMS = {
  crun: { versionFlag: '--version', tested: ['1.8', '1.21', '1.27'] },
  [SHIM]: { versionFlag: '-v', tested: ['1.6', '1.7', '2.1'] },
};
type ProgramName = keyof typeof PROGRAMS;

export type InstalledProgram = Readonly<{
  /** The inode and mtime of the binary, in the format that `native/wrappers/common.c` compares. */
  identity: string;
  major: number;
  minor: number;
}>;

/** Returns the program that `searchPath` selects, or undefined if it is missing or does not report a version. */
export function installedProgram(
  name: ProgramName,
  searchPath: string,
): InstalledProgram | undefined {
  const path = findProgram(name, searchPath);
  if (path === undefined) return undefined;
  try {
    // Read the identity first, so that it does not match a binary that is replaced while the version is read.
    const { ino, mtimeNs } = statSync(path, { bigint: true });
    const text = runCheckedSync(path, [PROGRAMS[name].versionFlag], { env: { PATH: searchPath } });
    const [, major, minor] = /version:? +v?(\d+)\.(\d+)/i.exec(text) ?? [];
    if (major === undefined) return undefined;
    return { identity: `${ino}-${mtimeNs}`, major: Number(major), minor: Number(minor) };
  } catch {
    return undefined;
  }
}

/**
 * Links `directory/name` to the multi-call `binary` and returns the link's path. The wrapper takes its shortcuts only
 * with `program`, and only if that has a tested version.
 */
export function installWrapper(
  name: ProgramName,
  program: InstalledProgram | undefined,
  directory: string,
  binary: string,
): string {
  mkdirSync(directory, { recursive: true, mode: 0o711 });
  const wrapper = join(directory, name);
  link(binary, wrapper);
  const record = `${wrapper}.tested`;
  if (
    program === undefined ||
    !PROGRAMS[name].tested.includes(`${program.major}.${program.minor}`)
  ) {
    rmSync(record, { force: true });
    return wrapper;
  }
  try {
    link(program.identity, record);
  } catch (error) {
    // shoald must start on a full disk, and the wrapper works without the record.
    if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error;
  }
  return wrapper;
}
