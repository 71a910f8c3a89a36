import { fieldsIn, parsedFields, textIn } from './json-fields.ts';
import type { Package } from './types.ts';

/** Parses any version of `package-lock.json`, including npm's `node_modules/.package-lock.json`. */
export function npmLock(text: string): Package[] {
  const lock = parsedFields(text);
  if (lock.packages !== undefined) {
    return Object.entries(fieldsIn(lock.packages)).flatMap(([path, value]) => {
      const entry = fieldsIn(value);
      const marker = path.lastIndexOf('node_modules/');
      // Skip links and entries outside node_modules, which are the project's own directories.
      if (marker < 0 || entry.link === true) return [];
      return npmPackage(textIn(entry.name) ?? path.slice(marker + 13), entry);
    });
  }
  const found: Package[] = [];
  const left = [lock.dependencies];
  while (left.length > 0) {
    for (const [name, value] of Object.entries(fieldsIn(left.pop()))) {
      const entry = fieldsIn(value);
      found.push(...npmPackage(name, entry));
      left.push(entry.dependencies);
    }
  }
  return found;
}

/** Parses the `package.json` of an installed package. */
export function installedNpmPackage(text: string): Package[] {
  const entry = parsedFields(text);
  return npmPackage(textIn(entry.name), entry);
}

function npmPackage(name: string | undefined, entry: Readonly<Record<string, unknown>>): Package[] {
  const version = textIn(entry.version);
  if (name === undefined || version === undefined) return [];
  // `npm:other@1.2.3` is an alias for another package. `file:` and `git+` versions are not registry packages.
  const [, alias, aliasVersion] = /^npm:(.+)@([^@]+)$/.exec(version) ?? [];
  const real = aliasVersion ?? version;
  if (!/^v?\d/.test(real)) return [];
  const license = textIn(entry.license) ?? textIn(fieldsIn(entry.license).type);
  return [
    { type: 'npm', name: alias ?? name, version: real, ...(license !== undefined && { license }) },
  ];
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
