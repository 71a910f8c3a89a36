import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { setTimeout } from 'node:timers/promises';
import { gzipSync } from 'node:zlib';
import test from 'ava';
import { backupTarget } from '../../../shared/backups/backup-target.ts';
import { BackupFileError } from '../../../shared/backups/format.ts';
import { verifyBackup } from '../../../shared/backups/io/verify-backup.ts';
import { encodeVolumeTar, openVolumeTar } from '../../../shared/backups/io/volume-tar.ts';
import { resticAccess } from '../../../shared/backups/restic-access.ts';
import { ResticError } from '../../../shared/backups/restic-output.ts';
import { BackupSchedule } from '../../../shared/gen/shoal/v1/objects.ts';
import { tar } from '../../fuzz/tar.ts';

const KEY = '-----BEGIN OPENSSH PRIVATE KEY-----\nhunter2\n-----END OPENSSH PRIVATE KEY-----\n';

function accessOf(repository: string, credentials?: string, more: Partial<BackupSchedule> = {}) {
  const target = backupTarget(
    BackupSchedule.fromPartial({ target: `restic:${repository}`, ...more }),
  );
  if (target.kind !== 'restic') throw new Error('not a restic target');
  const data = credentials === undefined ? undefined : Buffer.from(credentials);
  const secrets = {
    passphrase: ' horse ',
    credentials: data,
    credentialsProfile: '',
    ca: undefined,
  };
  const { env, options } = resticAccess(target, secrets);
  return { env, options: options({ fileWith: () => 'FILE', log: () => undefined }).join(' ') };
}

test('each backend receives its credentials in the environment or in a file', (t) => {
  t.deepEqual(accessOf('/mnt/b'), {
    env: { RESTIC_REPOSITORY: '/mnt/b', RESTIC_PASSWORD: 'horse' },
    options: '',
  });
  t.like(accessOf('s3:s3.example/bucket', 'id:key\r\n', { region: 'eu', virtualHosted: true }), {
    env: { AWS_ACCESS_KEY_ID: 'id', AWS_SECRET_ACCESS_KEY: 'key', AWS_DEFAULT_REGION: 'eu' },
    options: '-o s3.bucket-lookup=dns',
  });
  t.like(accessOf('b2:bucket:shoal', '\uFEFFid:key\n').env, {
    B2_ACCOUNT_ID: 'id',
    B2_ACCOUNT_KEY: 'key',
  });
  t.like(accessOf('rest:https://h/r', 'u:p@$&').env, {
    RESTIC_REPOSITORY: 'rest:https://u:p%40%24%26@h/r',
  });
  t.regex(accessOf('sftp:nas:/srv/a@b').options, /BatchMode=yes.*=ERROR nas -s sftp$/);
  t.regex(
    accessOf('sftp://u@[fd00::1]:23//srv', `# nas\nnas ssh-ed25519 AAAAC3\n${KEY}`).options,
    /-i FILE .*UserKnownHostsFile=FILE .*StrictHostKeyChecking=yes.* -p 23 -l u fd00::1 -s sftp$/,
  );
});

test('an invalid restic target is rejected with an error that quotes no secret', (t) => {
  const rows: [RegExp, ...Parameters<typeof accessOf>][] = [
    [/use restic:\/PATH/, ''],
    [/use restic:\/PATH/, 'relative'],
    [/use restic:\/PATH/, '/a/../b'],
    [/use restic:\/PATH/, 'rclone:remote:path'],
    [/use restic:\/PATH/, 's3://bucket/prefix', 'id:hunter2'],
    [/use restic:\/PATH/, 'sftp:-v:path'],
    [/use restic:\/PATH/, 'sftp:a b@nas:path'],
    [/control character/, '/a\n'],
    [/must not contain credentials/, 'rest:https://u:hunter2@h/'],
    [/must not contain credentials/, 'sftp:u:hunter2@nas:/path'],
    [/must not contain credentials/, 'sftp://u:hunter2@nas/path'],
    [/takes no credentials/, '/a', 'id:hunter2'],
    [/requires credentials/, 's3:s3.example/bucket'],
    [/ID:KEY/, 'b2:bucket', 'hunter2'],
    [/credentials secret is not UTF-8 text/, 'b2:bucket', '\uFEFFid:hunter2\0'],
    [/private SSH key/, 'sftp:nas:path', 'hunter2'],
    [/ssh-keyscan/, 'sftp:nas:path', KEY],
    [/includes its endpoint/, 's3:h/bucket', 'id:hunter2', { endpoint: 'https://h' }],
    [/only to S3/, '/a', undefined, { region: 'eu' }],
  ];
  for (const [message, ...args] of rows)
    t.notRegex(t.throws(() => accessOf(...args), { message }, args[0]).message, /hunter2/);
});

test('ResticError distinguishes missing data from an unreachable server, and masks secrets', (t) => {
  const failureOf = (stderr: string) => new ResticError(stderr, []).failure;
  const config = 'Fatal: unable to open config file:';
  const retry = 'Load(<data/0f74>, 8, 0) returned error, retrying after 1s:';
  t.is(failureOf(`${config} Stat: The specified key does not exist.`), 'missing');
  t.is(failureOf(`${config} dial tcp 127.0.0.1:404: connection refused`), 'other');
  t.is(
    failureOf('cannot dump file: ReadFull(<data/0f74>): open r/data/0f: no such file'),
    'damaged',
  );
  t.is(failureOf(`${retry} no such file\ncannot dump file: connection reset`), 'other');
  t.is(
    new ResticError(`${retry} a\n${retry} hunter2\n`, ['hunter2'], 'late').message,
    `restic: late: ${retry} ***`,
  );
});

test('the description of a volume survives in its tar archive, whatever its length', async (t) => {
  const archive = tar([{ name: 'data/', type: '5' }]);
  const header = {
    clusterId: 'c',
    createdAt: '',
    index: 0,
    objects: 0,
    volume: { name: 'v', consistency: 'live' },
  };
  const encode = (labels: object, compressed = gzipSync(archive)) =>
    buffer(
      encodeVolumeTar(
        header,
        (async function* () {
          yield* [Buffer.from(JSON.stringify(labels)), compressed];
        })(),
      ),
    );
  // The length of the record passes 1000 in this range.
  for (let length = 840; length < 880; length++) {
    const labels = { ä: 'x'.repeat(length) };
    const file = await encode(labels);
    const recordBytes = Number.parseInt(file.toString('latin1', 512, 520), 10);
    t.is(file.indexOf('\n', 512) + 1, 512 + recordBytes);
    const opened = await openVolumeTar(
      Readable.from([file.subarray(0, 100), file.subarray(100)])[Symbol.asyncIterator](),
    );
    t.deepEqual(
      [opened.header, opened.labels, await buffer(opened.archive)],
      [header, labels, archive],
    );
  }
  await t.throwsAsync(encode({}, gzipSync(archive).subarray(0, -9)), { code: 'Z_BUF_ERROR' });
  async function* unconfirmed(): AsyncGenerator<Uint8Array> {
    yield* [Buffer.from('{}'), gzipSync(archive)];
    await setTimeout(20);
    throw new Error('the volume has moved');
  }
  await t.throwsAsync(buffer(encodeVolumeTar(header, unconfirmed())), { message: /moved/ });
  const file = await encode({});
  const verify = (data: Buffer, volume = 'v', holdsTar = true) =>
    verifyBackup({ clusterId: 'c', volume }, Readable.from([data]), '', holdsTar);
  await verify(file);
  const rejection = (message: RegExp) => ({ instanceOf: BackupFileError, message });
  await t.throwsAsync(verify(file.subarray(0, -1024)), rejection(/truncated/));
  await t.throwsAsync(verify(file, 'other'), rejection(/renamed/));
  await t.throwsAsync(verify(archive), rejection(/not the backup of a volume/));
  await t.throwsAsync(
    verify(file, 'v', false),
    rejection(/not a Shoal backup/),
    'only restic authenticates a plain archive',
  );
});
