import type { AwsKeys } from '../aws/io/signature.ts';
import { type AwsProfile, awsProfiles } from '../aws/profiles.ts';
import { ShoalError } from '../errors.ts';
import { decodeText } from '../text/decode.ts';

const invalid = (message: string) => new ShoalError('invalid-argument', message);

/**
 * Returns the S3 access keys in a secret that contains `ID:KEY` or an AWS credentials file. All values come from one
 * profile. Without a profile name, they come from `[default]`, from the lines before the first profile, or from the only
 * profile. Throws ShoalError `invalid-argument`, which never quotes the secret.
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
  const [first, ...others] = profiles.values();
  const only = others.length === 0 ? first : undefined;
  const keys = [profiles.get('default'), profiles.get(''), only].map(keysOf).find(Boolean);
  if (keys !== undefined) return keys;
  throw invalid(
    profiles.values().some(keysOf)
      ? 'backups: the credentials secret has several profiles and no keys in [default]: choose a profile with --profile'
      : 'backups: the credentials secret contains no keys: use ID:KEY, or lines with aws_access_key_id = ID and aws_secret_access_key = KEY',
  );
}

function keysOf(profile: AwsProfile | undefined): AwsKeys | undefined {
  const id = profile?.get('aws_access_key_id');
  const secret = profile?.get('aws_secret_access_key');
  const sessionToken =
    profile?.get('aws_session_token') ?? profile?.get('aws_security_token') ?? '';
  return id && secret ? { id, secret, sessionToken } : undefined;
}
