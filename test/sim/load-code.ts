import { readFileSync } from 'node:fs';
import type { Edit } from './mutant-list.ts';
import { loadEdited } from './mutants.ts';

const ROOT = new URL('../../', import.meta.url).href;
/** Matches the static imports of values from relative paths. */
const IMPORT = /^(?:import|export) (?!type )[^;]*?from '(\.[^']+)';/gm;

/** Returns a function that loads `entry` with edits. Only the edited files and the files that depend on them are loaded again. */
export function loaderOf<Code>(entry: string) {
  let importers: Map<string, string[]> | undefined;
  return async (name: string, ...edits: readonly Edit[]): Promise<Code> => {
    importers ??= importersOf(`${ROOT}${entry}`);
    const affected = new Set(edits.map(({ file }) => `${ROOT}${file}`));
    for (const url of affected)
      for (const importer of importers.get(url) ?? []) affected.add(importer);
    return (await loadEdited(name, edits, entry, ROOT, (url) => affected.has(url))) as Code;
  };
}

function importersOf(entry: string): Map<string, string[]> {
  const found = new Map<string, string[]>([[entry, []]]);
  for (const url of found.keys()) {
    if (url.includes('/shared/gen/')) continue;
    for (const [, path = ''] of readFileSync(new URL(url), 'utf8').matchAll(IMPORT)) {
      const { href } = new URL(path, url);
      found.set(href, [...(found.get(href) ?? []), url]);
    }
  }
  return found;
}
