import { createReadStream } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { type AwsKeys, EMPTY_HASH, signed } from '../../../shared/aws/io/signature.ts';
import {
  type BackupTarget,
  backupTarget,
  s3Location,
} from '../../../shared/backups/backup-target.ts';
import { backupsIn } from '../../../shared/backups/io/directory.ts';
import type { StoredFile } from '../../../shared/backups/names.ts';
import { s3Keys } from '../../../shared/backups/s3-keys.ts';
import { listObjects, type S3Query } from '../../../shared/backups/s3-responses.ts';
import { download, S3ResponseError, withRetries } from '../../../shared/backups/s3-retries.ts';
import { messageOf } from '../../../shared/errors.ts';
import { BackupSchedule } from '../../../shared/gen/shoal/v1/objects.ts';
import { readLimited, sendRequest } from '../../../shared/io/http-request.ts';
import { systemClock } from '../../../shared/io/system.ts';
import { isWindowsPath } from '../../../shared/project/compose/paths.ts';
import { readTextFile } from '../../../shared/text/io/text-file.ts';
import { redact } from '../../../shared/text/redact.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { resticSource } from './restic-source.ts';

/** Read access to a backup store. It needs neither a daemon nor a cluster. */
export type BackupSource = Readonly<{
  /** Set if the store holds volumes in the format of `shared/backups/io/volume-tar.ts`. */
  holdsTar?: boolean;
  list(): Promise<string[]>;
  read(name: string): Promise<AsyncIterable<Uint8Array>>;
}>;

/** `files` lists the backups of the state and of volumes with their sizes. It can also list other files. */
export type SizedBackupSource = BackupSource & Readonly<{ files(): Promise<StoredFile[]> }>;

export type SourceOptions = Readonly<{
  target: string;
  endpoint: string;
  region: string;
  virtualHosted: boolean;
  credentialsProfile: string;
  credentialsFile: string | undefined;
  caFile: string | undefined;
  /** Called only for a restic repository, which cannot be listed without it. */
  passphrase(): Promise<string>;
}>;

const PREFIX = 'shoal-';
const TIMEOUTS = { responseMs: 60_000, idleMs: 300_000 };
const MAX_RESPONSE_BYTES = 4 << 20;

/** Opens a backup store. A directory is on this machine, unless `server` is given. */
export async function openSource(
  options: SourceOptions,
  server?: Engine,
): Promise<SizedBackupSource> {
  const { credentialsFile, caFile, passphrase, ...settings } = options;
  const target = sourceTarget(BackupSchedule.fromPartial(settings), process.platform === 'win32');
  if (target.kind === 'directory') {
    if (server !== undefined) return serverSource(server, target.path);
    return {
      list: () => readdir(target.path),
      files: () => backupsIn(target.path),
      read: async (name) => createReadStream(join(target.path, name)),
    };
  }
  if (target.kind === 'restic') {
    const { backend, repository } = target.location;
    if (server !== undefined && backend === 'local')
      throw new Error(
        `the restic repository ${repository} is on the managers: run the command on one of them, or use --from`,
      );
    const { credentialsProfile } = settings;
    const bytesOf = async (file: string | undefined) =>
      file === undefined ? undefined : (await readTextFile(file)).bytes;
    const credentials =
      backend === 's3'
        ? awsCredentials(await keysOf(credentialsFile, credentialsProfile))
        : await bytesOf(credentialsFile);
    const secrets = { credentials, credentialsProfile: '', ca: await bytesOf(caFile) };
    return await resticSource(target, { ...secrets, passphrase: await passphrase() });
  }
  const ca = caFile === undefined ? undefined : (await readTextFile(caFile)).text;
  return s3Source(target, await keysOf(credentialsFile, settings.credentialsProfile), ca);
}

/** Parses the location of a store. Unlike the target of a schedule, it can be a directory on a Windows client. */
export function sourceTarget(settings: BackupSchedule, isWindows: boolean): BackupTarget {
  if (!isWindows || !isWindowsPath(settings.target)) return backupTarget(settings);
  // Rejects the options that apply only to S3.
  backupTarget({ ...settings, target: '/' });
  return { kind: 'directory', path: settings.target };
}

/** Reads the target directory on the manager that `engine` is connected to. */
function serverSource(engine: Engine, directory: string): SizedBackupSource {
  const files = async () => (await json(await engine.serverBackups(directory))) as StoredFile[];
  return {
    files,
    list: async () => (await files()).map(({ name }) => name),
    read: (name) => engine.serverBackups(directory, name),
  };
}

async function keysOf(file: string | undefined, profile: string): Promise<AwsKeys> {
  if (file !== undefined) {
    const { bytes } = await readTextFile(file);
    return s3Keys(bytes, profile);
  }
  const { AWS_ACCESS_KEY_ID: id, AWS_SECRET_ACCESS_KEY: secret, AWS_SESSION_TOKEN } = process.env;
  if (id && secret && profile === '') return { id, secret, sessionToken: AWS_SESSION_TOKEN ?? '' };
  throw new Error(
    'S3 credentials are required: use --credentials-file, or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY and omit --profile',
  );
}

function awsCredentials({ id, secret, sessionToken }: AwsKeys): Uint8Array {
  return Buffer.from(
    `[default]\naws_access_key_id=${id}\naws_secret_access_key=${secret}\naws_session_token=${sessionToken}\n`,
  );
}

function s3Source(
  target: Extract<BackupTarget, { kind: 's3' }>,
  keys: AwsKeys,
  ca: string | undefined,
): SizedBackupSource {
  const get = async (
    key: string | undefined,
    query: S3Query,
    own: Readonly<Record<string, string>> = {},
    expected = 200,
  ) => {
    const { url, address, path } = s3Location(target, key);
    const request = {
      service: 's3',
      method: 'GET',
      host: url.host,
      path,
      query,
      headers: own,
      bodyHash: EMPTY_HASH,
      atMs: Date.now(),
    };
    const { target: signedPath, headers } = await signed(request, target.region, keys);
    const secure = url.protocol === 'https:';
    const tls = ca === undefined ? {} : { ca };
    const { status, body } = await sendRequest({
      ...address,
      secure,
      tls,
      agent: false,
      path: signedPath,
      headers,
      timeouts: TIMEOUTS,
    });
    if (status === expected) return body;
    throw new S3ResponseError({ status, text: await textOf(body) });
  };
  const describe = (error: unknown): never => {
    const { host } = s3Location(target, undefined).url;
    throw new Error(`${host}: ${redact(messageOf(error), [keys.secret, keys.sessionToken])}`);
  };
  const page = (query: S3Query) =>
    withRetries(systemClock, async () => textOf(await get(undefined, query))).catch(describe);
  const files = async () =>
    (await listObjects(`${target.prefix}${PREFIX}`, page)).map(({ name, bytes }) => ({
      name: name.slice(target.prefix.length),
      bytes,
    }));
  return {
    files,
    list: async () => (await files()).map(({ name }) => name),
    read: (name) =>
      download(
        systemClock,
        (headers, status) => get(`${target.prefix}${name}`, {}, headers, status),
        describe,
      ),
  };
}

async function textOf(body: AsyncIterable<Buffer>): Promise<string> {
  return (await readLimited(body, MAX_RESPONSE_BYTES)).toString();
}
