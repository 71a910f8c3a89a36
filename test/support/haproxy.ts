import { existsSync } from 'node:fs';
import { join } from 'node:path';

/** The HAProxy branches of Debian 12, 13 and testing. The first one is installed, and `haproxy-versions.sh` unpacks the others. */
export const HAPROXY_VERSIONS = ['2.6', '3.0', '3.2'] as const;

export type TestedHaproxy = (typeof HAPROXY_VERSIONS)[number];

/** Returns the path of an HAProxy version's binary. */
export function haproxyBinary(version: TestedHaproxy): string {
  if (version === '2.6') return '/usr/sbin/haproxy';
  const cache = process.env.SHOAL_TEST_CACHE ?? '/var/cache/shoal';
  const binary = join(cache, 'haproxy', version, 'bin/haproxy');
  if (!existsSync(binary)) throw new Error(`${binary} is missing: run deploy/setup.sh --test`);
  return binary;
}

/** The binary for tests that do not choose a version. */
export const DEFAULT_HAPROXY = process.env.SHOAL_TEST_HAPROXY ?? haproxyBinary('2.6');
