import { isShoalError } from '../../../../shared/errors.ts';
import { struct, text } from '../../../../shared/json/codec.ts';
import { loginDomain } from '../../../image/registry-names.ts';
import { type Call, HttpError, json, type Reply } from '../../http/http.ts';
import type { EngineDeps } from '../deps.ts';
import { withDeadline } from './common.ts';

type Deps = Pick<EngineDeps, 'clock' | 'images'>;

type Credentials = {
  username: string;
  password: string;
  identityToken: string;
  registryToken: string;
  address: string;
};
const credentials = struct<Credentials>({
  username: ['username', text],
  password: ['password', text],
  identityToken: ['identitytoken', text],
  registryToken: ['registrytoken', text],
  address: ['serveraddress', text],
});

const LOGIN_MS = 60_000;

/** Implements `docker login` by checking the credentials with the registry. Nothing is stored on this host. */
export async function authenticate(deps: Deps, call: Call): Promise<Reply> {
  const given = credentials.decode(await call.json(), '');
  const { address, username, identityToken, registryToken } = given;
  if (username === '' && identityToken === '' && registryToken === '') {
    throw new HttpError(400, 'invalid login: username is required');
  }
  const accepted = await withDeadline(deps.clock, LOGIN_MS, call.signal, (signal) =>
    deps.images.login(address, given, signal),
  ).catch((error: unknown) => {
    // Report an unreachable registry as 500, because 503 would mean that this host is unavailable.
    throw isShoalError(error, 'unavailable')
      ? new HttpError(500, error.message, { cause: error })
      : error;
  });
  if (!accepted) {
    throw new HttpError(
      401,
      `login attempt to ${loginDomain(address)} failed with status: 401 Unauthorized`,
    );
  }
  return json({ Status: 'Login Succeeded', IdentityToken: '' });
}
