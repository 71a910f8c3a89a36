import { asObject, asString } from '../../../shared/json/fields.ts';
import { parsePackageFile } from './package-file.ts';
import type { Package } from './types.ts';

function pypi(name: string, version: string, license?: string): Package {
  return { type: 'pypi', name, version, ...(license !== undefined && { license }) };
}

/** Parses the `METADATA` file of an installed package, or the older `PKG-INFO`. */
export function pythonMetadata(text: string): Package[] {
  // The headers end at the first empty line, where the description begins.
  const head = text.split(/\n\n/, 1)[0] ?? '';
  const field = (name: string) => new RegExp(`^${name}: *(.+)$`, 'mi').exec(head)?.[1]?.trim();
  const [name, version] = [field('Name'), field('Version')];
  const license = field('License-Expression') ?? field('License');
  if (name === undefined || version === undefined) return [];
  return [pypi(name, version, license === 'UNKNOWN' ? undefined : license)];
}

export function pipfileLock(text: string): Package[] {
  const lock = parsePackageFile(text);
  return [lock.default, lock.develop].flatMap((group) =>
    Object.entries(asObject(group)).flatMap(([name, value]) => {
      const version = /^===?(.+)$/.exec(asString(asObject(value).version))?.[1];
      return version === undefined ? [] : [pypi(name, version)];
    }),
  );
}

/** Returns the requirements that are pinned to an exact version. A range does not identify the installed version. */
export function requirements(text: string): Package[] {
  return text.split('\n').flatMap((line) => {
    // Remove whitespace first so that the regular expression cannot backtrack excessively.
    const [, name, version] =
      /^([A-Za-z0-9][A-Za-z0-9._-]*)(?:\[[^\]]*\])?===?([^;,#\\*]+?)(?:$|[;#\\]|--)/.exec(
        line.replaceAll(/\s/g, ''),
      ) ?? [];
    return name === undefined || version === undefined ? [] : [pypi(name, version)];
  });
}
