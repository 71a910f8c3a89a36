import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { clearDurably } from '../../../shared/io/disk-sync.ts';

test('clearDurably() empties a mount point, and removes everything around it', async (t) => {
  const root = mkdtempSync(join(tmpdir(), 'shoal-clear-'));
  const disk = join(root, 'raft');
  mkdirSync(disk);
  execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=1m', 'tmpfs', disk]);
  t.teardown(() => {
    execFileSync('umount', [disk]);
    rmSync(root, { recursive: true });
  });
  for (const directory of [join(root, 'audit'), join(disk, 'snapshots')]) {
    mkdirSync(directory);
    writeFileSync(join(directory, 'old'), 'state');
  }
  await clearDurably(root);
  t.deepEqual(readdirSync(root, { recursive: true }), ['raft']);
});
