import { asObject, asString, isObject, parseJson } from '../../../../shared/json/fields.ts';
import { loginDomain } from '../../../image/registry-names.ts';
import type { RegistryAuth } from '../../../image/types.ts';

/**
 * Parses the credentials in `X-Registry-Auth`, which is base64url-encoded JSON. Clients always send the header, usually
 * empty and sometimes malformed. As in Docker, a malformed header means no credentials.
 */
export function registryAuth(header: string | undefined): RegistryAuth | undefined {
  return credentialsOf(parseHeader(header));
}

/**
 * Parses the `X-Registry-Config` header of a build. Returns credentials by registry, such as `docker.io` or
 * `registry.example:5000`.
 */
export function registryAuths(header: string | undefined): ReadonlyMap<string, RegistryAuth> {
  const auths = new Map<string, RegistryAuth>();
  for (const [address, value] of Object.entries(asObject(parseHeader(header)))) {
    const auth = credentialsOf(value);
    if (auth !== undefined) auths.set(loginDomain(address), { ...auth, serverAddress: address });
  }
  return auths;
}

function parseHeader(header: string | undefined): unknown {
  return header ? parseJson(Buffer.from(header, 'base64url').toString('utf8')) : undefined;
}

function credentialsOf(value: unknown): RegistryAuth | undefined {
  if (!isObject(value)) return undefined;
  // Docker matches keys case-insensitively, and SDKs send `IdentityToken` or `serverAddress`.
  const fields = new Map(Object.entries(value).map(([key, each]) => [key.toLowerCase(), each]));
  const field = (name: string) => asString(fields.get(name));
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
