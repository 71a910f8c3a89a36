import type { Distribution, Package } from './types.ts';

/** Parses dpkg's `status` file, or one file in the `status.d` directory of a distroless image. */
export function dpkgPackages(text: string): Package[] {
  return stanzas(text).flatMap((fields) => {
    const name = fields.get('Package');
    const version = fields.get('Version');
    const status = fields.get('Status');
    // A package that was removed but not purged still has an entry, so check the status.
    if (name === undefined || version === undefined) return [];
    if (status !== undefined && !status.endsWith(' installed')) return [];
    const [, source = name, sourceVersion = version] =
      /^(\S+)(?: \((.+)\))?$/.exec(fields.get('Source') ?? '') ?? [];
    const arch = fields.get('Architecture');
    return [
      {
        type: 'deb',
        name,
        version,
        ...(arch !== undefined && { arch }),
        source: { name: source, version: sourceVersion },
      },
    ];
  });
}

function stanzas(text: string): Map<string, string>[] {
  return text.split(/\n[ \t]*\n/).map((stanza) => {
    const fields = new Map<string, string>();
    for (const line of stanza.split('\n')) {
      const colon = line.indexOf(':');
      // A line that starts with whitespace continues the previous field.
      if (colon > 0 && !/^\s/.test(line))
        fields.set(line.slice(0, colon), line.slice(colon + 1).trim());
    }
    return fields;
  });
}

/** Parses apk's `installed` file, where each line has a one-letter key and a value. */
export function apkPackages(text: string): Package[] {
  return text.split('\n\n').flatMap((stanza) => {
    // The lines from the first `F:` onward describe files and reuse some of the keys.
    const head = stanza.split(/\n(?=F:)/, 1)[0] ?? '';
    const field = (letter: string) => new RegExp(`^${letter}:(.+)$`, 'm').exec(head)?.[1]?.trim();
    const [name, version, arch, license] = [field('P'), field('V'), field('A'), field('L')];
    if (name === undefined || version === undefined) return [];
    return [
      {
        type: 'apk',
        name,
        version,
        ...(arch !== undefined && { arch }),
        ...(license !== undefined && { license }),
        source: { name: field('o') ?? name, version },
      },
    ];
  });
}

export function distributionOf(text: string): Distribution | undefined {
  const value = (name: string) =>
    new RegExp(`^${name}=(["']?)(.*)\\1\\s*$`, 'm').exec(text)?.[2] ?? '';
  const id = value('ID').toLowerCase();
  return id === '' ? undefined : { id, version: value('VERSION_ID') };
}
