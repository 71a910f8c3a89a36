import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { TEST_CACHE } from './programs.ts';

/** The HAProxy branches of Debian 12, 13 and testing. `programs.sh` unpacks the first one, and `haproxy-versions.sh` the others. */
export const HAPROXY_VERSIONS = ['2.6', '3.0', '3.2'] as const;

export type TestedHaproxy = (typeof HAPROXY_VERSIONS)[number];

/** Returns the path of an HAProxy version's binary. */
export function haproxyBinary(version: TestedHaproxy): string {
  const path = version === '2.6' ? 'programs/usr/sbin/haproxy' : `haproxy/${version}/bin/haproxy`;
  const binary = join(TEST_CACHE, path);
  if (!existsSync(binary)) throw new Error(`${binary} is missing: run deploy/setup.sh --test`);
  return binary;
}

/** The binary for tests that do not choose a version. */
export const DEFAULT_HAPROXY = process.env.SHOAL_TEST_HAPROXY ?? haproxyBinary('2.6');
