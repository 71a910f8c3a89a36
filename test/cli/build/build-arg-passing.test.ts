import test from 'ava';
import { passBuildArgs, passSecrets } from '../../../cli/build/build-arg-passing.ts';

const INHERITED = { PATH: '/bin' };

for (const [name, value, isHidden] of [
  ['NPM_TOKEN', 'a=b\nc', true],
  ['EMPTY', '', true],
  ['DOCKER_PASSWORD', 'secret', true],
  ['SSH_PRIVATE_KEY', 'secret', true],
  ['https_proxy', 'http://ann:secret@proxy:3128', true],
  ['https_proxy', 'http://proxy:3128', false],
  ['Path', '/app/bin', false],
  ['HOME', '/app', false],
  ['DOCKER_HOST', 'tcp://docker:2375', false],
  ['LD_PRELOAD', '/lib/jemalloc.so', false],
] as const) {
  const place = isHidden ? 'the environment' : 'a flag';
  test(`passBuildArgs() puts ${name}=${JSON.stringify(value)} in ${place}`, (t) => {
    t.deepEqual(passBuildArgs({ [name]: value }, INHERITED), {
      flags: ['--build-arg', isHidden ? name : `${name}=${value}`],
      env: { ...INHERITED, ...(isHidden && { [name]: value }) },
    });
  });
}

test('passBuildArgs() omits unset arguments, and replaces inherited variables in any case', (t) => {
  t.deepEqual(passBuildArgs({ UNSET: null, version: '2' }, { VERSION: '1' }), {
    flags: ['--build-arg', 'version'],
    env: { version: '2' },
  });
});

test('passSecrets() passes a value in the environment, and quotes a path with a comma', (t) => {
  const secrets = [
    { id: 'npm', file: '/srv/a,b' },
    { id: 'token', value: 'hunter2' },
  ];
  t.deepEqual(passSecrets(secrets), {
    flags: ['--secret', 'id=npm,"src=/srv/a,b"', '--secret', 'id=token,env=SHOAL_BUILD_SECRET_1'],
    env: { SHOAL_BUILD_SECRET_1: 'hunter2' },
  });
});
