import { ShoalError } from '../../../../shared/errors.ts';

export type HaproxyVersion = Readonly<{ text: string; major: number; minor: number }>;

type Branch = `${number}.${number}`;

/** Older versions lack directives that the rules need. `deploy/debian/control` has the same limit. */
const OLDEST: Branch = '2.6';

/** Parses the output of `haproxy -v`. */
export function parseVersion(output: string): HaproxyVersion | undefined {
  const [, text, major, minor] =
    /^HA-?Proxy version ((\d+)\.(\d+)[\w.+~-]{0,60})/m.exec(output) ?? [];
  return text === undefined ? undefined : { text, major: Number(major), minor: Number(minor) };
}

export function isAtLeast({ major, minor }: HaproxyVersion, branch: Branch): boolean {
  const [otherMajor = 0, otherMinor = 0] = branch.split('.').map(Number);
  return major === otherMajor ? minor >= otherMinor : major > otherMajor;
}

/** Throws if the version is too old. A newer version than the tested ones is used if it accepts the configuration. */
export function requireSupported(version: HaproxyVersion): void {
  if (isAtLeast(version, OLDEST)) return;
  throw new ShoalError(
    'failed-precondition',
    `HAProxy ${version.text} is too old: install HAProxy ${OLDEST} or later, which Debian 12 and Ubuntu 24.04 include`,
  );
}
