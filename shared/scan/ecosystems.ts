import { compareAlpine } from './order/alpine.ts';
import { compareDebian } from './order/debian.ts';
import { comparePhp } from './order/php.ts';
import { comparePython } from './order/python.ts';
import { compareRpm } from './order/rpm.ts';
import { compareRuby } from './order/ruby.ts';
import { compareSemver } from './order/semver.ts';

type Compare = (a: string, b: string) => number;

/** The supported OSV ecosystems, without release suffixes, and their version comparison functions. */
export const ECOSYSTEMS: Readonly<Record<string, Compare>> = {
  Debian: compareDebian,
  Ubuntu: compareDebian,
  Alpine: compareAlpine,
  Wolfi: compareAlpine,
  Chainguard: compareAlpine,
  'Rocky Linux': compareRpm,
  AlmaLinux: compareRpm,
  npm: compareSemver,
  'crates.io': compareSemver,
  Go: compareSemver,
  PyPI: comparePython,
  RubyGems: compareRuby,
  Packagist: comparePhp,
};

export type Subject = Readonly<{ name: string; version: string }>;

/** An installed package, identified in the terms that OSV records use. */
export type Installed = Readonly<{
  /** The name in the image's package database. */
  name: string;
  version: string;
  ecosystem: string;
  /** The distribution release, such as `12` in `Debian:12`. Empty if it is unknown or does not apply. */
  release: string;
  /** The package under which advisories list this one. In a Linux distribution, this is the source package. */
  subject: Subject;
  /** The module stream of a modular rpm, such as `nodejs:18`. */
  moduleStream?: string;
}>;

const LANGUAGES: Readonly<Record<string, string>> = {
  npm: 'npm',
  cargo: 'crates.io',
  golang: 'Go',
  pypi: 'PyPI',
  gem: 'RubyGems',
  composer: 'Packagist',
};

const major = (version: string) => version.split('.', 1)[0] ?? '';
const DISTRIBUTIONS: Readonly<
  Record<string, Readonly<{ ecosystem: string; release: (version: string) => string }>>
> = {
  debian: { ecosystem: 'Debian', release: major },
  ubuntu: { ecosystem: 'Ubuntu', release: (version) => version },
  alpine: {
    ecosystem: 'Alpine',
    release: (version) => (version === '' ? '' : `v${version.split('.').slice(0, 2).join('.')}`),
  },
  wolfi: { ecosystem: 'Wolfi', release: () => '' },
  chainguard: { ecosystem: 'Chainguard', release: () => '' },
  rocky: { ecosystem: 'Rocky Linux', release: major },
  almalinux: { ecosystem: 'AlmaLinux', release: major },
};

/** Identifies a package by its purl. Returns undefined if its ecosystem is not supported. */
export function installedOf(name: string, version: string, purl: string): Installed | undefined {
  const [, type = '', vendor = ''] = /^pkg:([^/]+)\/(?:([^/@?]+)\/)?/.exec(purl) ?? [];
  const language = LANGUAGES[type];
  if (language !== undefined) {
    const subject = { name: nameIn(language, name), version };
    return { name, version, ecosystem: language, release: '', subject };
  }
  const distribution = DISTRIBUTIONS[decodeURIComponent(vendor)];
  if (distribution === undefined) return undefined;
  const qualifiers = new URLSearchParams(purl.split('?')[1]?.replaceAll('+', '%2B'));
  const release = distribution.release(
    qualifiers.get('distro')?.slice(decodeURIComponent(vendor).length + 1) ?? '',
  );
  const [source, sourceVersion = version] = qualifiers.get('upstream')?.split('@') ?? [];
  const subject =
    source === undefined ? { name, version } : { name: source, version: sourceVersion };
  const moduleStream = qualifiers.get('rpmmod')?.split(':', 2).join(':');
  const { ecosystem } = distribution;
  return { name, version, ecosystem, release, subject, ...(moduleStream && { moduleStream }) };
}

/** Reports whether the packages of an ecosystem are rpms. */
export function isRpm(ecosystem: string): boolean {
  return ECOSYSTEMS[ecosystem] === compareRpm;
}

/**
 * Splits an ecosystem of OSV into its name and release. Ubuntu lists the packages that only Ubuntu Pro fixes under
 * `Ubuntu:Pro:22.04:LTS`, and they are vulnerable in every 22.04 image. Variants such as `Ubuntu:Pro:FIPS:22.04:LTS` have
 * their own builds, so their release matches no image.
 */
export function splitEcosystem(ecosystem: string): [base: string, release: string] {
  const [base = '', ...rest] = ecosystem.split(':');
  if (base !== 'Ubuntu') return [base, rest[0] ?? ''];
  return [base, rest.filter((part) => part !== 'Pro' && part !== 'LTS').join(':')];
}

/** Normalizes a package name, so that names which the registry treats as equal compare equal. */
export function nameIn(ecosystem: string, name: string): string {
  if (ecosystem === 'PyPI') return name.toLowerCase().replaceAll(/[-_.]+/g, '-');
  return ecosystem === 'Packagist' ? name.toLowerCase() : name;
}
