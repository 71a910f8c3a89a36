import { repositoryOf } from '../../../../shared/docker/reference.ts';
import type { ContainerSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import { asString, jsonFields } from '../../../../shared/json/fields.ts';

/**
 * Returns the stored registry credentials that an update to `image` inherits, or an empty string. `isConfined` means
 * that the credentials may belong to another user than the caller, so they are inherited only within the same
 * repository.
 */
export function inheritedLogin(
  stored: ContainerSpec | undefined,
  image: string,
  isConfined: boolean,
): string {
  if (!stored?.registryAuth) return '';
  const [before, after] = [repositoryOf(stored.image), repositoryOf(image)];
  if (before === after) return stored.registryAuth;
  if (isConfined) return '';
  // Credentials that name their registry are safe to keep, because nodes send them only to that registry. Nodes send
  // other credentials to any registry.
  const isSafe = before.split('/')[0] === after.split('/')[0] || namesRegistry(stored.registryAuth);
  return isSafe ? stored.registryAuth : '';
}

function namesRegistry(login: string): boolean {
  const fields = jsonFields(Buffer.from(login, 'base64url').toString());
  const address = Object.entries(fields).findLast(([key]) => key.toLowerCase() === 'serveraddress');
  return asString(address?.[1]) !== '';
}
