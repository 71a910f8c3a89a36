import { readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import test from 'ava';
import { prepareBinds } from '../../../../../../agent/containers/runtime/mounts/io/binds.ts';

const bind = (submounts: 'read-only' | 'forced') =>
  ({
    type: 'bind',
    source: tmpdir(),
    target: '/m',
    readOnly: true,
    propagation: 'rprivate',
    recursive: true,
    submounts,
  }) as const;

test('before Linux 5.12, submounts of a read-only bind stay writable unless that is forbidden', async (t) => {
  const both = [bind('read-only'), bind('forced')];
  t.like(await prepareBinds(both, undefined, '6.1.0-18-amd64'), both);
  t.like(await prepareBinds([bind('read-only')], undefined, '5.10.0'), [{ submounts: 'writable' }]);
  await t.throwsAsync(prepareBinds(both, undefined, '5.10.0'), {
    message: /^bind-recursive=readonly on \/m requires Linux 5.12, but this host runs 5.10.0/,
  });
});

test('a read-only bind keeps the restrictions of its source mount', async (t) => {
  const proc = { ...bind('read-only'), source: '/proc' };
  const options = /^\S+ \/proc proc (\S+)/m.exec(readFileSync('/proc/mounts', 'utf8'))?.[1] ?? '';
  const expected = ['nosuid', 'nodev', 'noexec'].filter((option) => options.includes(option));
  const [prepared] = await prepareBinds([proc], undefined, '6.1.0');
  t.deepEqual(prepared, expected.length > 0 ? { ...proc, restrictions: expected } : proc);
});
