import { ShoalError } from '../../shared/errors.ts';
import type { BackupSchedule } from '../../shared/gen/shoal/v1/objects.ts';
import type { AwsKeys } from '../../shared/io/aws-signature.ts';
import { decodeText } from '../../shared/text.ts';
import { parseHttpUrl } from './address.ts';

/** Where scheduled backups go. */
export type BackupTarget =
  | Readonly<{ kind: 'folder'; path: string }>
  /** `prefix` is empty or ends with a slash. */
  | Readonly<{ kind: 's3'; endpoint: URL; region: string; bucket: string; prefix: string }>;

/** A region that stores without regions take as well. */
const DEFAULT_REGION = 'us-east-1';
const BUCKET = /^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$/;

/** Throws ShoalError `invalid-argument`. */
export function backupTarget({ target, endpoint, region }: BackupSchedule): BackupTarget {
  const [, bucket, path = ''] = /^s3:\/\/([^/]*)(?:\/(.*))?$/.exec(target) ?? [];
  if (bucket === undefined) {
    if (!target.startsWith('/') || target.split('/').includes('..') || target.includes('\0')) {
      throw wrong(`"${target}" is not a target: use an absolute path or s3://BUCKET/PREFIX`);
    }
    if (endpoint !== '' || region !== '') throw wrong('a folder has no endpoint and no region');
    return { kind: 'folder', path: target };
  }
  if (!BUCKET.test(bucket)) throw wrong(`"${bucket}" is not the name of a bucket`);
  if (endpoint === '') {
    throw wrong(
      'an S3 store needs its endpoint, for example https://s3.eu-central-1.amazonaws.com',
    );
  }
  const url = parseHttpUrl(endpoint);
  if (url.pathname !== '/' || url.search !== '' || url.hash !== '') {
    throw wrong(
      `the endpoint "${endpoint}" has a path: name bucket and folder in s3://BUCKET/PREFIX`,
    );
  }
  const trimmed = path.replace(/\/+$/, '');
  const prefix = trimmed === '' ? '' : `${trimmed}/`;
  return { kind: 's3', endpoint: url, region: region || DEFAULT_REGION, bucket, prefix };
}

/**
 * The keys in a secret: as in AWS's own credentials file, or `ID:KEY`. Throws ShoalError `invalid-argument`, without a
 * word of what is in it.
 */
export function s3Keys(data: Uint8Array): AwsKeys {
  const { text } = decodeText(data);
  const lineOf = (name: string) =>
    new RegExp(`^\\s*${name}\\s*=\\s*(\\S+)\\s*$`, 'im').exec(text)?.[1] ?? '';
  const [, id, secret] = /^\s*([^\s:=]+):(\S+)\s*$/.exec(text) ?? [];
  const keys = {
    id: id ?? lineOf('aws_access_key_id'),
    secret: secret ?? lineOf('aws_secret_access_key'),
    sessionToken: lineOf('aws_session_token'),
  };
  if (keys.id === '' || keys.secret === '') {
    throw wrong(
      'the secret with the credentials holds no keys: use ID:KEY, or lines with aws_access_key_id = ID and aws_secret_access_key = KEY',
    );
  }
  return keys;
}

/** Its first line, as `shoal cluster restore --passphrase-file` reads it. Throws ShoalError `invalid-argument`. */
export function backupPassphrase(data: Uint8Array): string {
  const words = decodeText(data).text.split('\n', 1)[0] ?? '';
  if (words === '') throw wrong('the secret with the passphrase has none in its first line');
  return words;
}

function wrong(why: string): ShoalError {
  return new ShoalError('invalid-argument', `backups: ${why}`);
}
