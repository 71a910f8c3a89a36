import test from 'ava';
import { danglingName, holdName, type NamedImage } from '../../../agent/image/catalog.ts';
import { planDisposal, spareCopies } from '../../../agent/image/garbage.ts';

const [DIGEST, OTHER] = [`sha256:${'a'.repeat(64)}`, `sha256:${'b'.repeat(64)}`];
const [HOUR_MS, DAY_MS] = [3_600_000, 86_400_000];

function named(name: string, fields: Partial<NamedImage> = {}): NamedImage {
  return { name, targetDigest: DIGEST, imageId: 'id', pulled: false, ...fields };
}

const deployed = named('web:1', { disposal: 'deployed' });
const pending = named('blog:1', { disposal: 'pending' });
const copy = named(`web@${DIGEST}`, { pulled: true });
const hold = named(holdName(DIGEST));

test('planDisposal() removes only unneeded images whose names are all disposable', (t) => {
  const rows: [string, NamedImage[], confirmedAtMs: number, isDue: boolean][] = [
    ['deployed', [deployed], HOUR_MS, true],
    ['not confirmed since it left the list', [deployed], 0, false],
    ['held', [deployed, hold], DAY_MS, false],
    ['held by tag', [deployed, named(holdName('web:1'))], DAY_MS, false],
    ['not submitted yet', [pending], HOUR_MS, false],
    ['also built for another stack', [deployed, pending], HOUR_MS, false],
    ['never submitted', [pending], DAY_MS, true],
    ['tagged by a user', [deployed, named('mine:1')], DAY_MS, false],
    ['built by a user without a tag', [deployed, named(danglingName(DIGEST))], DAY_MS, false],
    ["a copy of a user's image", [copy], DAY_MS, false],
    ['same ID as a kept image', [deployed, named('mine:1', { targetDigest: OTHER })], DAY_MS, true],
  ];
  for (const [title, all, confirmedAtMs, isDue] of rows) {
    const times = { nowMs: 2 * DAY_MS, confirmedAtMs };
    const { due } = planDisposal(all, new Set(), new Map([[DIGEST, 0]]), times);
    t.deepEqual(
      due.flatMap(({ names }) => names),
      isDue ? all.slice(0, 1) : [],
      title,
    );
  }
});

test('planDisposal() marks submitted images and the copies of disposable images', (t) => {
  const rows: [string, NamedImage, Record<string, boolean>, isMarked: boolean][] = [
    ['entered the list', pending, { wasUnneeded: true }, true],
    ['rebuilt while it was needed', pending, {}, false],
    ['a copy', copy, { isDisposable: true }, true],
    ["a copy of a user's image", copy, {}, false],
    ['a pulled tag', named('web:1', { pulled: true }), { isDisposable: true }, false],
    ["a user's tag", named('web:1'), { isDisposable: true, wasUnneeded: true }, false],
  ];
  for (const [title, name, { wasUnneeded, isDisposable = false }, isMarked] of rows) {
    const reported = new Set(isDisposable ? [DIGEST] : []);
    const before = new Map(wasUnneeded ? [[DIGEST, 0]] : []);
    const plan = planDisposal([name, hold], reported, before, { nowMs: 1, confirmedAtMs: 1 });
    t.deepEqual(plan.deployed, isMarked ? [name] : [], title);
    t.deepEqual([plan.unneededSinceMs.size, plan.nextAtMs], [0, Number.POSITIVE_INFINITY], title);
  }
});

test('planDisposal() marks a copy that arrives after its image has left the list', (t) => {
  const plan = planDisposal([copy], new Set([DIGEST]), new Map(), { nowMs: 1, confirmedAtMs: 1 });
  t.deepEqual(plan.deployed, [copy]);
});

test('planDisposal() waits less for an unsubmitted image on a nearly full disk', (t) => {
  const dueAtMs = (facts: object) =>
    planDisposal([pending], new Set(), new Map([[DIGEST, 0]]), {
      nowMs: 1,
      confirmedAtMs: 1,
      ...facts,
    }).nextAtMs;
  t.is(dueAtMs({}), DAY_MS);
  t.is(dueAtMs({ isDiskLow: true }), HOUR_MS);
});

test('spareCopies() selects only images that have no other purpose on this host', (t) => {
  const spare = { ...copy, isSpare: true } as const;
  const ofPulled = { ...hold, pulled: true };
  const rows: [string, NamedImage[], isSpare: boolean][] = [
    ['a second copy', [spare, ofPulled], true],
    ['pulled for a task', [copy, ofPulled], false],
    ['only held', [ofPulled], false],
    ['also pulled by a user', [spare, ofPulled, named('web:1', { pulled: true })], false],
    ['now in no registry', [spare, hold], false],
  ];
  for (const [title, all, isSpare] of rows)
    t.deepEqual(spareCopies(all), isSpare ? [all] : [], title);
});
