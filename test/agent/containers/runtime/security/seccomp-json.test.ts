import test from 'ava';
import { parseSeccomp } from '../../../../../agent/containers/runtime/security/seccomp-json.ts';
import { isShoalError } from '../../../../../shared/errors.ts';

const HOST = { architecture: 'x64', kernelVersion: '6.1.0-42-amd64' };
const parse = (profile: object, held: string[] = [], host = HOST) =>
  parseSeccomp(JSON.stringify(profile), host, held);
const rule = (name: string, more = {}) => ({ names: [name], action: 'SCMP_ACT_ALLOW', ...more });
const namesOf = (syscalls: object[], held: string[] = [], host = HOST) =>
  parse({ defaultAction: 'SCMP_ACT_ERRNO', syscalls }, held, host)?.syscalls.map(
    ({ names }) => names[0],
  );

test("a seccomp profile uses the architectures that belong to the host's architecture", (t) => {
  const archMap = [
    { architecture: 'SCMP_ARCH_AARCH64', subArchitectures: ['SCMP_ARCH_ARM'] },
    { architecture: 'SCMP_ARCH_X86_64', subArchitectures: ['SCMP_ARCH_X86'] },
  ];
  const profile = { defaultAction: 'SCMP_ACT_ERRNO', defaultErrnoRet: 1, archMap, syscalls: [] };
  t.deepEqual(parse(profile), {
    defaultAction: 'SCMP_ACT_ERRNO',
    defaultErrnoRet: 1,
    architectures: ['SCMP_ARCH_X86_64', 'SCMP_ARCH_X86'],
    syscalls: [],
  });
});

test('a seccomp rule applies only if its conditions hold', (t) => {
  const rules = [
    rule('plain'),
    rule('admin', { includes: { caps: ['CAP_SYS_ADMIN'] } }),
    rule('others', { excludes: { caps: ['CAP_SYS_ADMIN'] } }),
    rule('arm', { includes: { arches: ['arm64'] } }),
    rule('new', { includes: { minKernel: '6.1' } }),
    rule('newer', { includes: { minKernel: '6.2' } }),
    rule('old', { excludes: { minKernel: '4.8' } }),
  ];
  t.deepEqual(namesOf(rules), ['plain', 'others', 'new']);
  t.deepEqual(namesOf(rules, ['CAP_SYS_ADMIN']), ['plain', 'admin', 'new']);
  t.deepEqual(namesOf(rules, [], { architecture: 'arm64', kernelVersion: '4.4' }), [
    'plain',
    'others',
    'arm',
    'old',
  ]);
});

test('a seccomp profile without rules filters nothing, and an invalid one is rejected', (t) => {
  t.is(parse({}), undefined);
  t.deepEqual(namesOf([{ name: 'one', action: 'SCMP_ACT_ALLOW' }]), ['one']);
  const refused = t.throws(() => parseSeccomp('{', HOST, []));
  t.true(isShoalError(refused, 'invalid-argument'));
  t.regex(refused?.message ?? '', /^Decoding seccomp profile failed: /);
  t.throws(() => namesOf([rule('a', { name: 'b' })]), { message: /both 'name' and 'names'/ });
  t.throws(() => parse({ defaultAction: 'X', architectures: ['a'], archMap: [{}] }), {
    message: /both 'architectures' and 'archMap'/,
  });
});
