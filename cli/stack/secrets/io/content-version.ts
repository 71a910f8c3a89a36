import { scrypt } from 'node:crypto';
import { promisify } from 'node:util';
import {
  CONTENT_VERSION_BYTES,
  contentSalt,
  SCRYPT_COST,
} from '../../../../shared/shipped/format.ts';

/** Returns a short hash that identifies the content of a secret or config in its name and labels. */
export async function contentVersion(
  name: string,
  template: string,
  data: Uint8Array,
): Promise<string> {
  const derive = promisify<Uint8Array, string, number, typeof SCRYPT_COST, Buffer>(scrypt);
  return (
    await derive(data, contentSalt(name, template), CONTENT_VERSION_BYTES, SCRYPT_COST)
  ).toString('hex');
}
