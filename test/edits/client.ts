import { cpSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { bundlePrograms } from '../../deploy/bundle/bundle.ts';
import type { Edit } from '../sim/mutant-list.ts';

const ROOT = resolve(import.meta.dirname, '../..');

/** Returns the changed files by path. Throws unless each edit matches exactly once, because it would prove nothing. */
export function editedSources(edits: readonly Edit[]): Map<string, string> {
  const sources = new Map<string, string>();
  for (const { file, find, replace } of edits) {
    const parts = (sources.get(file) ?? readFileSync(join(ROOT, file), 'utf8')).split(find);
    if (parts.length !== 2) throw new Error(`"${find}" is ${parts.length - 1} times in ${file}`);
    sources.set(file, parts.join(replace));
  }
  return sources;
}

/** Bundles the client from a copy of the sources with `edits`, and returns its entry file. */
export async function buildClient(directory: string, edits: readonly Edit[]): Promise<string> {
  for (const name of ['cli', 'shared'])
    cpSync(join(ROOT, name), join(directory, name), { recursive: true });
  symlinkSync(join(ROOT, 'node_modules'), join(directory, 'node_modules'));
  for (const [file, text] of editedSources(edits)) writeFileSync(join(directory, file), text);
  await bundlePrograms(directory, 'cli/main.ts', join(directory, 'dist'));
  return join(directory, 'dist/cli/main.js');
}
