/** The file name of a `Release` in the `dist` directory of a released client. */
export const RELEASE_FILE = 'release.json';

export type ReleasedPackage = Readonly<{ name: string; sha256: string; sizeBytes: number }>;

/** The Debian packages that were built together with this client. */
export type Release = Readonly<{
  version: string;
  /** The URL of the release's files, with a final slash. It is empty if the release was built without an address. */
  url: string;
  /** The packages by architecture. */
  packages: Readonly<Record<string, ReleasedPackage>>;
}>;
