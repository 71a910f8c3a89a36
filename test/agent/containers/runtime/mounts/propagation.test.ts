import test from 'ava';
import {
  propagationProblem,
  restrictionsOf,
} from '../../../../../agent/containers/runtime/mounts/propagation.ts';

const MOUNTINFO = `22 1 8:1 / / rw,relatime - ext4 /dev/sda1 rw
30 22 8:2 / /data rw,nosuid,noexec,relatime shared:7 - ext4 /dev/sda2 rw
31 22 8:3 / /data/in rw,relatime master:7 - ext4 /dev/sda3 rw`;

test('propagationProblem() requires a shared or slave source mount for mount propagation', (t) => {
  const problem = (path: string, mode: string) => propagationProblem(path, mode, MOUNTINFO);
  t.is(problem('/data/x', 'rshared'), undefined);
  t.is(problem('/data/in', 'slave'), undefined);
  t.is(problem('/database', 'rprivate'), undefined);
  t.is(
    problem('/database', 'shared'),
    'path /database is mounted on / but it is not a shared mount',
  );
  t.is(
    problem('/data/in/x', 'rshared'),
    'path /data/in/x is mounted on /data/in but it is not a shared mount',
  );
  t.is(
    problem('/etc', 'rslave'),
    'path /etc is mounted on / but it is not a shared or slave mount',
  );
});

test('restrictionsOf() returns the restrictions of the innermost mount', (t) => {
  t.deepEqual(restrictionsOf('/data/x', MOUNTINFO), ['nosuid', 'noexec']);
  t.deepEqual(restrictionsOf('/data/in/x', MOUNTINFO), []);
});

test('a mount point can contain a space', (t) => {
  const mountinfo = `${MOUNTINFO}\n32 22 8:4 / /my\\040disk rw,nodev shared:8 - ext4 /dev/sda4 rw\n`;
  t.is(propagationProblem('/my disk/x', 'rshared', mountinfo), undefined);
  t.deepEqual(restrictionsOf('/my disk/x', mountinfo), ['nodev']);
});
