import test from 'ava';
import { answerCall, type Call } from '../../../../agent/api/buildkit/calls.ts';
import type { BuildRequest } from '../../../../agent/builder/types.ts';
import { buildRequest, planOf } from '../../../support/build-request.ts';

const FILE = `# check=error=true
ARG MAJOR=1
# TAG of the base
ARG TAG=$MAJOR.2
# WHO is greeted
ARG WHO=you UNUSED=1
# tools are for developers
FROM base AS tools
ARG EDITOR
CMD sh
FROM base:$TAG AS web
ARG WHO
RUN --mount=type=secret,id=token,required --mount=type=ssh make
RUN --mount=type=secret,id=token make
`;

async function ask(call: Call, given: Partial<BuildRequest> = {}, content = Buffer.from(FILE)) {
  const request = buildRequest({ dockerfile: { name: 'Dockerfile', content }, ...given });
  const answer = await answerCall(call, request, async (each) => planOf(FILE, each));
  return {
    ...JSON.parse(String(answer['result.json'])),
    code: String(answer['result.statuscode']),
  };
}

test('a build check lists the warnings of all stages, or of those that the target needs', async (t) => {
  const { warnings, code } = await ask('check');
  t.is(code, '1');
  t.is(warnings.length, 1);
  t.like(warnings[0], {
    ruleName: 'JSONArgsRecommended',
    location: { ranges: [{ start: { line: 10 } }] },
  });
  t.is((await ask('check', { target: 'web' })).code, '0');
});

test('an outline lists the build arguments, secrets and SSH agents that the target uses', async (t) => {
  const { name, args, secrets, ssh } = await ask('outline', { args: { MAJOR: '3' } });
  t.is(name, 'web');
  t.deepEqual(
    args.map((arg: Record<string, string>) => [arg.name, arg.value, arg.description]),
    [
      ['MAJOR', '3', ''],
      ['TAG', '3.2', 'of the base'],
      ['WHO', 'you', 'is greeted'],
    ],
  );
  t.is(secrets.length, 1);
  t.like(secrets[0], { name: 'token', required: true });
  t.like(ssh[0], { name: 'default', required: false });
});

test('targets are listed with their descriptions, also for a Dockerfile saved on Windows', async (t) => {
  const { targets } = await ask('targets');
  t.like(targets, [
    { name: 'tools', description: 'are for developers', default: false },
    { name: 'web', description: '', default: true },
  ]);
  const saved = Buffer.from(`\uFEFF${FILE.replaceAll('\n', '\r\n')}`, 'utf16le');
  t.deepEqual((await ask('targets', {}, saved)).targets, targets);
});
