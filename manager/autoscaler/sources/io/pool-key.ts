import { createHmac, randomBytes } from 'node:crypto';
import type { Dial } from '../../../../shared/net/address.ts';

/** A per-process salt, so that keys reveal nothing outside this process. */
const salt = randomBytes(16);

/** Hashes connection parameters into a pool key, so that the pool does not have to keep credentials. */
export function poolKey(
  { host, port, serverName }: Dial,
  ...parts: readonly (string | number | boolean)[]
): string {
  return createHmac('sha256', salt)
    .update(JSON.stringify([host, port, serverName, ...parts]))
    .digest('base64');
}
