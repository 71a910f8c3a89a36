import test from 'ava';
import {
  hasMountAt,
  isWriteDisabled,
  mountAt,
  mountKind,
  parseMountinfo,
} from '../../../shared/linux/mountinfo.ts';

test("hasMountAt() decodes the kernel's escaping of paths", (t) => {
  const mountinfo = '187 27 0:48 / /srv/my\\040data rw,relatime - tmpfs tmpfs rw\n';
  t.true(hasMountAt(mountinfo, '/srv/my data'));
  t.false(hasMountAt(mountinfo, '/srv/my'));
});

test('mountAt() returns the topmost mount, even if it has no source', (t) => {
  const mountinfo = `1 0 8:1 / /a rw - ext4 /dev/sda1 rw
2 1 0:9 / /a ro,nodev shared:3 master:1 - tmpfs  rw,size=4k
`;
  t.deepEqual(mountAt(mountinfo, '/a'), {
    id: '2',
    device: '0:9',
    point: '/a',
    options: 'ro,nodev',
    tags: ['shared:3', 'master:1'],
    type: 'tmpfs',
    source: '',
    superOptions: 'rw,size=4k',
  });
});

test('mountKind() recognizes FUSE file systems', (t) => {
  const kindOf = (type: string, path = '/a') => mountKind(`2 1 0:9 / /a rw - ${type} x rw\n`, path);
  for (const type of ['fuse', 'fuse.sshfs', 'fuseblk']) t.is(kindOf(type), 'fuse');
  for (const type of ['fusectl', 'ext4']) t.is(kindOf(type), 'other');
  t.is(kindOf('fuse', '/b'), 'none');
});

test('isWriteDisabled() distinguishes a failed file system from one that was mounted read-only', (t) => {
  for (const [rest, expected] of [
    ['rw,relatime - ext4 /dev/sdb rw,errors=remount-ro', false],
    ['rw,relatime - ext4 /dev/sdb ro,errors=remount-ro', true],
    ['rw,relatime - ext4 /dev/sdb rw,errors=remount-ro,emergency_ro', true],
    ['ro,relatime - ext4 /dev/sdb ro', false],
    ['rw,relatime - nfs4 nas:/export ro', false],
  ] as const) {
    t.deepEqual(parseMountinfo(`1 0 8:16 / /v ${rest}`).map(isWriteDisabled), [expected], rest);
  }
});
