import type { Distribution, Package } from './types.ts';

/** Default namespaces for images that do not identify their distribution. */
const VENDORS: Readonly<Record<string, string>> = { deb: 'debian', apk: 'alpine' };

/**
 * Returns the package URL as defined by purl-spec, such as `pkg:deb/debian/openssl@3.0.2?arch=amd64&distro=debian-12`.
 */
export function purl(one: Package, distribution: Distribution | undefined): string {
  const isSystems = one.type === 'deb' || one.type === 'apk' || one.type === 'rpm';
  const { version, epoch } = versionOf(one);
  const qualifiers = {
    arch: isSystems ? one.arch : undefined,
    distro:
      isSystems && distribution !== undefined
        ? [distribution.id, distribution.version].filter((part) => part !== '').join('-')
        : undefined,
    epoch,
    platform: one.type === 'gem' ? one.arch : undefined,
    rpmmod: one.module,
    upstream: upstreamOf(one),
  };
  const listed = Object.entries(qualifiers).flatMap(([key, value]) =>
    value === undefined ? [] : [`${key}=${percentEncode(value)}`],
  );
  const path = [
    ...(isSystems ? [distribution?.id ?? VENDORS[one.type] ?? ''] : []),
    ...pathOf(one).split('/'),
  ];
  const tail = listed.length > 0 ? `?${listed.join('&')}` : '';
  return `pkg:${one.type}/${path.filter(Boolean).map(percentEncode).join('/')}@${percentEncode(version)}${tail}`;
}

function pathOf({ type, name }: Package): string {
  if (type === 'pypi') return name.toLowerCase().replaceAll('_', '-');
  return type === 'npm' || type === 'cargo' || type === 'gem' ? name : name.toLowerCase();
}

/** Returns the source package, or undefined if it has the same name and version as the package. */
function upstreamOf({ name, version, source }: Package): string | undefined {
  if (source === undefined || (source.name === name && source.version === version))
    return undefined;
  return source.version === version ? source.name : `${source.name}@${source.version}`;
}

/** Splits the epoch from an rpm version, because a purl has a separate qualifier for it. */
function versionOf({ type, version }: Package): { version: string; epoch: string | undefined } {
  const [, epoch, rest = version] = (type === 'rpm' && /^(\d+):(.*)$/.exec(version)) || [];
  return { version: rest, epoch };
}

/** Percent-encodes a purl component. Unlike `encodeURIComponent`, it keeps colons and encodes `!'()*`. */
function percentEncode(text: string): string {
  return encodeURIComponent(text.toWellFormed())
    .replaceAll('%3A', ':')
    .replaceAll(/[!'()*]/g, (mark) => `%${mark.charCodeAt(0).toString(16).toUpperCase()}`);
}
