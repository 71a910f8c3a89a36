import test from 'ava';
import { hasMountAt } from '../../../../agent/host/disk/mountinfo.ts';

test("hasMountAt() decodes the kernel's escaping of paths", (t) => {
  const mountinfo = '187 27 0:48 / /srv/my\\040data rw,relatime - tmpfs tmpfs rw\n';
  t.true(hasMountAt(mountinfo, '/srv/my data'));
  t.false(hasMountAt(mountinfo, '/srv/my'));
});
