/**
 * Reports whether a Linux release such as `6.1.0-18-amd64` is at least `minimum`, comparing major and minor versions.
 */
export function isAtLeast(version: string, minimum: string): boolean {
  const [major = 0, minor = 0] = version.split('.').map(Number.parseFloat);
  const [wantedMajor = 0, wantedMinor = 0] = minimum.split('.').map(Number.parseFloat);
  return major > wantedMajor || (major === wantedMajor && minor >= wantedMinor);
}
