/** Package types as named in package URLs. */
type PackageType = 'deb' | 'apk' | 'rpm' | 'npm' | 'pypi' | 'golang' | 'gem' | 'cargo' | 'composer';

/** A package from a package database or lock file. */
export type Package = Readonly<{
  type: PackageType;
  name: string;
  version: string;
  arch?: string;
  /** The license string as recorded in the database. */
  license?: string;
  /** The source package, which the distribution's security advisories refer to. */
  source?: Readonly<{ name: string; version: string }>;
  /** For a modular rpm, `NAME:STREAM:VERSION:CONTEXT`. */
  module?: string;
}>;

/** A file of an image. */
export type FoundFile = Readonly<{
  /** `go-note` is the build information section of a Go binary. */
  kind: 'file' | 'go-note';
  /** Path without a leading slash. */
  path: string;
  sizeBytes: number;
  /** Undefined if the file is too large. */
  content: Uint8Array | undefined;
}>;

/** The image's distribution, from its os-release file. */
export type Distribution = Readonly<{ id: string; version: string }>;

export type Inventory = Readonly<{
  distribution: Distribution | undefined;
  packages: readonly (Package & Readonly<{ paths: readonly string[] }>)[];
  /** One message for each file that could not be read, with the reason. */
  gaps: readonly string[];
}>;
