// Checks that a backup restores exactly what was there, or warns. `support/random-tree.c` generates and compares the trees.
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { setTimeout } from 'node:timers/promises';
import { promisify } from 'node:util';
import test from 'ava';
import { TarStructureCheck } from '../../../../shared/backups/tar-structure.ts';
import { tar as tarOf } from '../../../fuzz/tar.ts';
import { backupHost, randomTrees } from '../../../support/backup-host.ts';
import { fileEditor } from '../../../support/volume-nodes.ts';

const run = promisify(execFile);
const never = new AbortController().signal;
const FIRST_SEED = Number(process.env.SHOAL_TEST_SEED ?? 1);
const SEEDS = Number(process.env.SHOAL_TEST_CASES ?? 6);
const MIB = 1 << 20;

const programs = fs.mkdtempSync(join(tmpdir(), 'shoal-trees-'));
const trees = await randomTrees(programs);
const editor = await fileEditor(programs);
test.after.always(() => fs.rmSync(programs, { recursive: true }));

for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
  test.serial(
    `every kind of backup and restore reproduces a random tree, seed ${seed}`,
    async (t) => {
      const host = await backupHost(t);
      await trees.generate(host.path, seed);
      const all = await trees.describe(host.path);
      const expected = all.filter((line) => !line.startsWith('socket'));
      const sockets = all.length - expected.length;
      const archiveOf = async (maxPauseMs: number) => {
        const { tar, warnings } = host.backUp(maxPauseMs);
        const archive = await buffer(tar);
        t.deepEqual(
          warnings.map((warning) => warning.split(':')[0]),
          sockets === 0 ? [] : [`sockets are not backed up (${sockets})`],
        );
        const check = new TarStructureCheck();
        check.add(archive);
        check.end();
        return archive;
      };
      const live = await archiveOf(0);
      t.deepEqual(await trees.describe(await host.restore('live', live)), expected);
      await host.volumes.remove('live', { force: false, users: [] });

      // The root of a cluster volume has its own metadata, which the archive replaces.
      const mounted = join(host.root, 'mounted');
      fs.mkdirSync(mounted);
      const acl = '0200000001000700ffffffff04000000ffffffff20000000ffffffff';
      await run(editor, ['set', mounted, 'system.posix_acl_default', acl]);
      const copied = Readable.from([await archiveOf(1_000)]);
      await host.volumeArchives.restoreMounted({ name: 'mounted', path: mounted }, copied, never);
      t.deepEqual(await trees.describe(mounted), expected);

      await t.throwsAsync(host.restore('partial', live.subarray(0, -1024)), {
        message: /truncated/,
      });
      t.deepEqual(fs.readdirSync(host.directory), ['data']);

      const file = join(host.root, 'backup.tar');
      fs.writeFileSync(file, live);
      const tar = (...args: string[]) =>
        run('tar', ['-f', file, '--numeric-owner', ...args], {
          cwd: host.root,
          maxBuffer: 1 << 26,
        });
      t.is((await tar('-t')).stdout.split('\n').length - 1, expected.length);
      if (seed % 2 === 0) return; // GNU tar cannot create paths beyond PATH_MAX.
      await tar('-xp', '--xattrs', '--xattrs-include=*', '--delay-directory-restore');
      t.deepEqual(await trees.describe(join(host.root, 'data')), expected);
    },
  );
}

const CHANGES: readonly [string, (path: string) => void, string[]][] = [
  ['nothing', () => undefined, []],
  [
    'a truncation',
    (path) => fs.truncateSync(join(path, 'b'), 0),
    ['files shrank while they were read, and were padded with zeros (1): /b'],
  ],
  [
    'an append',
    (path) => fs.appendFileSync(join(path, 'b'), 'more'),
    ['files changed during the backup (1): /b'],
  ],
  [
    'a write in place',
    (path) => fs.writeFileSync(join(path, 'b'), 'new', { flag: 'r+' }),
    ['files changed during the backup (1): /b'],
  ],
  [
    'a move into a directory that was already read',
    (path) => fs.renameSync(join(path, 'c/file'), join(path, 'a/file')),
    ['files changed during the backup (1): /c/'],
  ],
  [
    'a removal',
    (path) => fs.rmSync(join(path, 'c'), { recursive: true }),
    ['files changed during the backup (2): /c, /'],
  ],
];

for (const [what, change, expected] of CHANGES) {
  test(`a live backup reports ${what}`, async (t) => {
    const { path, backUp } = await backupHost(t);
    for (const name of ['a', 'c']) fs.mkdirSync(join(path, name));
    fs.writeFileSync(join(path, 'c/file'), '');
    // The file is larger than all buffers, so the tool is reading it when the first chunk arrives.
    fs.writeFileSync(join(path, 'b'), Buffer.alloc(4 * MIB, 'x'));
    for (const name of ['', 'b', 'c']) fs.utimesSync(join(path, name), 0, 0);
    const { tar, warnings } = backUp(0);
    await tar.next();
    await setTimeout(25); // Timestamps come from the kernel's coarse clock, which must pass the backup's start.
    change(path);
    await buffer(tar);
    t.deepEqual(warnings, expected);
  });
}

for (const maxPauseMs of [0, 1_000]) {
  test(`a backup reports the attributes that it leaves out, with a pause of ${maxPauseMs} ms`, async (t) => {
    const { path, backUp } = await backupHost(t);
    for (const name of 'abcdef') {
      fs.writeFileSync(join(path, name), '');
      await run(editor, ['set', join(path, name), 'security.other', '01']);
    }
    const { tar, warnings } = backUp(maxPauseMs);
    await buffer(tar);
    t.deepEqual(warnings, [
      'files have extended attributes that are not backed up (6): /a, /b, /c, /d, /e, ...',
    ]);
  });
}

test('a restore reports the attributes that the file system rejects', async (t) => {
  const { volumeArchives } = await backupHost(t);
  const tar = tarOf([
    { name: 'data/', type: '5' },
    { name: 'x', type: 'x', data: Buffer.from('26 SCHILY.xattr.other.a=b\n') },
    { name: 'data/file', type: '0' },
  ]);
  t.deepEqual(await volumeArchives.restore('new', Readable.from([tar]), async () => [], never), [
    'extended attributes or ACLs were rejected by the file system (1): /file',
  ]);
});
