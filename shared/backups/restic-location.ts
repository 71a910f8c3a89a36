import { ShoalError } from '../errors.ts';

export const RESTIC_PREFIX = 'restic:';

/** The location of a restic repository. `repository` is the value of restic's `--repo`, and has no credentials. */
export type ResticLocation = Readonly<{ repository: string }> &
  (
    | Readonly<{ backend: 'local' | 's3' | 'b2' | 'rest' }>
    | Readonly<{ backend: 'sftp'; user: string; host: string; port: string }>
  );

/** The user and the host become arguments of ssh, so neither can start with a hyphen or contain a space. */
const SFTP_SHORT = /^sftp:(?:(\w[\w.-]*)@)?(\w[\w.-]*):./;
const SFTP_URL = /^sftp:\/\/(?:(\w[\w.-]*)@)?(\w[\w.-]*|\[[\da-f:.]+\])(?::(\d{1,5}))?\/./i;
const FORMS = {
  s3: /^s3:(https?:\/\/)?[^/\s]+\/[^/\s]/,
  b2: /^b2:[\w-]+(:|$)/,
  rest: /^rest:https?:\/\/[^/\s]+(\/|$)/,
} as const;

/** Parses a target that starts with `restic:`. Throws ShoalError `invalid-argument`, which never quotes a password. */
export function resticLocation(target: string): ResticLocation {
  const repository = target.slice(RESTIC_PREFIX.length);
  if (/\p{Cc}/u.test(repository)) throw invalid('it contains a control character');
  if (repository.startsWith('/') && !repository.split('/').includes('..'))
    return { backend: 'local', repository };
  const [, user = '', host, port = ''] =
    SFTP_URL.exec(repository) ?? SFTP_SHORT.exec(repository) ?? [];
  // The short form with a password, sftp:USER:PASSWORD@HOST, would name the host USER.
  if (/^(s3|rest):.*@|^sftp:(\/\/)?[^/@]*:[^/]*@/.test(repository))
    throw invalid('it must not contain credentials: put them in a secret');
  if (host !== undefined)
    return { backend: 'sftp', repository, user, host: host.replace(/^\[|\]$/g, ''), port };
  const backend = (['s3', 'b2', 'rest'] as const).find((one) => FORMS[one].test(repository));
  if (backend !== undefined) return { backend, repository };
  throw invalid(
    'use restic:/PATH, restic:sftp:USER@HOST:PATH, restic:s3:HOST/BUCKET/PATH, restic:b2:BUCKET:PATH or restic:rest:URL',
  );
}

function invalid(why: string): ShoalError {
  return new ShoalError('invalid-argument', `backups: invalid restic repository: ${why}`);
}
