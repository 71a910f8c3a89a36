import { asObject, asString, type JsonFields } from '../../../shared/json/fields.ts';
import { parsePackageFile } from './package-file.ts';
import type { Package } from './types.ts';

/** Parses any version of `package-lock.json`, including npm's `node_modules/.package-lock.json`. */
export function npmLock(text: string): Package[] {
  const lock = parsePackageFile(text);
  if (lock.packages !== undefined) {
    return Object.entries(asObject(lock.packages)).flatMap(([path, value]) => {
      const entry = asObject(value);
      const marker = path.lastIndexOf('node_modules/');
      // Skip links and entries outside node_modules, which are the project's own directories.
      if (marker < 0 || entry.link === true) return [];
      return npmPackage(asString(entry.name) || path.slice(marker + 13), entry);
    });
  }
  const found: Package[] = [];
  const left = [lock.dependencies];
  while (left.length > 0) {
    for (const [name, value] of Object.entries(asObject(left.pop()))) {
      const entry = asObject(value);
      found.push(...npmPackage(name, entry));
      left.push(entry.dependencies);
    }
  }
  return found;
}

/** Parses the `package.json` of an installed package. */
export function installedNpmPackage(text: string): Package[] {
  const entry = parsePackageFile(text);
  return npmPackage(asString(entry.name), entry);
}

function npmPackage(name: string, entry: JsonFields): Package[] {
  const version = asString(entry.version);
  if (name === '' || version === '') return [];
  // `npm:other@1.2.3` is an alias for another package. `file:` and `git+` versions are not registry packages.
  const [, alias, aliasVersion] = /^npm:(.+)@([^@]+)$/.exec(version) ?? [];
  const real = aliasVersion ?? version;
  if (!/^v?\d/.test(real)) return [];
  const license = asString(entry.license) || asString(asObject(entry.license).type);
  return [{ type: 'npm', name: alias ?? name, version: real, ...(license !== '' && { license }) }];
}

/** Parses `yarn.lock` in the v1 format or the later YAML format. */
export function yarnLock(text: string): Package[] {
  return text.split(/\n(?=\S)/).flatMap((entry) => {
    const [, requested] = /^"?((?:@[^@/\s]+\/)?[^@\s"]+@[^\n]*):\s*(?:\n|$)/.exec(entry) ?? [];
    const version = /^ {2}version:? "?([^"\s]+)"?\s*$/m.exec(entry)?.[1];
    if (requested === undefined || version === undefined) return [];
    if (/@(workspace|file|link|portal):/.test(requested)) return [];
    const [, name] = /^((?:@[^@/]+\/)?[^@]+)@/.exec(requested) ?? [];
    const [, alias] = /^(?:@[^@/]+\/)?[^@]+@npm:((?:@[^@/]+\/)?[^@/,"\s]+)@/.exec(requested) ?? [];
    const real = alias ?? name;
    return real === undefined ? [] : [{ type: 'npm', name: real, version }];
  });
}
