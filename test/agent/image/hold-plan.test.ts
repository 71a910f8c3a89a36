import test from 'ava';
import { danglingName, holdName, type NamedImage } from '../../../agent/image/catalog.ts';
import { planHolds, unpublishedHolds } from '../../../agent/image/hold-plan.ts';

const [A, B, ID] = ['a', 'b', 'c'].map((digit) => `sha256:${digit.repeat(64)}`) as [
  string,
  string,
  string,
];
const TAG = 'docker.io/library/web:1';
const named = (name: string, pulled = false, targetDigest = A): NamedImage => ({
  name,
  targetDigest,
  imageId: targetDigest === A ? ID : targetDigest,
  pulled,
});
const plan = (key: string, all: NamedImage[], isCopiedHere = false) =>
  planHolds(new Map([[key, { isUnpublished: false, isCopiedHere }]]), all);

test('a hold records whether its image is in a registry', (t) => {
  const rows: [string, NamedImage[], boolean, boolean | undefined][] = [
    ['built', [named(TAG)], false, false],
    ['built, and then built again', [named(danglingName(A))], false, false],
    ['pulled', [named(TAG, true)], false, true],
    ['copied', [named(TAG, true)], true, false],
    ['pulled for a task, and then copied', [named(holdName(A), true)], true, false],
    [
      'pulled, and then untagged',
      [named(danglingName(A)), named(holdName(A), true)],
      false,
      undefined,
    ],
    ['copied earlier', [named(TAG, true), named(holdName(A))], false, undefined],
    ['absent', [named(TAG, false, B)], true, undefined],
  ];
  for (const [title, all, isCopiedHere, pulled] of rows) {
    const set = pulled === undefined ? [] : [{ name: holdName(A), targetDigest: A, pulled }];
    t.deepEqual(plan(A, all, isCopiedHere), { set, release: [] }, title);
  }
});

test('a hold without a digest follows its tag, and stays when the tag is removed', (t) => {
  const hold = named(holdName('web:1'));
  t.like(plan('web:1', [hold, named(TAG, false, B)]).set, [{ name: hold.name, targetDigest: B }]);
  t.deepEqual(plan('web:1', [hold]), { set: [], release: [] });
  for (const id of [ID, 'cccc']) t.like(plan(id, [named(TAG)]).set, [{ targetDigest: A }]);
  t.deepEqual(plan('WEB', [hold, named(TAG)]), { set: [], release: [hold] });
});

test('only images that are held by digest and are in no registry are reported', (t) => {
  const all = [named(holdName(A)), named(holdName(B), true, B), named(holdName('web:1'), false, B)];
  t.deepEqual(unpublishedHolds(all), [A]);
});
