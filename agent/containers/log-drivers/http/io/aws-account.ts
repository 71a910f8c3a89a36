import type { AwsKeys } from '../../../../../shared/aws/io/signature.ts';
import { awsProfiles } from '../../../../../shared/aws/profiles.ts';
import { messageOf, ShoalError } from '../../../../../shared/errors.ts';
import { lookUpPath, readUserText } from '../../../../../shared/io/user-paths.ts';
import { asString } from '../../../../../shared/json/fields.ts';
import { appendPath } from '../addresses.ts';
import { Expiring, type Lease } from '../expiring.ts';
import type { CloudHost } from './cloud-host.ts';
import type { Answer } from './exchange.ts';

export type AwsAccount = Readonly<{ keys: Expiring<AwsKeys>; region: Expiring<string> }>;

/** Lifetime of credentials that have no expiry time. It is finite because a credentials file can change. */
const VALID_MS = 600_000;
const ROLES = 'iam/security-credentials/';
/**
 * AWS profile settings that Shoal does not support and rejects. Ignoring them would write logs under a different
 * identity than the configured one.
 */
const UNSUPPORTED = ['role_arn', 'credential_process', 'sso_session', 'sso_start_url'];

/**
 * Looks up credentials and the region in the same order as the AWS tools: environment, files, ECS, then instance
 * metadata.
 */
export function awsAccount(host: CloudHost): AwsAccount {
  const finding = <T>(find: (host: CloudHost) => Promise<Lease<T>>, advice: string) =>
    new Expiring(host.clock, () =>
      find(host).catch((cause: unknown) => {
        throw new ShoalError('unavailable', `${advice}: ${messageOf(cause)}`, { cause });
      }),
    );
  return {
    keys: finding(
      findKeys,
      'no AWS credentials (use ~/.aws/credentials, AWS_ACCESS_KEY_ID or an instance role)',
    ),
    region: finding(findRegion, 'no AWS region (set awslogs-region)'),
  };
}

/** Fetches credentials from a path on the ECS agent. */
export async function containerKeys(host: CloudHost, path: string): Promise<Lease<AwsKeys>> {
  return leaseOf(host, await host.metadata(appendPath(host.addresses.awsContainers, path)));
}

async function findKeys(host: CloudHost): Promise<Lease<AwsKeys>> {
  const { env } = host;
  const fixed = fixedKeys((name) => env[name.toUpperCase()]) ?? (await profileKeys(host));
  if (fixed !== undefined) return { value: fixed, validMs: VALID_MS };
  const path = env.AWS_CONTAINER_CREDENTIALS_RELATIVE_URI;
  if (path) return containerKeys(host, path);
  const [role] = (await instanceMetadata(host, ROLES)).text.split('\n');
  return leaseOf(host, await instanceMetadata(host, `${ROLES}${role}`));
}

async function profileKeys(host: CloudHost): Promise<AwsKeys | undefined> {
  const profile = await readProfile(host);
  const other =
    UNSUPPORTED.find((name) => profile.has(name)) ??
    ['AWS_WEB_IDENTITY_TOKEN_FILE', 'AWS_CONTAINER_CREDENTIALS_FULL_URI'].find(
      (name) => host.env[name],
    );
  if (other !== undefined) throw new ShoalError('unimplemented', `${other} is not supported`);
  return fixedKeys((name) => profile.get(name));
}

function fixedKeys(setting: (name: string) => string | undefined): AwsKeys | undefined {
  const [id, secret] = [setting('aws_access_key_id'), setting('aws_secret_access_key')];
  return id && secret
    ? { id, secret, sessionToken: setting('aws_session_token') ?? '' }
    : undefined;
}

async function findRegion(host: CloudHost): Promise<Lease<string>> {
  const value =
    host.env.AWS_REGION ||
    host.env.AWS_DEFAULT_REGION ||
    (await readProfile(host)).get('region') ||
    (await instanceMetadata(host, 'placement/region')).text.trim();
  return { value, validMs: Number.POSITIVE_INFINITY };
}

async function readProfile({ env, home }: CloudHost): Promise<ReadonlyMap<string, string>> {
  const name = env.AWS_PROFILE || 'default';
  const read = async (path: string) =>
    (await lookUpPath(path)) ? (awsProfiles((await readUserText(path)).text).get(name) ?? []) : [];
  return new Map([
    ...(await read(env.AWS_CONFIG_FILE || `${home}/.aws/config`)),
    ...(await read(env.AWS_SHARED_CREDENTIALS_FILE || `${home}/.aws/credentials`)),
  ]);
}

/** Queries the EC2 metadata service, using an IMDSv2 session token if one is available. */
async function instanceMetadata({ addresses, metadata }: CloudHost, path: string): Promise<Answer> {
  const base = addresses.awsMetadata;
  if (base === undefined) throw new ShoalError('unavailable', 'AWS_EC2_METADATA_DISABLED is set');
  const session = await metadata(appendPath(base, 'latest/api/token'), {
    method: 'PUT',
    headers: { 'x-aws-ec2-metadata-token-ttl-seconds': '60' },
  });
  const headers = session.status === 200 ? { 'x-aws-ec2-metadata-token': session.text } : {};
  const answer = await metadata(appendPath(base, `latest/meta-data/${path}`), { headers });
  if (answer.status === 200) return answer;
  throw new ShoalError(
    'unavailable',
    `the metadata service responded with status ${answer.status} for ${path}`,
  );
}

function leaseOf({ clock }: CloudHost, { status, fields }: Answer): Lease<AwsKeys> {
  const [id, secret] = [asString(fields.AccessKeyId), asString(fields.SecretAccessKey)];
  if (id === '' || secret === '') {
    throw new ShoalError(
      'unavailable',
      `the credentials endpoint responded with status ${status} and no keys`,
    );
  }
  const validMs = Date.parse(asString(fields.Expiration)) - clock.now() || VALID_MS;
  return { value: { id, secret, sessionToken: asString(fields.Token) }, validMs };
}
