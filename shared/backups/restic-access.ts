import { ShoalError } from '../errors.ts';
import type { BackupSchedule } from '../gen/shoal/v1/objects.ts';
import { decodeText } from '../text/decode.ts';
import { backupPassphrase, type ResticTarget } from './backup-target.ts';
import { s3Keys } from './s3-keys.ts';

export type ResticSecrets = Readonly<{
  passphrase: string;
  credentials: Uint8Array | undefined;
  credentialsProfile: string;
  /** Root certificates in PEM format. */
  ca: Uint8Array | undefined;
}>;

/** Each function returns the path of a temporary file. */
export type ResticFiles = Readonly<{
  fileWith(content: string): string;
  /** The content is added to the message of a failure. Returns undefined if the host cannot provide such a file. */
  log(): string | undefined;
}>;

/** The settings with which restic opens a repository. Secrets are only in `env` and in the content of files. */
export type ResticAccess = Readonly<{
  env: Readonly<Record<string, string>>;
  /** Returns restic's global options. */
  options(files: ResticFiles): string[];
  /** The strings to mask in restic's messages. */
  secrets: readonly string[];
}>;

const PRIVATE_KEY = /-----BEGIN [A-Z ]*PRIVATE KEY-----[^-]+-----END [A-Z ]*PRIVATE KEY-----/;
const KNOWN_HOST = /^(@cert-authority )?[^#\s]\S* (ssh|ecdsa|sk)-\S+ AAAA\S+/gm;
const CREDENTIALS = 'backups: the credentials secret';
const SSH_OPTIONS = ['BatchMode=yes', 'ServerAliveInterval=30', 'LogLevel=ERROR'];

/** Looks up the cluster secrets that a schedule names. Throws ShoalError `not-found`. */
export function resticSecrets(
  schedule: Pick<
    BackupSchedule,
    'passphraseSecret' | 'credentialsSecret' | 'credentialsProfile' | 'caSecret'
  >,
  lookUp: (name: string) => Uint8Array | undefined,
): ResticSecrets {
  const dataOf = (name: string) => {
    const data = lookUp(name);
    if (data === undefined) throw new ShoalError('not-found', `secret ${name} not found`);
    return data;
  };
  const { passphraseSecret, credentialsSecret, credentialsProfile, caSecret } = schedule;
  return {
    passphrase: backupPassphrase(dataOf(passphraseSecret)),
    credentials: credentialsSecret === '' ? undefined : dataOf(credentialsSecret),
    credentialsProfile,
    ca: caSecret === '' ? undefined : dataOf(caSecret),
  };
}

/** Throws ShoalError `invalid-argument` if the secrets do not fit the repository. The error never quotes them. */
export function resticAccess(target: ResticTarget, secrets: ResticSecrets): ResticAccess {
  // restic trims the content of --password-file, with which users open the repository without Shoal.
  const password = secrets.passphrase.trim();
  if (password === '') throw invalid('the passphrase of a restic repository cannot be blank');
  const backend = backendAccess(target, secrets);
  const env = {
    RESTIC_REPOSITORY: target.location.repository,
    RESTIC_PASSWORD: password,
    ...backend.env,
  };
  const { ca } = secrets;
  return {
    env,
    options: (files) => [
      ...backend.options(files),
      ...(ca ? ['--cacert', files.fileWith(decodeText(ca, 'backups: the CA secret'))] : []),
    ],
    secrets: [password, ...backend.secrets],
  };
}

function backendAccess(
  { location, region, virtualHosted }: ResticTarget,
  { credentials, credentialsProfile }: ResticSecrets,
): ResticAccess {
  const none = { env: {}, options: () => [], secrets: [] };
  switch (location.backend) {
    case 'local':
      if (credentials) throw invalid('a restic repository in a directory takes no credentials');
      return none;
    case 's3': {
      // Without keys, restic would request some from the metadata service of a cloud.
      if (!credentials) throw invalid('a restic repository on S3 requires credentials');
      const { id, secret, sessionToken } = s3Keys(credentials, credentialsProfile);
      return {
        env: {
          AWS_ACCESS_KEY_ID: id,
          AWS_SECRET_ACCESS_KEY: secret,
          AWS_SESSION_TOKEN: sessionToken,
          ...(region !== '' && { AWS_DEFAULT_REGION: region }),
        },
        options: () => (virtualHosted ? ['-o', 's3.bucket-lookup=dns'] : []),
        secrets: [secret, sessionToken],
      };
    }
    case 'b2': {
      const [id, key] = pairOf(credentials, 'ID:KEY');
      return { ...none, env: { B2_ACCOUNT_ID: id, B2_ACCOUNT_KEY: key }, secrets: [key] };
    }
    case 'rest': {
      if (!credentials) return none;
      const [user, password] = pairOf(credentials, 'USER:PASSWORD');
      const encoded = encodeURIComponent(password);
      // restic 0.14 accepts these credentials only in the URL.
      const url = location.repository.replace('//', `//${encodeURIComponent(user)}:${encoded}@`);
      return { ...none, env: { RESTIC_REPOSITORY: url }, secrets: [password, encoded] };
    }
    case 'sftp': {
      const { user, host, port } = location;
      const identity = credentials && sshIdentity(credentials);
      const options = ({ fileWith, log }: ResticFiles) => {
        // restic can exit before it has passed on the stderr of ssh, which has the cause of a failure.
        const logPath = log();
        const own = identity && [
          `-F none -i ${fileWith(identity.key)} -o IdentitiesOnly=yes -o IdentityAgent=none`,
          `-o UserKnownHostsFile=${fileWith(identity.knownHosts)} -o GlobalKnownHostsFile=none`,
          '-o StrictHostKeyChecking=yes -o UpdateHostKeys=no',
        ];
        const words = [
          ...SSH_OPTIONS.map((option) => `-o ${option}`),
          ...(logPath === undefined ? [] : [`-E ${logPath}`]),
          ...(own ?? []),
          ...(port === '' ? [] : [`-p ${port}`]),
          ...(user === '' ? [] : [`-l ${user}`]),
        ];
        return ['-o', `sftp.command=ssh ${words.join(' ')} ${host} -s sftp`];
      };
      return { ...none, options };
    }
  }
}

function pairOf(credentials: Uint8Array | undefined, form: string): [string, string] {
  const text = credentials ? decodeText(credentials, CREDENTIALS).trim() : '';
  const [, name, secret] = /^([^\s:]+):(.+)$/.exec(text) ?? [];
  if (name !== undefined && secret !== undefined) return [name, secret];
  throw invalid(`this restic repository requires credentials of the form ${form}`);
}

function sshIdentity(credentials: Uint8Array): Readonly<{ key: string; knownHosts: string }> {
  const text = decodeText(credentials, CREDENTIALS);
  const key = PRIVATE_KEY.exec(text)?.[0];
  if (key === undefined)
    throw invalid('the SFTP credentials must contain a private SSH key without a passphrase');
  const hosts = text.replace(PRIVATE_KEY, '\n').match(KNOWN_HOST);
  if (hosts === null)
    throw invalid(
      `the SFTP credentials lack the server's host key: append the output of "ssh-keyscan HOST"`,
    );
  return { key: `${key}\n`, knownHosts: `${hosts.join('\n')}\n` };
}

function invalid(why: string): ShoalError {
  return new ShoalError('invalid-argument', `backups: ${why}`);
}
