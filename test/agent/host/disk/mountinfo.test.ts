import test from 'ava';
import { hasMountAt } from '../../../../agent/host/disk/mountinfo.ts';

test('hasMountAt() reads paths as the kernel writes them', (t) => {
  const mountinfo = '187 27 0:48 / /srv/my\\040data rw,relatime - tmpfs tmpfs rw\n';
  t.true(hasMountAt(mountinfo, '/srv/my data'));
  t.false(hasMountAt(mountinfo, '/srv/my'));
});
