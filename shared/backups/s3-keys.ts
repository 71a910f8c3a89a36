import type { AwsKeys } from '../aws/io/signature.ts';
import { type AwsProfile, awsProfiles } from '../aws/profiles.ts';
import { ShoalError } from '../errors.ts';
import { decodeText } from '../text/decode.ts';

const invalid = (message: string) => new ShoalError('invalid-argument', message);

/**
 * Returns the S3 access keys in a secret that contains `ID:KEY` or an AWS credentials file. All values come from one
 * profile. Without a profile name, the profile is `[default]`, or else the first profile that has keys. Backup
 * schedules that older versions stored rely on that fallback. Throws ShoalError `invalid-argument`, which never quotes
 * the secret.
 */
export function s3Keys(data: Uint8Array, profile = ''): AwsKeys {
  const text = decodeText(data, 'backups: the credentials secret');
  const profiles = awsProfiles(text);
  if (profile !== '') {
    const keys = keysOf(profiles.get(profile));
    if (keys !== undefined) return keys;
    throw invalid(
      `backups: the credentials secret has no profile "${profile}" with aws_access_key_id and aws_secret_access_key`,
    );
  }
  const [, id, secret] = /^\s*([^\s:=]+):(\S+)\s*$/.exec(text) ?? [];
  if (id !== undefined && secret !== undefined) return { id, secret, sessionToken: '' };
  const keys = [profiles.get('default'), ...profiles.values()].map(keysOf).find(Boolean);
  if (keys !== undefined) return keys;
  throw invalid(
    'backups: the credentials secret contains no keys: use ID:KEY, or lines with aws_access_key_id = ID and aws_secret_access_key = KEY',
  );
}

/**
 * Validates the credentials of a new backup schedule. Unlike `s3Keys`, it does not fall back to the first of several
 * profiles.
 */
export function checkS3Keys(data: Uint8Array, profile: string): void {
  s3Keys(data, profile);
  const profiles = awsProfiles(decodeText(data));
  if (profile !== '' || profiles.size <= 1 || keysOf(profiles.get('default'))) return;
  throw invalid(
    'backups: the credentials secret has several profiles and no keys in [default]: choose a profile with --profile',
  );
}

function keysOf(profile: AwsProfile | undefined): AwsKeys | undefined {
  const id = profile?.get('aws_access_key_id');
  const secret = profile?.get('aws_secret_access_key');
  const sessionToken =
    profile?.get('aws_session_token') ?? profile?.get('aws_security_token') ?? '';
  return id && secret ? { id, secret, sessionToken } : undefined;
}
