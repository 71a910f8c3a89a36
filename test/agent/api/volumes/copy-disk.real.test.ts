// Copies into a small ext4 file system on a loop device, to see what reaches the disk and what happens when it fills up.
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { fileEditor, treeOf, volumeNodes } from '../../../support/volume-nodes.ts';
import { TreeMutator } from './tree-mutator.ts';

const MIB = 1 << 20;

function smallDisk(t: ExecutionContext) {
  const cwd = fs.mkdtempSync(join(tmpdir(), 'shoal-copy-disk-'));
  const env = { PATH: `${process.env.PATH}:/usr/sbin:/sbin` };
  const sh = (script: string) => execFileSync('sh', ['-ec', script], { cwd, env });
  // Without periodic journal commits, only explicit syncs reach the image.
  sh(
    'mkdir live crashed; truncate -s 32M image; mkfs.ext4 -q -b 4096 image; mount -o loop,commit=600 image live',
  );
  t.teardown(() => {
    sh('umount live');
    fs.rmSync(cwd, { recursive: true });
  });
  const live = join(cwd, 'live');
  /** Calls `read` with the place of `path` on the disk as it would be after a power loss. */
  const afterPowerLoss = async (path: string, read: (path: string) => Promise<void>) => {
    sh('cp --sparse=always image snapshot; mount -o loop snapshot crashed');
    try {
      await read(join(cwd, 'crashed', relative(live, path)));
    } finally {
      sh('umount crashed; rm snapshot');
    }
  };
  return { live, afterPowerLoss };
}

// Mounting blocks the event loop, which could make the connection of a concurrent test time out.
test.serial('a finished copy survives a power loss', async (t) => {
  const { live, afterPowerLoss } = smallDisk(t);
  const { a, from, stage, pass } = await volumeNodes(t, { destinationParent: live });
  const tree = new TreeMutator(from, new SeededRandom(1), await fileEditor(a.directory));
  const changes = [
    // The first two are synced file by file. The other one makes the tool sync the whole file system.
    () => fs.writeFileSync(join(from, 'table'), randomBytes(MIB)),
    () => fs.writeFileSync(join(from, 'table'), randomBytes(100), { flag: 'r+' }),
    () => tree.mutate(60),
  ];
  for (const change of changes) {
    change();
    await pass(true);
    await afterPowerLoss(join(stage, 'volume'), async (home) => {
      t.true(fs.existsSync(join(home, 'volume.json')));
      t.is(await treeOf(join(home, '_data')), await treeOf(from));
    });
  }
});

test('a pass stops before it uses the space that must stay free', async (t) => {
  const { live } = smallDisk(t);
  const { b, from, stage, pass } = await volumeNodes(t, { destinationParent: live });
  const { bavail, bsize } = fs.statfsSync(live);
  b.space.keptBytes = bavail * bsize - 8 * MIB;
  fs.writeFileSync(join(from, 'first'), randomBytes(4 * MIB));
  await pass(false);
  fs.writeFileSync(join(from, 'second'), randomBytes(4 * MIB));
  await t.throwsAsync(pass(true), { message: /does not fit.*not enough free disk space/ });
  t.false(fs.existsSync(stage));
});
