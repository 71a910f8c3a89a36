import { dockerfileError } from './source.ts';

/** A parsed platform such as `linux/arm64/v8`. The variant can be ''. */
export type Platform = Readonly<{ os: string; architecture: string; variant: string }>;

const ALIASES: Readonly<Record<string, string>> = {
  x86_64: 'amd64',
  'x86-64': 'amd64',
  i386: '386',
  i486: '386',
  i586: '386',
  i686: '386',
  aarch64: 'arm64',
  armhf: 'arm/v7',
  armel: 'arm/v6',
};
const SYSTEMS = new Set(['linux', 'windows', 'darwin', 'freebsd']);

/**
 * Parses `linux/amd64`, `arm64` or `linux` into the normalized form that images use. Omitted parts default to the
 * host's.
 */
export function parsePlatform(text: string, host: string): Platform {
  const words = text.toLowerCase().split('/');
  if (words.length > 3 || !words.every((word) => /^[a-z0-9_.-]+$/.test(word))) {
    throw dockerfileError(
      `"${text}" is an invalid platform: expected os/arch, for example linux/amd64`,
    );
  }
  const [first = ''] = words;
  const hostParts = host.split('/');
  if (words.length === 1 && SYSTEMS.has(first)) return partsOf([first, ...hostParts.slice(1)]);
  return partsOf(words.length === 1 ? [hostParts[0] ?? 'linux', first] : words);
}

export function platformName({ os, architecture, variant }: Platform): string {
  return [os, architecture, variant].filter((part) => part !== '').join('/');
}

function partsOf([os = 'linux', architecture = '', variant]: readonly string[]): Platform {
  const [known = '', knownVariant = ''] = (ALIASES[architecture] ?? architecture).split('/');
  const chosen = variant ?? knownVariant;
  // Omit the variant if it is the architecture's default.
  const isImplied =
    (known === 'arm64' && chosen === 'v8') || (known === 'amd64' && chosen === 'v1');
  const plain = known === 'arm' && chosen === '' ? 'v7' : chosen;
  return { os, architecture: known, variant: isImplied ? '' : plain };
}

/** Returns the predefined platform arguments. A stage must declare one to use it, for example with `ARG TARGETARCH`. */
export function platformArgs(build: Platform, target: Platform): [string, string][] {
  const each = (prefix: string, platform: Platform): [string, string][] => [
    [`${prefix}PLATFORM`, platformName(platform)],
    [`${prefix}OS`, platform.os],
    [`${prefix}ARCH`, platform.architecture],
    [`${prefix}VARIANT`, platform.variant],
  ];
  return [...each('BUILD', build), ...each('TARGET', target)];
}
