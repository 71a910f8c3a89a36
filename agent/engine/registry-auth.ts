import { isObject } from '../../shared/codec.ts';
import { loginDomain } from '../image/reference.ts';
import type { RegistryAuth } from '../image/types.ts';

/**
 * Credentials out of `X-Registry-Auth`: base64url of JSON. Clients send it always, mostly empty, and
 * some send nonsense: what cannot be read counts as none, as in Docker.
 */
export function registryAuth(header: string | undefined): RegistryAuth | undefined {
  return credentialsOf(parsed(header));
}

/** Those of `X-Registry-Config`, which a build brings, by registry: `docker.io`, `registry.example:5000`. */
export function registryAuths(header: string | undefined): ReadonlyMap<string, RegistryAuth> {
  const config = parsed(header);
  const auths = new Map<string, RegistryAuth>();
  for (const [address, value] of isObject(config) ? Object.entries(config) : []) {
    const auth = credentialsOf(value);
    if (auth !== undefined) auths.set(loginDomain(address), { ...auth, serverAddress: address });
  }
  return auths;
}

function parsed(header: string | undefined): unknown {
  if (header === undefined || header === '') return undefined;
  try {
    return JSON.parse(Buffer.from(header, 'base64url').toString('utf8'));
  } catch {
    return undefined;
  }
}

function credentialsOf(value: unknown): RegistryAuth | undefined {
  if (!isObject(value)) return undefined;
  // Docker matches keys in any case, and SDKs send `IdentityToken` or `serverAddress`.
  const fields = new Map(Object.entries(value).map(([key, each]) => [key.toLowerCase(), each]));
  const field = (name: string) => {
    const found = fields.get(name);
    return typeof found === 'string' ? found : '';
  };
  const [registryToken, serverAddress] = [field('registrytoken'), field('serveraddress')];
  const [user = '', ...rest] = Buffer.from(field('auth'), 'base64').toString('utf8').split(':');
  const auth = {
    username: field('username') || user,
    password: field('password') || rest.join(':'),
    identityToken: field('identitytoken'),
    ...(registryToken !== '' && { registryToken }),
    ...(serverAddress !== '' && { serverAddress }),
  };
  return auth.username || auth.identityToken || registryToken ? auth : undefined;
}
