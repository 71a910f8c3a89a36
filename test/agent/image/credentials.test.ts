import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { credentialsFrom, helperCall, helperFor } from '../../../agent/image/credentials.ts';
import { hostCredentials } from '../../../agent/image/io/credential-helper.ts';

const named = (name: string) => ({ kind: 'helper', name }) as const;

test('a registry uses the credential helper for its name, or else for the longest pattern', (t) => {
  const helpers = {
    '*': named('any'),
    '*.amazonaws.com': named('aws'),
    '*.dkr.ecr.*.amazonaws.com': named('ecr'),
    '1.dkr.ecr.eu-west-1.amazonaws.com': named('one'),
    'https://index.docker.io/v1/': named('hub'),
  };
  const name = (host: string) => {
    const helper = helperFor(host, helpers);
    return helper?.kind === 'helper' ? helper.name : undefined;
  };
  t.is(name('1.dkr.ecr.eu-west-1.amazonaws.com'), 'one');
  t.is(name('2.dkr.ecr.eu-west-1.amazonaws.com'), 'ecr');
  t.is(name('x.amazonaws.com'), 'aws');
  t.is(name('docker.io'), 'hub');
  t.is(name('registry.example:5000'), 'any');
  t.is(helperFor('registry.example', { 'registry.example:5000': named('x') }), undefined);
});

test('credential helpers are invoked as Docker invokes them', (t) => {
  t.deepEqual(helperCall(named('ecr-login'), 'registry.example'), {
    argv: ['docker-credential-ecr-login', 'get'],
    input: 'registry.example',
  });
  t.deepEqual(helperCall(named('/opt/helper'), 'docker.io'), {
    argv: ['/opt/helper', 'get'],
    input: 'https://index.docker.io/v1/',
  });
  const answer = (value: object) => credentialsFrom(named('x'), JSON.stringify(value));
  t.like(answer({ Username: 'AWS', Secret: 's' }), { username: 'AWS', password: 's' });
  t.like(answer({ Username: '<token>', Secret: 's' }), { username: '', identityToken: 's' });
  t.throws(() => answer({ Secret: 's3cret' }), { message: /^expected output of the form/ });
});

function program(t: ExecutionContext, script: string): string {
  const folder = mkdtempSync(join(tmpdir(), 'shoal-helper-'));
  t.teardown(() => rmSync(folder, { recursive: true, force: true }));
  const path = join(folder, 'helper');
  writeFileSync(path, `#!/bin/sh\n${script}\n`);
  chmodSync(path, 0o755);
  return path;
}

test('credential helpers and commands return credentials, and failures include the reason', async (t) => {
  const helper = program(
    t,
    'read -r host; echo "{\\"Username\\": \\"$1\\", \\"Secret\\": \\"$host\\"}"',
  );
  const helpers = {
    a: named(helper),
    b: { kind: 'command', username: 'AWS', command: [program(t, 'echo "$1"'), 'token'] },
    c: named(program(t, 'echo "no credentials in sight"; exit 1')),
    d: named('not-installed'),
  } as const;
  t.like(await hostCredentials('a', helpers), { username: 'get', password: 'a' });
  t.like(await hostCredentials('b', helpers), { username: 'AWS', password: 'token' });
  t.is(await hostCredentials('e', helpers), undefined);
  await t.throwsAsync(hostCredentials('c', helpers), {
    message: /^the credential helper .*helper for c failed: no credentials in sight$/,
  });
  await t.throwsAsync(hostCredentials('d', helpers), {
    message: /docker-credential-not-installed for d failed: .*ENOENT/,
  });
});
