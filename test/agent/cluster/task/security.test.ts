import test from 'ava';
import { securityOf } from '../../../../agent/cluster/task/security.ts';
import { Privileges } from '../../../../shared/gen/shoal/v1/objects.ts';

const of = (fields: Parameters<typeof Privileges.fromPartial>[0]) =>
  securityOf(Privileges.fromPartial(fields));

test("a service's privileges map to the --security-opt options of docker run", (t) => {
  t.deepEqual(of({ seccompMode: 'default', apparmorMode: 'default', selinux: {} }), {});
  t.deepEqual(of({ noNewPrivileges: true, seccompMode: 'unconfined', apparmorMode: 'disabled' }), {
    noNewPrivileges: true,
    seccomp: 'unconfined',
    apparmor: 'unconfined',
  });
  const seccompProfile = Buffer.from('{"defaultAction":"SCMP_ACT_ALLOW"}');
  t.is(of({ seccompMode: 'custom', seccompProfile }).seccomp, seccompProfile.toString());
  t.deepEqual(of({ selinux: { type: 't', level: 's0' } }).labels, ['type:t', 'level:s0']);
  t.deepEqual(of({ selinux: { disable: true, type: 't' } }).labels, ['disable']);
});
