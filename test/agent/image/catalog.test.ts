import test from 'ava';
import {
  danglingName,
  findImage,
  type NamedImage,
  namesOf,
  planRemoval,
  savedNames,
} from '../../../agent/image/catalog.ts';
import { SingleFlight } from '../../../agent/image/single-flight.ts';

const digest = (digit: string) => `sha256:${digit.repeat(64)}`;
const named = (name: string, image: string, pulled = false): NamedImage => ({
  name,
  targetDigest: digest(image === 'a' ? '1' : '2'),
  imageId: digest(image),
  pulled,
});
const ALL = [
  named('docker.io/library/web:1', 'a', true),
  named('docker.io/library/web:2', 'b'),
  named('reg.example/web:1', 'b'),
];
const IDLE = { force: false, container: undefined };

test('saving a repository includes all its tags, and saving an id or digest includes none', (t) => {
  const saved = (name: string) =>
    savedNames(name, ALL).map(({ found, tag }) => [found.imageId, tag]);
  t.deepEqual(saved('web:2'), [[digest('b'), 'web:2']]);
  t.deepEqual(saved('web'), [
    [digest('a'), 'web:1'],
    [digest('b'), 'web:2'],
  ]);
  for (const unnamed of [digest('a'), 'aaaa', `web@${digest('1')}`, `web:1@${digest('1')}`]) {
    t.deepEqual(saved(unnamed), [[digest('a'), undefined]], unnamed);
  }
  for (const unknown of ['web:3', 'other', 'cccc', digest('c'), `web@${digest('3')}`]) {
    t.throws(() => saved(unknown), { message: /^No such image: / }, unknown);
  }
});

test('an image is found by name, digest, id and id prefix', (t) => {
  t.is(findImage('web:1', ALL)?.imageId, digest('a'));
  t.is(findImage('docker.io/library/web:2', ALL)?.imageId, digest('b'));
  t.is(findImage(`web@${digest('1')}`, ALL)?.imageId, digest('a'));
  t.is(findImage(`web:whatever@${digest('2')}`, ALL)?.imageId, digest('b'));
  t.is(findImage(digest('b'), ALL)?.imageId, digest('b'));
  t.is(findImage('a'.repeat(64), ALL)?.imageId, digest('a'));
  t.is(findImage('aaaa', ALL)?.imageId, digest('a'));
  t.is(findImage('sha256:bbb', ALL)?.imageId, digest('b'));
  for (const unknown of ['web', 'web:3', 'other:1', `other@${digest('1')}`, 'cccc', digest('c')]) {
    t.is(findImage(unknown, ALL), undefined, unknown);
  }
  const alike = [...ALL, { ...named('x:1', 'a'), imageId: `sha256:ab${'0'.repeat(62)}` }];
  t.throws(() => findImage('a', alike), { message: /multiple IDs found with provided prefix: a/ });
});

test('image names are shown in familiar form, and only pulled images have a digest', (t) => {
  t.deepEqual(namesOf(digest('a'), ALL), {
    tags: ['web:1'],
    repoDigests: [`web@${digest('1')}`],
  });
  t.deepEqual(namesOf(digest('b'), ALL), { tags: ['reg.example/web:1', 'web:2'], repoDigests: [] });
  const dangling = [named(danglingName(digest('1')), 'a')];
  t.deepEqual(namesOf(digest('a'), dangling), { tags: [], repoDigests: [] });
  t.is(findImage('aaa', dangling)?.imageId, digest('a'));
});

const plan = (
  name: string,
  all: readonly NamedImage[],
  options = IDLE as Parameters<typeof planRemoval>[3],
) => {
  const found = findImage(name, all);
  if (found === undefined) throw new Error(`${name} is not there`);
  return planRemoval(name, found, all, options);
};

test('removing one of several names only untags the image, even if it is in use', (t) => {
  const removal = plan('web:2', ALL, {
    force: false,
    container: { id: 'c0ffee', isRunning: true },
  });
  t.deepEqual(removal, {
    names: ['docker.io/library/web:2'],
    untagged: ['web:2'],
    deletes: false,
    keepDangling: false,
  });
});

test('removing the last name deletes the image', (t) => {
  const removal = plan('web:1', ALL);
  t.true(removal.deletes);
  t.deepEqual(removal.untagged, ['web:1', `web@${digest('1')}`]);
});

const BY_DIGEST = `web@${digest('1')}`;
const PINNED = [
  named('docker.io/library/web:1', 'a', true),
  named(`docker.io/library/${BY_DIGEST}`, 'a', true),
];

for (const [title, name, others, untagged, deletes] of [
  [
    'the last tag also removes the digest name and the image',
    'web:1',
    [],
    ['web:1', BY_DIGEST],
    true,
  ],
  ['one of two tags keeps the digest name', 'web:1', ['docker.io/library/web:2'], ['web:1'], false],
  [
    'the last tag of one repository removes its digest name',
    'web:1',
    ['reg.example/web:1'],
    ['web:1', BY_DIGEST],
    false,
  ],
  [
    'the last tag keeps the digest name of another repository',
    'web:1',
    [`reg.example/${BY_DIGEST}`],
    ['web:1', BY_DIGEST],
    false,
  ],
  ['a digest name keeps the tag', BY_DIGEST, [], [BY_DIGEST], false],
] as const) {
  test(`planRemoval(): removing ${title}`, (t) => {
    const removal = plan(name, [...PINNED, ...others.map((other) => named(other, 'a'))]);
    const names = untagged.map((each) => `docker.io/library/${each}`);
    t.deepEqual(removal, { names, untagged, deletes, keepDangling: false });
  });
}

test('planRemoval(): a digest name does not exempt the last tag of an image in use from force', (t) => {
  const container = { id: 'c0ffee', isRunning: true };
  t.throws(() => plan('web:1', PINNED, { force: false, container }), { message: /must force/ });
  t.like(plan('web:1', PINNED, { force: true, container }), { deletes: false, keepDangling: true });
});

test('removing an image in use requires force and only untags it', (t) => {
  const container = { id: 'c0ffee000000aaaa', isRunning: false };
  t.throws(() => plan('web:1', ALL, { force: false, container }), {
    message:
      'conflict: unable to remove repository reference "web:1" (must force) - container c0ffee000000 is using its referenced image aaaaaaaaaaaa',
  });
  const forced = plan('web:1', ALL, { force: true, container });
  t.true(forced.keepDangling);
  t.false(forced.deletes);
});

test('removal by id requires force for several repositories and fails for a running container', (t) => {
  t.throws(() => plan('bbbb', ALL), {
    message: /unable to delete b{12} \(must be forced\) - image is referenced in multiple/,
  });
  const forced = plan('bbbb', ALL, { force: true, container: undefined });
  t.deepEqual(forced.untagged, ['reg.example/web:1', 'web:2']);
  t.is(forced.names.length, 2);
  t.throws(() => plan('aaaa', ALL, { force: true, container: { id: 'c0ffee', isRunning: true } }), {
    message: /cannot be forced\) - image is being used/,
  });
  t.true(plan('aaaa', ALL).deletes);
  const container = { id: 'c0ffee', isRunning: false };
  t.throws(() => plan('aaaa', ALL, { force: false, container }), {
    message: /must be forced\) - image is being used by stopped container c0ffee/,
  });
  t.false(plan('aaaa', ALL, { force: true, container }).deletes, 'the container keeps it');
});

test('concurrent requests share one pull until the last one is cancelled', async (t) => {
  const work = new SingleFlight<number>();
  let runs = 0;
  let given: AbortSignal | undefined;
  const gate = Promise.withResolvers<number>();
  const run = (signal: AbortSignal) =>
    work.run(
      'k',
      (shared) => {
        runs += 1;
        given = shared;
        shared.addEventListener('abort', () => gate.reject(shared.reason));
        return gate.promise;
      },
      signal,
    );
  const [a, b] = [new AbortController(), new AbortController()];
  const first = run(a.signal);
  const second = run(b.signal);
  t.is(runs, 1);
  a.abort(new Error('a left'));
  await t.throwsAsync(first, { message: 'a left' });
  t.false(given?.aborted);
  b.abort(new Error('b left'));
  await t.throwsAsync(second, { message: 'b left' });
  t.true(given?.aborted);
  gate.promise.catch(() => undefined);
  const fresh = work.run('k', async () => 7, new AbortController().signal);
  t.is(await fresh, 7);
});
