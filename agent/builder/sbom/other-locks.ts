import { asArray, asObject, asString } from '../../../shared/json/fields.ts';
import { parsePackageFile } from './package-file.ts';
import type { Package } from './types.ts';

/** Returns a parser for the `[[package]]` tables of Cargo.lock or poetry.lock. */
export function tomlLock(type: 'cargo' | 'pypi'): (text: string) => Package[] {
  return (text) =>
    text
      .split(/^\[\[package\]\][ \t]*$/m)
      .slice(1)
      .flatMap((table) => {
        // Stop at the next TOML table, which can have its own `version`.
        const own = table.split(/^\[/m, 1)[0] ?? '';
        const value = (key: string) =>
          new RegExp(`^${key}[ \\t]*=[ \\t]*"([^"\\n]+)"`, 'm').exec(own)?.[1];
        const [name, version] = [value('name'), value('version')];
        // In Cargo.lock, a package without a source is part of the project itself.
        if (name === undefined || version === undefined) return [];
        if (type === 'cargo' && value('source') === undefined) return [];
        return [{ type, name, version }];
      });
}

/** Returns the gems in `Gemfile.lock`. Skips the more deeply indented lines, which list each gem's dependencies. */
export function gemfileLock(text: string): Package[] {
  const gems = text.split(/^(?=\S)/m).filter((part) => part.startsWith('GEM'));
  return gems.flatMap((part) =>
    [...part.matchAll(/^ {4}(\S+) \((\d[^\s)-]*)(?:-([^\s)]+))?\)\s*$/gm)].map(
      ([, name = '', version = '', arch]) => ({
        type: 'gem' as const,
        name,
        version,
        ...(arch !== undefined && { arch }),
      }),
    ),
  );
}

/** Parses `composer.lock` or Composer's list of installed packages. */
export function composerLock(text: string): Package[] {
  const lock = parsePackageFile(text);
  const all = Array.isArray(lock)
    ? lock
    : [...asArray(lock.packages), ...asArray(lock['packages-dev'])];
  return all.flatMap((value) => {
    const entry = asObject(value);
    const [name, version] = [asString(entry.name), asString(entry.version)];
    const licenses = asArray(entry.license).filter((each) => typeof each === 'string');
    if (name === '' || version === '') return [];
    // In Composer, multiple licenses are alternatives.
    const license = licenses.length > 0 && { license: licenses.join(' OR ') };
    return [{ type: 'composer', name, version, ...license }];
  });
}
