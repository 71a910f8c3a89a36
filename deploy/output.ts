import { mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';

/** Writes a file of the build. It replaces the file atomically, because a running process might be loading it. */
export function writeOutput(target: string, contents: string | Uint8Array): void {
  mkdirSync(dirname(target), { recursive: true });
  writeFileSync(`${target}.new`, contents);
  renameSync(`${target}.new`, target);
}
