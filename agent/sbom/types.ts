/** As purls name them. */
type PackageType = 'deb' | 'apk' | 'rpm' | 'npm' | 'pypi' | 'golang' | 'gem' | 'cargo' | 'composer';

/** One installed or locked package, as its database names it. */
export type Package = Readonly<{
  type: PackageType;
  name: string;
  version: string;
  arch?: string;
  /** In the database's own words. */
  license?: string;
  /** What a distribution built it from: its advisories name that. */
  source?: Readonly<{ name: string; version: string }>;
  /** Of an rpm from a module: `NAME:STREAM:VERSION:CONTEXT`. */
  module?: string;
}>;

/** A file of an image. */
export type FoundFile = Readonly<{
  /** `go-note`: what Go's linker notes in a program. */
  kind: 'file' | 'go-note';
  /** Without a slash at its start. */
  path: string;
  sizeBytes: number;
  /** Undefined when it is too large. */
  content: Uint8Array | undefined;
}>;

/** The image's distribution, by its os-release. */
export type Distribution = Readonly<{ id: string; version: string }>;

export type Inventory = Readonly<{
  distribution: Distribution | undefined;
  packages: readonly (Package & Readonly<{ paths: readonly string[] }>)[];
  /** What was not read, and why: one sentence each. */
  gaps: readonly string[];
}>;
