import test from 'ava';
import {
  containerContexts,
  isSystemPath,
  selinuxContexts,
} from '../../../../../agent/containers/runtime/security/selinux.ts';
import fc from '../../../../support/properties.ts';

test('SELinux contexts come from the host policy, or else from container-selinux', (t) => {
  const text = 'process = "system_u:system_r:my_t:s0"\ncontent = "x"\nfile = "u:r:my_file_t:s0"\n';
  t.deepEqual(selinuxContexts(text), {
    process: 'system_u:system_r:my_t:s0',
    files: 'u:r:my_file_t:s0',
  });
  t.is(selinuxContexts('').process, 'system_u:system_r:container_t:s0');
});

test('each container has its own ordered pair of SELinux categories', (t) => {
  const id = fc.array(fc.constantFrom(...'0123456789abcdef'), { minLength: 64, maxLength: 64 });
  fc.assert(
    fc.property(id, (digits) => {
      const contexts = containerContexts(selinuxContexts(''), { id: digits.join('') });
      const { process, files } = contexts ?? { process: '', files: '' };
      const [, low, high] = /:s0:c(\d+),c(\d+)$/.exec(process) ?? [];
      t.true(Number(low) < Number(high) && Number(high) < 1024, process);
      t.true(files.endsWith(`:c${low},c${high}`));
    }),
  );
});

test('label options override parts of the SELinux contexts or disable confinement', (t) => {
  const id = 'c0ffee'.repeat(8);
  const of = (labels: string[], more = {}) =>
    containerContexts(selinuxContexts(''), { id, security: { labels }, ...more });
  t.deepEqual(of(['type:my_t', 'level:s0:c1,c2', 'filetype:my_file_t']), {
    process: 'system_u:system_r:my_t:s0:c1,c2',
    files: 'system_u:object_r:my_file_t:s0:c1,c2',
  });
  t.is(of(['disable']), undefined);
  t.is(of([], { security: { privileged: true } }), undefined);
  t.is(of([], { namespaces: { pid: 'host' } }), undefined);
  t.regex(of(['type:my_t'], { namespaces: { pid: 'host' } })?.process ?? '', /:my_t:/);
});

test('isSystemPath() protects system directories from relabeling, but not their subdirectories', (t) => {
  const paths = ['/', '/usr', '/home', '/home/ann', '/srv/web', '/var/lib/app'];
  t.deepEqual(paths.filter(isSystemPath), ['/', '/usr', '/home']);
});
