import { sign } from 'node:crypto';
import { messageOf, ShoalError } from '../../../../../shared/errors.ts';
import { lookUpPath, readUserText } from '../../../../../shared/io/user-paths.ts';
import { asString, type JsonFields, jsonFields } from '../../../../../shared/json/fields.ts';
import { appendPath } from '../addresses.ts';
import { Expiring, type Lease } from '../expiring.ts';
import type { CloudHost } from './cloud-host.ts';
import { type Answer, responseError } from './exchange.ts';

/** A Compute Engine instance. */
type Instance = Readonly<{
  project: string;
  instance: Readonly<{ zone: string; name: string; id: string }>;
}>;
export type GoogleAccount = Readonly<{
  token: Expiring<string>;
  machine: Expiring<Instance | undefined>;
}>;

const SCOPE = 'https://www.googleapis.com/auth/logging.write';
const HOUR_S = 3_600;

/** Looks up Google's application default credentials, from a file or else from the instance's service account. */
export function googleAccount(host: CloudHost): GoogleAccount {
  return {
    token: new Expiring(host.clock, () => findToken(host)),
    machine: new Expiring(host.clock, () => findInstance(host)),
  };
}

async function findInstance(host: CloudHost): Promise<Lease<Instance | undefined>> {
  const read = async (path: string): Promise<string> =>
    (await instanceMetadata(host, path)).text.trim();
  try {
    const project = await read('project/project-id');
    const [zone, name, id] = await Promise.all([
      read('instance/zone'),
      read('instance/name'),
      read('instance/id'),
    ]);
    const instance = { zone: zone.replace(/^.*\//, ''), name, id };
    return { value: { project, instance }, validMs: Number.POSITIVE_INFINITY };
  } catch (error) {
    host.log.debug('this host is not a Compute Engine instance', { error: messageOf(error) });
    return { value: undefined, validMs: HOUR_S * 1_000 };
  }
}

async function findToken(host: CloudHost): Promise<Lease<string>> {
  const defaultPath = `${host.home}/.config/gcloud/application_default_credentials.json`;
  const path =
    host.env.GOOGLE_APPLICATION_CREDENTIALS || ((await lookUpPath(defaultPath)) ? defaultPath : '');
  try {
    const { fields } = await (path
      ? tokenFromFile(host, path)
      : instanceMetadata(host, 'instance/service-accounts/default/token'));
    const value = asString(fields.access_token);
    if (value === '')
      throw new ShoalError('unavailable', 'the OAuth response contains no access token');
    return { value, validMs: (Number(fields.expires_in) || HOUR_S) * 1_000 };
  } catch (cause) {
    const what = path
      ? `cannot authenticate to Google with ${path}`
      : 'no Google credentials (use GOOGLE_APPLICATION_CREDENTIALS or attach a service account to the instance)';
    throw new ShoalError('unavailable', `${what}: ${messageOf(cause)}`, { cause });
  }
}

async function tokenFromFile(
  { addresses, clock, remote }: CloudHost,
  path: string,
): Promise<Answer> {
  const file = jsonFields((await readUserText(path)).text);
  const url = asString(file.token_uri) || addresses.googleToken;
  const grant = grantOf(file, url, Math.floor(clock.now() / 1_000));
  const answer = await remote(url, {
    method: 'POST',
    headers: { 'content-type': 'application/x-www-form-urlencoded' },
    body: new URLSearchParams(grant).toString(),
  });
  if (answer.status === 200) return answer;
  throw responseError(
    url,
    answer,
    Object.values(grant).flatMap((value) => [value, encodeURIComponent(value)]),
  );
}

/**
 * Returns the OAuth 2.0 grant, which is a refresh token for a user (RFC 6749) or a signed JWT for a service account
 * (RFC 7523).
 */
function grantOf(file: JsonFields, aud: string, iat: number): Record<string, string> {
  if (file.type === 'authorized_user') {
    return {
      grant_type: 'refresh_token',
      client_id: asString(file.client_id),
      client_secret: asString(file.client_secret),
      refresh_token: asString(file.refresh_token),
    };
  }
  if (file.type !== 'service_account') {
    throw new ShoalError(
      'invalid-argument',
      'the credentials file must be JSON of type service_account or authorized_user',
    );
  }
  const content = [
    { alg: 'RS256', typ: 'JWT', kid: file.private_key_id },
    { iss: file.client_email, scope: SCOPE, aud, iat, exp: iat + HOUR_S },
  ]
    .map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
    .join('.');
  const signature = sign('sha256', Buffer.from(content), asString(file.private_key));
  return {
    grant_type: 'urn:ietf:params:oauth:grant-type:jwt-bearer',
    assertion: `${content}.${signature.toString('base64url')}`,
  };
}

async function instanceMetadata({ addresses, metadata }: CloudHost, path: string): Promise<Answer> {
  const url = appendPath(addresses.googleMetadata, `computeMetadata/v1/${path}`);
  const answer = await metadata(url, { headers: { 'metadata-flavor': 'Google' } });
  if (answer.status !== 200) throw responseError('the metadata service', answer, []);
  return answer;
}
