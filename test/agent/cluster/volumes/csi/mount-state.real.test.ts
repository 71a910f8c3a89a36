import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { DriverMounter } from '../../../../../agent/cluster/volumes/csi/io/mounter.ts';
import { requireMount } from '../../../../../agent/containers/volume/io/published-mount.ts';

/** Mounts a FUSE file system whose server has exited, so every access fails at once. */
const DEAD_FUSE =
  'exec 3<>/dev/fuse; mount -i -t fuse -o fd=3,rootmode=40000,user_id=0,group_id=0 dead "$0"';

test('the state of a volume follows the mount table and the file system', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'shoal-mount-state-'));
  const [staging, target] = [join(directory, 'staged'), join(directory, 'v')];
  const sh = (script: string, ...paths: string[]) => execFileSync('sh', ['-c', script, ...paths]);
  t.teardown(() => {
    sh(
      'for path in "$0" "$1"; do while umount -c "$path" 2>/dev/null; do :; done; done',
      target,
      staging,
    );
    rmSync(directory, { recursive: true });
  });
  const record = {
    staging,
    target,
    driver: 'd',
    driverVolumeId: 'x',
    generation: 1,
    published: true,
  };
  const mounter = new DriverMounter({ find: () => undefined });
  const volume = { id: 'v', name: 'data', path: target };

  mkdirSync(target);
  t.is(await mounter.stateOf(record), 'unpublished');
  await t.throwsAsync(requireMount(volume), { message: /data is no longer mounted/ });
  mkdirSync(staging);
  t.is(await mounter.stateOf(record), 'dead');
  sh('mount -t tmpfs none "$0"', staging);
  t.is(await mounter.stateOf(record), 'unpublished');
  sh('mount --bind "$0" "$1"', staging, target);
  t.is(await mounter.stateOf(record), 'mounted');
  const requireSame = await requireMount(volume);
  await requireSame();
  sh(DEAD_FUSE, target);
  t.is(await mounter.stateOf(record), 'dead');
  await t.throwsAsync(requireSame(), { message: /mounted again/ });
});
