import test from 'ava';
import { BuildError } from '../../../../agent/builder/errors.ts';
import { imageKey } from '../../../../agent/builder/language/base-images.ts';
import { imagesNeeded, planBuild } from '../../../../agent/builder/language/plan.ts';
import type { Plan } from '../../../../agent/builder/plan-types.ts';
import type { Built, ContextFiles, NamedContext } from '../../../../agent/builder/types.ts';
import { buildRequest, dockerfileOf, planOf } from '../../../support/build-request.ts';

const titles = (plan: Plan) => plan.steps.map(({ title }) => title);

test('FROM accepts a case-insensitive stage name, scratch, or an image with a platform', (t) => {
  const text = `FROM --platform=linux/arm64/v8 a AS Base
RUN 1
FROM bASE AS next
RUN 2
FROM scratch
COPY --from=NEXT x /
COPY --from=0 y /`;
  const plan = planOf(text);
  t.deepEqual(titles(plan), [
    '[base 2/2] RUN 1',
    '[next 1/1] RUN 2',
    '[stage-2 1/2] COPY --from=NEXT x /',
    '[stage-2 2/2] COPY --from=0 y /',
  ]);
  t.deepEqual(plan.steps[0]?.base, { kind: 'image', reference: 'a', platform: 'linux/arm64' });
  t.deepEqual(plan.steps[1]?.base, { kind: 'step', step: 0 });
  t.deepEqual(plan.steps[2]?.base, { kind: 'scratch' });
  t.like(plan.result, { base: undefined, platform: 'linux/amd64' });
});

test('planBuild() stops at the target', (t) => {
  const text = 'FROM a AS one\nRUN 1\nFROM one AS two\nRUN 2';
  t.deepEqual(titles(planOf(text, { target: 'ONE' })), ['[one 2/2] RUN 1']);
  const error = t.throws(() => planOf(text, { target: 'onee' }), { instanceOf: BuildError });
  t.is(error?.message, 'target stage "onee" could not be found (did you mean one?)');
  t.throws(() => planOf(text, { target: '0' }), { message: 'target stage "0" could not be found' });
});

test('the result has the requested platform, or else that of the base image', (t) => {
  const images = { a: { platform: 'linux/386' } };
  t.is(planOf('FROM a', {}, images).result.platform, 'linux/386');
  t.is(planOf('FROM a', { platform: 'linux/aarch64' }, images).result.platform, 'linux/arm64');
  t.is(planOf('FROM a', { platform: 'arm' }).images?.[0]?.platform, 'linux/arm/v7');
  t.throws(() => planOf('FROM a', { platform: 'a/b/c/d' }), { message: /invalid platform/ });
});

test('ONBUILD triggers of a base image run first and can require more images', (t) => {
  const file = dockerfileOf('FROM child\nRUN own');
  const request = buildRequest();
  const images = new Map();
  const known = { hostPlatform: 'linux/amd64', images };
  const [child, ...none] = imagesNeeded(file, request, known);
  t.deepEqual(
    [child, none],
    [{ reference: 'child', platform: 'linux/amd64', firstLine: 1, lastLine: 1 }, []],
  );
  t.throws(() => planBuild(file, request, known), { instanceOf: BuildError });
  const config = { OnBuild: ['COPY --from=tools /t /', 'RUN <<E\nscript\nE'], User: 'u' };
  images.set(imageKey({ reference: 'child', platform: 'linux/amd64' }), {
    config,
    platform: 'linux/amd64',
  });
  t.deepEqual(imagesNeeded(file, request, known), []);
  const plan = planBuild(file, request, known);
  t.deepEqual(titles(plan), [
    '[2/4] ONBUILD COPY --from=tools /t /',
    '[3/4] ONBUILD RUN <<E (script)',
    '[4/4] RUN own',
  ]);
  t.deepEqual(
    plan.images?.map(({ reference }) => reference),
    ['child', 'tools'],
  );
  t.is(plan.result.config.OnBuild, undefined);
});

test('an ONBUILD trigger can pull in a stage that requires its own image', (t) => {
  const file = dockerfileOf('FROM tools AS extra\nFROM child');
  const request = buildRequest();
  const config = { OnBuild: ['COPY --from=extra /t /'] };
  const key = imageKey({ reference: 'child', platform: 'linux/amd64' });
  const images = new Map([[key, { config, platform: 'linux/amd64' }]]);
  const needed = imagesNeeded(file, request, { hostPlatform: 'linux/amd64', images });
  t.deepEqual(
    needed.map(({ reference }) => reference),
    ['tools'],
  );
});

test('ONBUILD triggers of a stage run in the stages that are based on it', (t) => {
  const plan = planOf('FROM a AS b\nONBUILD RUN later\nRUN now\nFROM b AS c\nFROM c');
  t.deepEqual(titles(plan), ['[b 2/2] RUN now', '[c 1/1] ONBUILD RUN later']);
});

test('an invalid ONBUILD trigger is reported at the line of its FROM', (t) => {
  const images = { bad: { config: { OnBuild: ['FROM x'] } } };
  const error = t.throws(() => planOf('FROM a\nFROM bad', {}, images), { instanceOf: BuildError });
  t.is(error?.message, "FROM isn't allowed as an ONBUILD trigger");
  t.like(error?.source, { name: 'Dockerfile', firstLine: 2 });
});

class NoFiles implements ContextFiles {
  directory = async () => '/nowhere';
  close = async () => undefined;
}

class NothingBuilt implements Built {
  readonly config = { Env: ['PATH=/x', 'FROM=bake'], User: 'built' };
  readonly platform = 'linux/amd64';
  store = async () => ({ imageId: '', manifestDigest: '' });
  shareSteps = () => Promise.reject(new Error('no layers here'));
  origins = async () => [];
  withRoot = async <T>(use: (folder: string) => Promise<T>) => use('/nowhere');
  close = async () => undefined;
}

test('named contexts override images and stages', (t) => {
  const namedContexts = new Map<string, NamedContext>([
    ['alpine', { kind: 'image', reference: 'mine:2' }],
    ['src', { kind: 'files', files: new NoFiles() }],
    ['base', { kind: 'built', built: new NothingBuilt() }],
  ]);
  const text = `FROM x AS src
RUN not this
FROM docker.io/library/alpine:latest AS one
COPY --from=src a /
FROM base
COPY --from=one b /`;
  const plan = planOf(text, { namedContexts });
  t.deepEqual(titles(plan), ['[one 2/2] COPY --from=src a /', '[stage-2 1/1] COPY --from=one b /']);
  t.deepEqual(plan.steps[0]?.base, { kind: 'image', reference: 'mine:2', platform: 'linux/amd64' });
  t.like(plan.steps[0]?.work, { sources: [{ from: { kind: 'context', name: 'src' } }] });
  t.deepEqual(plan.steps[1]?.base, { kind: 'context', name: 'base' });
  t.like(plan.result, { base: undefined, baseContext: 'base', config: { User: 'built' } });
});

const REFUSED: readonly [text: string, line: number, message: string][] = [
  ['FROM a AS b\nCOPY --from=b x y', 2, 'circular dependency detected on stage: b'],
  [
    'FROM a AS b\nCOPY --from=c x y\nFROM a AS c\nFROM b',
    2,
    'cannot copy from stage "c", it needs to be defined before current stage "b"',
  ],
  ['FROM a\nCOPY --from=0 x y', 2, 'invalid stage index 0'],
  // biome-ignore lint/suspicious/noTemplateCurlyInString: this is the language under test
  ['ARG B\nFROM ${B}', 2, 'base name (${B}) should not be blank'],
  [
    'FROM Alpine',
    1,
    'failed to parse stage name "Alpine": invalid reference format: repository name (library/Alpine) must be lowercase',
  ],
  ['FROM --platform=$NONE a', 1, 'empty platform value from expression $NONE'],
];

for (const [text, firstLine, message] of REFUSED) {
  test(`planBuild() rejects ${JSON.stringify(text)}`, (t) => {
    const error = t.throws(() => planOf(text), { instanceOf: BuildError });
    t.is(error?.message, message);
    t.is(error?.source.firstLine, firstLine);
  });
}

test("Docker's Dockerfile frontend is built in, and other frontends are rejected by name", (t) => {
  for (const syntax of [
    'docker/dockerfile:1',
    'docker/dockerfile-upstream:master',
    'r.io/docker/dockerfile@sha256:00',
  ]) {
    t.notThrows(() => planOf(`# syntax=${syntax}\nFROM a`));
  }
  const message =
    'the frontend "r.io/other:1" is not supported: only docker/dockerfile is built in';
  t.throws(() => planOf('# syntax=r.io/other:1\nFROM a'), { code: 'unimplemented', message });
  t.throws(() => planOf('FROM a', { args: { BUILDKIT_SYNTAX: 'r.io/other:1' } }), { message });
});

test("SOURCE_DATE_EPOCH sets the image's timestamps", (t) => {
  t.is(planOf('FROM a', { args: { SOURCE_DATE_EPOCH: '1700000000' } }).result.createdMs, 1.7e12);
  t.is(planOf('ARG SOURCE_DATE_EPOCH=1\nFROM a').result.createdMs, 1000);
  t.false('createdMs' in planOf('FROM a').result);
  t.throws(() => planOf('FROM a', { args: { SOURCE_DATE_EPOCH: 'now' } }), {
    message: /^invalid SOURCE_DATE_EPOCH: "now"/,
  });
});

test('--no-cache applies to all stages or to the named ones', (t) => {
  const text = 'FROM a AS one\nRUN 1\nFROM one\nRUN 2';
  const ignoring = (noCache: boolean | string[]) =>
    planOf(text, { noCache }).steps.map(({ ignoresCache }) => ignoresCache);
  t.deepEqual(
    [ignoring(true), ignoring(['ONE']), ignoring(false)],
    [
      [true, true],
      [true, false],
      [false, false],
    ],
  );
});

test("a stage based on another stage has the platform of that stage's image", (t) => {
  t.is(planOf('FROM --platform=linux/arm64 a AS b\nFROM b').result.platform, 'linux/arm64');
});
