import { scrypt } from 'node:crypto';
import { promisify } from 'node:util';

/**
 * These scrypt parameters cost about 80 ms per hash. This keeps users who can list secrets from brute-forcing a short
 * password from its version.
 */
const COST = { N: 2 ** 15, r: 8, p: 1, maxmem: 64 * 2 ** 20 };
const BYTES = 5;

/** Returns a short hash that identifies the content of a secret or config in its name and labels. */
export async function contentVersion(
  name: string,
  template: string,
  data: Uint8Array,
): Promise<string> {
  const derive = promisify<Uint8Array, string, number, typeof COST, Buffer>(scrypt);
  return (await derive(data, `shoal ${name} ${template}`, BYTES, COST)).toString('hex');
}
