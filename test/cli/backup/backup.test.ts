import { mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { readBackup } from '../../../agent/cluster/node/backup.ts';
import { clusterRestore } from '../../../cli/backup/cluster.ts';
import { openBackup, writeBackup } from '../../../cli/backup/io/backup-file.ts';
import { passphrase } from '../../../cli/backup/io/passphrase.ts';
import { passphraseOf } from '../../../cli/backup/passphrase-variants.ts';
import type { Engine } from '../../../cli/engine/io/engine.ts';
import { BackupFileError, encodePreamble, MAGIC } from '../../../shared/backups/format.ts';
import { backupFrames } from '../../../shared/backups/wire.ts';
import { BackupMessage } from '../../../shared/gen/shoal/v1/control.ts';
import { useCheapBackupKeys } from '../../support/cheap-backup-keys.ts';
import { GUESSED_FORMS } from '../../support/encodings.ts';
import { partialFake } from '../../support/partial-fake.ts';

useCheapBackupKeys();

const NO_PROGRESS = () => undefined;
const header = BackupMessage.encode({
  message: {
    $case: 'header',
    value: {
      format: 1,
      clusterId: 'c1',
      index: 42,
      objects: 7,
      createdAtMs: Date.UTC(2026, 0, 2),
      rootCertificatePem: 'root',
      rootKeyPem: 'TOP SECRET KEY',
      dataPathPort: 4789,
    },
  },
}).finish();
const MESSAGES = [header, Buffer.alloc(300_000, 'chunk one '), Buffer.from('chunk two')];

async function* all(messages: readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
  yield* messages;
}

async function folder(t: { teardown(fn: () => Promise<void>): void }): Promise<string> {
  const path = await mkdtemp(join(tmpdir(), 'shoal-backup-'));
  t.teardown(() => rm(path, { recursive: true }));
  return path;
}

async function read(path: string, ...passphrases: string[]): Promise<Buffer[]> {
  const backup = await openBackup(path);
  const messages: Buffer[] = [];
  try {
    for await (const message of backup.messages(passphrases, NO_PROGRESS)) {
      messages.push(Buffer.from(message));
    }
  } finally {
    await backup.close();
  }
  return messages;
}

test('a backup can be read back only with its passphrase', async (t) => {
  const dir = await folder(t);
  const path = join(dir, 'backup');
  const written = await writeBackup(path, 'pass', all(MESSAGES), NO_PROGRESS);
  t.like(written, {
    clusterId: 'c1',
    index: 42,
    objects: 7,
    createdAt: '2026-01-02T00:00:00.000Z',
  });
  t.is((await stat(path)).mode & 0o777, 0o600);
  t.deepEqual(await readdir(dir), ['backup'], 'nothing is left beside it');
  t.deepEqual(await read(path, 'pass'), MESSAGES.map(Buffer.from));
  await t.throwsAsync(read(path, 'other'), {
    instanceOf: BackupFileError,
    message: /passphrase is wrong/,
  });
  const bytes = await readFile(path);
  t.false(bytes.includes('TOP SECRET KEY'));
  t.false(bytes.includes('chunk one'));
});

test('a backup never overwrites a file, and a failed backup leaves no file behind', async (t) => {
  const dir = await folder(t);
  const path = join(dir, 'backup');
  await writeFile(path, 'precious');
  await t.throwsAsync(writeBackup(path, 'pass', all(MESSAGES), NO_PROGRESS), { message: /exists/ });
  t.is(await readFile(path, 'utf8'), 'precious');
  async function* broken(): AsyncGenerator<Uint8Array> {
    yield header;
    throw new Error('the daemon went away');
  }
  await t.throwsAsync(writeBackup(join(dir, 'second'), 'pass', broken(), NO_PROGRESS), {
    message: /went away/,
  });
  await t.throwsAsync(writeBackup(join(dir, 'third'), 'pass', all([]), NO_PROGRESS), {
    message: /no backup/,
  });
  t.deepEqual(await readdir(dir), ['backup']);
});

test('a flipped bit anywhere in a backup is detected, and so is truncation', async (t) => {
  const path = join(await folder(t), 'backup');
  await writeBackup(path, 'pass', all([header, Buffer.from('small')]), NO_PROGRESS);
  const good = await readFile(path);
  for (let at = 0; at < good.length; at += 7) {
    const bad = Buffer.from(good);
    bad.writeUInt8(good.readUInt8(at) ^ 0x10, at);
    await writeFile(path, bad);
    await t.throwsAsync(openBackup(path), { instanceOf: BackupFileError }, `byte ${at}`);
  }
  for (const length of [0, 5, 14, 40, good.length - 33, good.length - 1]) {
    await writeFile(path, good.subarray(0, length));
    await t.throwsAsync(openBackup(path), { instanceOf: BackupFileError }, `${length} bytes`);
  }
});

test('a backup from a newer version, or a file that is not a backup, is rejected with a clear error', async (t) => {
  const path = join(await folder(t), 'backup');
  await writeFile(path, `${MAGIC}\0\u0002\0\0\0\0`);
  await t.throwsAsync(openBackup(path), {
    message: /format version 2.*version that created the backup/,
  });
  await writeFile(path, 'PK\u0003\u0004 some archive of another kind');
  await t.throwsAsync(openBackup(path), { message: /not a Shoal backup/ });
  const absurd = { name: 'scrypt', N: 1 << 30, r: 8, p: 1, salt: '' } as const;
  await writeFile(
    path,
    encodePreamble({ clusterId: 'c', createdAt: '', index: 1, objects: 1, kdf: absurd }),
  );
  await t.throwsAsync(openBackup(path), { message: /parameters are out of range/ });
});

const UTF16 = (text: string) => Buffer.from(`\uFEFF${text}`, 'utf16le');
const SAVED: readonly (readonly [string, Uint8Array, string])[] = [
  ['Windows line endings', Buffer.from('correct horse\r\n'), 'correct horse\r'],
  ['a byte-order mark', Buffer.from('\uFEFFcorrect horse\r\n'), '\uFEFFcorrect horse\r'],
  [
    'a byte-order mark and no final newline',
    Buffer.from('\uFEFFcorrect horse'),
    '\uFEFFcorrect horse',
  ],
  ['UTF-16', UTF16('correct horse\r\n'), UTF16('correct horse\r').toString('utf8')],
];
for (const [name, file, legacyVariants] of SAVED) {
  test(`a passphrase file with ${name} is decoded and decrypts backups of any version`, async (t) => {
    const dir = await folder(t);
    const backup = join(dir, 'backup');
    await writeFile(join(dir, 'pass'), file);
    const fromFile = await passphrase(join(dir, 'pass'), true);
    t.is(fromFile.value, 'correct horse');
    // Encrypt the backup with the passphrase as earlier versions read it.
    await writeBackup(backup, legacyVariants, all(MESSAGES), NO_PROGRESS);
    for (const { value, legacyVariants } of [fromFile, passphraseOf('correct horse')]) {
      t.is((await read(backup, value, ...legacyVariants)).length, MESSAGES.length);
    }
  });
}

test('a passphrase file that is not UTF-8 opens existing backups, but encrypts no new one', async (t) => {
  const file = join(await folder(t), 'pass');
  for (const [form, encode] of Object.entries(GUESSED_FORMS)) {
    await writeFile(file, encode('café crème\n'));
    t.is((await passphrase(file, false)).value, 'café crème', form);
    await t.throwsAsync(passphrase(file, true), { message: /pass cannot be read: .* not UTF-8/ });
  }
  // The first release decoded any file as UTF-8.
  await writeFile(file, Buffer.from('61efe0f0eeebfc', 'hex'));
  t.is((await passphrase(file, false)).value, `a${'\uFFFD'.repeat(6)}`);
});

test('the header of an RTF document is not a passphrase', async (t) => {
  const file = join(await folder(t), 'pass');
  await writeFile(file, '{\\rtf1\\ansi\ncorrect horse}');
  await t.throwsAsync(passphrase(file, true), { message: /pass\b.* is rich text \(RTF\)/ });
});

test('a passphrase from the environment is normalized, and a wrong passphrase is rejected', async (t) => {
  t.is(passphraseOf('\uFEFFcorrect horse\r').value, 'correct horse');
  const path = join(await folder(t), 'backup');
  await writeBackup(path, 'correct horse', all(MESSAGES), NO_PROGRESS);
  const { value, legacyVariants } = passphraseOf('battery staple');
  t.true(legacyVariants.length < 12, 'each one costs some tenths of a second');
  await t.throwsAsync(read(path, value, ...legacyVariants), { message: /passphrase is wrong/ });
});

test('a restore sends the external CA key in the header, and the state unchanged', async (t) => {
  const path = join(await folder(t), 'backup');
  const value = { format: 1, clusterId: 'c1', index: 1, rootCertificatePem: 'root' };
  const messages = [
    { $case: 'header', value } as const,
    { $case: 'chunk', value: Buffer.from('state') } as const,
  ].map((message) => BackupMessage.encode(BackupMessage.fromPartial({ message })).finish());
  await writeBackup(path, 'pass', all(messages), NO_PROGRESS);
  const send = async (_path: string, body: AsyncIterable<Uint8Array>) => {
    const { header, chunks } = await readBackup(backupFrames(body));
    return JSON.stringify({ NodeID: `${header.rootKeyPem} ${Buffer.concat(chunks)}` });
  };
  const restore = (caKeyPem: string) =>
    clusterRestore(
      partialFake<Engine>({ send, adoptCluster: async () => undefined }),
      path,
      async () => ({ value: 'pass', legacyVariants: [] }),
      { advertiseAddress: '', caKeyPem },
      NO_PROGRESS,
    );
  await t.throwsAsync(restore(''), { message: /pass the key with --ca-key/ });
  t.regex(await restore('KEY'), /KEY state/);
});
