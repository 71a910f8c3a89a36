import { isObject } from '../../shared/codec.ts';
import { repositoryOf } from '../../shared/docker/reference.ts';
import type { ContainerSpec } from '../../shared/gen/shoal/v1/objects.ts';

/**
 * Returns the stored registry login that an update to `image` inherits, or an empty string. With `isConfined`, the caller may
 * not be the owner of the login, so it stays valid only for the repository that it was stored for.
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
  // Nodes send a login that names its registry only to that registry, and any other login to every registry.
  const isSafe = before.split('/')[0] === after.split('/')[0] || namesRegistry(stored.registryAuth);
  return isSafe ? stored.registryAuth : '';
}

function namesRegistry(login: string): boolean {
  try {
    const fields: unknown = JSON.parse(Buffer.from(login, 'base64url').toString());
    if (!isObject(fields)) return false;
    const address = Object.entries(fields).findLast(
      ([key]) => key.toLowerCase() === 'serveraddress',
    );
    return typeof address?.[1] === 'string' && address[1] !== '';
  } catch (error) {
    if (error instanceof SyntaxError) return false;
    throw error;
  }
}
