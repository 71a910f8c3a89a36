import test, { type ExecutionContext } from 'ava';
import {
  filterImages,
  IMAGE_FILTERS,
  referencePattern,
} from '../../../../../agent/api/engine/images/image-filters.ts';
import { parseFilters } from '../../../../../agent/api/engine/query/filters.ts';
import { ShoalError } from '../../../../../shared/errors.ts';
import { imageFixture } from '../../../../support/fake-host.ts';

const DIGEST = `sha256:${'5'.repeat(64)}`;
const config = (labels: Record<string, string>) => ({ ...imageFixture().config, labels });
const IMAGES = [
  imageFixture({
    id: 'old',
    tags: ['web:1', 'registry.example:5000/team/web:1'],
    createdAt: '2026-01-01T00:00:00.000000001Z',
    config: config({ a: 'b', keep: '' }),
  }),
  imageFixture({
    id: 'young',
    tags: ['api:2'],
    createdAt: '2026-01-01T00:00:00.000000002Z',
    config: config({ a: 'c' }),
  }),
  imageFixture({ id: 'pinned', tags: [], repoDigests: [`web@${DIGEST}`], createdAt: '' }),
  imageFixture({ id: 'lost', tags: [], repoDigests: [], createdAt: '2026-01-01T02:00:00+01:00' }),
];
const NOW = Date.parse('2026-01-01T02:00:00Z');

async function left(filters: Record<string, unknown>) {
  const query = new URLSearchParams({ filters: JSON.stringify(filters) });
  const find = async (name: string) => {
    const found = IMAGES.find(({ id }) => id === name);
    if (found === undefined) throw new ShoalError('not-found', `No such image: ${name}`);
    return found;
  };
  return filterImages(IMAGES, parseFilters(query, IMAGE_FILTERS), NOW, find);
}

const CASES: readonly [filters: Record<string, unknown>, ids: string[]][] = [
  [{}, ['old', 'young', 'pinned', 'lost']],
  [{ dangling: ['true'] }, ['pinned', 'lost']],
  [{ dangling: { false: true } }, ['old', 'young', 'pinned']],
  [{ label: ['a'] }, ['old', 'young']],
  [{ label: ['a=b', 'keep'] }, ['old']],
  [{ 'label!': ['a=b'] }, ['young', 'pinned', 'lost']],
  [{ before: ['young'] }, ['old', 'pinned']],
  [{ since: ['old'] }, ['young', 'lost']],
  [{ since: ['old', 'young'] }, ['lost']],
  [{ until: ['90m'] }, ['old', 'young', 'pinned']],
  [{ until: ['2026-01-01T00:30:00Z'], since: ['old'] }, ['young']],
  [{ until: ['1767225600'] }, ['pinned']],
  [{ reference: ['web'] }, ['old', 'pinned']],
  [{ reference: ['web:*', 'api'] }, ['old', 'young']],
  [{ reference: ['*/*/web'] }, ['old']],
  [{ reference: ['nothing'] }, []],
];
for (const [filters, ids] of CASES) {
  test(`the image filter ${JSON.stringify(filters)} selects the matching images`, async (t) => {
    t.deepEqual(
      (await left(filters)).map(({ id }) => id),
      ids,
    );
  });
}

test('a reference filter shows only the matching names of an image', async (t) => {
  const [image] = await left({ reference: ['registry.example:5000/*/*'] });
  t.deepEqual(image?.tags, ['registry.example:5000/team/web:1']);
});

const refused = async (t: ExecutionContext, filters: Record<string, unknown>, message: string) => {
  const error = await t.throwsAsync(left(filters));
  t.is(error?.message, message);
};
test('invalid image filter values are rejected', async (t) => {
  await refused(t, { dangling: ['maybe'] }, "invalid filter 'dangling=[maybe]'");
  await refused(t, { dangling: ['true', 'false'] }, "invalid filter 'dangling=[true false]'");
  await refused(t, { before: ['nope'] }, 'No such image: nope');
  await refused(t, { colour: ['red'] }, "invalid filter 'colour'");
  await refused(
    t,
    { reference: ['a['] },
    "invalid filter 'reference=[a[]': syntax error in pattern",
  );
  const error = await t.throwsAsync(left({ until: ['soon'] }));
  t.regex(error?.message ?? '', /^invalid value for "until": "soon"/);
});

// The expected results are those of Go's path.Match.
const PATTERNS: readonly [pattern: string, name: string, matches: boolean][] = [
  ['web', 'web:1', true],
  ['web:*', 'web:1', true],
  ['w?b', 'web:1', true],
  ['a/*', 'a/b:1', true],
  ['*', 'a/b:1', false],
  ['we', 'web:1', false],
  ['w[a-e]b:1', 'web:1', true],
  ['w[^a-e]b', 'web:1', false],
  ['w[xe]b', 'web:1', true],
  ['w[e-a]b', 'web:1', false],
  ['w\\eb:1', 'web:1', true],
  ['w.b', 'web:1', false],
  ['localhost:5000/web', 'localhost:5000/web:1', true],
];
for (const [pattern, name, matches] of PATTERNS) {
  test(`"${pattern}" ${matches ? 'matches' : 'does not match'} ${name}`, (t) => {
    t.is(referencePattern(pattern)(name), matches);
  });
}

for (const pattern of ['[', '[]', '[a', 'a\\', '[a-', '[-a]', '[^]']) {
  test(`"${pattern}" is not a valid reference pattern`, (t) => {
    t.throws(() => referencePattern(pattern), { message: /syntax error in pattern$/ });
  });
}

test('a reference pattern with many wildcards does not backtrack', (t) => {
  const matches = referencePattern(`${'*a'.repeat(30)}b`);
  t.false(matches(`${'a'.repeat(200)}:1`));
  t.true(matches(`${'a'.repeat(200)}b:1`));
});
