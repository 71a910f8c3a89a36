import { ShoalError } from '../errors.ts';
import type { BackupSchedule } from '../gen/shoal/v1/objects.ts';
import { type Address, addressOf, parseHttpUrl } from '../net/address.ts';
import { decodeText } from '../text/decode.ts';
import { RESTIC_PREFIX, type ResticLocation, resticLocation } from './restic-location.ts';

/** `region` and `virtualHosted` apply only to a repository on S3. */
export type ResticTarget = Readonly<{
  kind: 'restic';
  location: ResticLocation;
  region: string;
  virtualHosted: boolean;
}>;

/** The destination of scheduled backups. */
export type BackupTarget =
  | Readonly<{ kind: 'directory'; path: string }>
  | ResticTarget
  | Readonly<{
      kind: 's3';
      endpoint: URL;
      region: string;
      bucket: string;
      /** The key prefix, which is empty or ends with a slash. */
      prefix: string;
      /** Whether the bucket is addressed by host name instead of by path. */
      virtualHosted: boolean;
    }>;

/** The default region. S3-compatible stores that have no regions also accept it. */
const DEFAULT_REGION = 'us-east-1';
const BUCKET = /^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$/;

/** Parses the target of a backup schedule. Throws ShoalError `invalid-argument`. */
export function backupTarget(schedule: BackupSchedule): BackupTarget {
  const { target, endpoint, region, virtualHosted } = schedule;
  if (target.startsWith(RESTIC_PREFIX)) return resticTarget(schedule);
  const [, bucket, path = ''] = /^s3:\/\/([^/]*)(?:\/(.*))?$/.exec(target) ?? [];
  if (bucket === undefined) {
    if (!target.startsWith('/') || target.split('/').includes('..') || target.includes('\0')) {
      throw invalidTarget(
        `"${target}" is not a valid backup target: use an absolute path, s3://BUCKET/PREFIX or restic:REPOSITORY`,
      );
    }
    if (endpoint !== '' || region !== '')
      throw invalidTarget('an endpoint and a region apply only to S3 targets');
    if (usesS3Options(schedule)) {
      throw invalidTarget(
        'a credentials profile and virtual-hosted addressing apply only to S3 targets',
      );
    }
    return { kind: 'directory', path: target };
  }
  if (!BUCKET.test(bucket)) throw invalidTarget(`"${bucket}" is not a valid bucket name`);
  if (endpoint === '') {
    throw invalidTarget(
      'an S3 target requires an endpoint, for example https://s3.eu-central-1.amazonaws.com',
    );
  }
  const url = parseHttpUrl(endpoint);
  if (url.pathname !== '/' || url.search !== '' || url.hash !== '') {
    throw invalidTarget(
      `the endpoint "${endpoint}" must not have a path: specify the bucket and prefix as s3://BUCKET/PREFIX`,
    );
  }
  if (virtualHosted && /^(\[.*\]|[\d.]+)$/.test(url.hostname)) {
    throw invalidTarget(
      'virtual-hosted addressing needs an endpoint with a host name, not an IP address',
    );
  }
  const trimmed = path.replace(/\/+$/, '');
  const prefix = trimmed === '' ? '' : `${trimmed}/`;
  return {
    kind: 's3',
    endpoint: url,
    region: region || DEFAULT_REGION,
    bucket,
    prefix,
    virtualHosted,
  };
}

function usesS3Options({ credentialsProfile, virtualHosted }: BackupSchedule): boolean {
  return credentialsProfile !== '' || virtualHosted;
}

function resticTarget(schedule: BackupSchedule): ResticTarget {
  const { target, endpoint, region, virtualHosted } = schedule;
  const location = resticLocation(target);
  if (endpoint !== '')
    throw invalidTarget(
      'the location of a restic repository includes its endpoint, as in restic:s3:https://HOST/BUCKET',
    );
  if (location.backend !== 's3' && (region !== '' || usesS3Options(schedule)))
    throw invalidTarget(
      'a region, a credentials profile and virtual-hosted addressing apply only to S3 targets',
    );
  return { kind: 'restic', location, region, virtualHosted };
}

/**
 * Returns the first line of a secret as the passphrase, as `shoal backup restore cluster --passphrase-file` does. Throws
 * ShoalError `invalid-argument`.
 */
export function backupPassphrase(data: Uint8Array): string {
  const passphrase = decodeText(data, 'backups: the passphrase secret').split('\n', 1)[0] ?? '';
  if (passphrase === '') throw invalidTarget('the first line of the passphrase secret is empty');
  return passphrase;
}

function invalidTarget(why: string): ShoalError {
  return new ShoalError('invalid-argument', `backups: ${why}`);
}

/** Returns where to send a request for an object, or for the bucket if `key` is undefined. */
export function s3Location(
  { endpoint, bucket, virtualHosted }: Extract<BackupTarget, { kind: 's3' }>,
  key: string | undefined,
): Readonly<{ url: URL; address: Address; path: string }> {
  const url = new URL(endpoint);
  if (virtualHosted && !url.hostname.startsWith(`${bucket}.`))
    url.hostname = `${bucket}.${url.hostname}`;
  // A host name without dots, such as a service name, has no DNS records of the form BUCKET.HOST, so connect to the
  // host itself.
  const address = addressOf(endpoint.hostname.includes('.') ? url : endpoint);
  const segments = [...(virtualHosted ? [] : [bucket]), ...(key === undefined ? [] : [key])];
  return { url, address, path: `/${segments.join('/')}` };
}
