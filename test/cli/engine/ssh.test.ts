import test from 'ava';
import { parseSshTarget, sshAddress, sshArguments } from '../../../cli/engine/io/ssh.ts';
import fc from '../../support/properties.ts';

test('parseSshTarget() accepts each form, and sshAddress() formats it', (t) => {
  for (const [text, target] of [
    ['prod_1', { host: 'prod_1' }],
    ['root@203.0.113.1', { host: '203.0.113.1', user: 'root' }],
    ['ssh://h1.example:2222', { host: 'h1.example', port: 2222 }],
    ['ann@corp.example@h1', { host: 'h1', user: 'ann@corp.example' }],
    ['ssh://ann@[2001:db8::1]:22', { host: '2001:db8::1', user: 'ann', port: 22 }],
  ] as const) {
    t.deepEqual(parseSshTarget(text), target);
    t.is(sshAddress(target), text.startsWith('ssh://') ? text : `ssh://${text}`);
  }
});

test('parseSshTarget() rejects options, shell syntax and malformed addresses', (t) => {
  const texts = [
    '',
    'ssh://',
    '-v',
    'ann@-v',
    '-v@h1',
    'h 1',
    'h1;x',
    '$x@h1',
    '@h1',
    'h1:',
    'h1\n',
  ];
  for (const text of [...texts, 'h1:0', 'h1:65536', '2001:db8::1', 'tcp://h1:22', 'h1/path'])
    t.throws(() => parseSshTarget(text), { message: /^invalid SSH address/ }, text);
  t.throws(() => parseSshTarget('ssh://ann:hunter2@h1'), {
    message: 'invalid SSH address: expected USER@HOST without a password',
  });
});

test('an accepted address survives formatting and contains no option or shell syntax', (t) => {
  const unit = fc.constantFrom('ssh://', 'h', '22', '::1', ...'@:[]-. $`/%');
  const property = fc.property(fc.string({ unit, maxLength: 6 }), (text) => {
    let target: ReturnType<typeof parseSshTarget>;
    try {
      target = parseSshTarget(text);
    } catch (error) {
      return (error as Error).message.startsWith('invalid SSH address');
    }
    const isSame = JSON.stringify(parseSshTarget(sshAddress(target))) === JSON.stringify(target);
    return isSame && [target.host, target.user ?? 'u'].every((name) => !/^-|[ $`/]/.test(name));
  });
  t.notThrows(() => fc.assert(property, { numRuns: 5_000 }));
});

test('sshArguments() leaves authentication and host keys to the configuration', (t) => {
  const args = sshArguments({ host: 'h1', user: 'ann', port: 2222 }, 'shoal relay');
  t.deepEqual(args.slice(-7), ['-l', 'ann', '-p', '2222', '--', 'h1', 'shoal relay']);
  t.notRegex(args.join(' '), /HostKey|KnownHosts|BatchMode|Identity/);
});
