import { FALLBACK_LOGIN_FIELD, loginKey, registryOf } from '../../../../shared/docker/login.ts';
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
  const isSafe =
    before.split('/')[0] === after.split('/')[0] || addressOf(stored.registryAuth) !== '';
  return isSafe ? stored.registryAuth : '';
}

/** Reports whether a login must not replace the one that a service has stored. */
export function isFallbackLogin(login: string): boolean {
  return fieldsOf(login)[FALLBACK_LOGIN_FIELD] === true;
}

/** Reports whether a login that `inheritedLogin` has returned is for the registry of `image`. */
export function isLoginFor(login: string, image: string): boolean {
  const address = addressOf(login);
  return login !== '' && (address === '' || loginKey(address) === registryOf(image));
}

function fieldsOf(login: string) {
  return jsonFields(Buffer.from(login, 'base64url').toString());
}

function addressOf(login: string): string {
  const entries = Object.entries(fieldsOf(login));
  return asString(entries.findLast(([key]) => key.toLowerCase() === 'serveraddress')?.[1]);
}
