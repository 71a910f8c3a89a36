import test from 'ava';
import {
  assignSlots,
  hashRangeFor,
  hashRanges,
  maxHashRange,
  slotModuli,
} from '../../../../agent/network/kernel/slots.ts';
import { MAX_REPLICAS } from '../../../../manager/api/control/validation/limits.ts';
import { Network } from '../../../../shared/gen/shoal/v1/objects.ts';
import fc from '../../../support/properties.ts';

const backends = (count: number) =>
  fc
    .uniqueArray(fc.string({ minLength: 5, maxLength: 8 }), { minLength: 1, maxLength: count })
    .map((ids) => ids.map((taskId, i) => ({ taskId, address: `10.0.${i >> 8}.${i & 255}` })));

const shares = (slots: readonly string[]) => {
  const counts = new Map<string, number>();
  for (const slot of slots) counts.set(slot, (counts.get(slot) ?? 0) + 1);
  return counts;
};

const numbered = (length: number) =>
  Array.from({ length }, (_, i) => ({ taskId: `task${i}`, address: `a${i}` }));

for (const [count, range] of [
  [1, 1],
  [2, 2],
  [3, 4],
  [8, 8],
  [9, 16],
  [32, 32],
  [128, 128],
  [129, 256],
  [5000, 8192],
] as const) {
  test(`hashRangeFor() returns ${range} for ${count} backends`, (t) => {
    t.is(hashRangeFor(count), range);
  });
}

test("a network's table has a chain for every number of backends that fits into the network", (t) => {
  const ranges = (...subnets: string[]) =>
    hashRanges(maxHashRange(Network.fromPartial({ ipam: subnets.map((subnet) => ({ subnet })) })));
  t.deepEqual(ranges('10.0.0.0/24', 'fd00::/64'), [1, 2, 4, 8, 16, 32, 64, 128, 256]);
  t.true(ranges('10.0.0.0/23').includes(hashRangeFor(MAX_REPLICAS)));
  t.true(ranges('10.0.0.0/24', '10.0.1.0/24').includes(hashRangeFor(MAX_REPLICAS)));
});

test('every connection finds a slot, and the shares of the backends differ by less than 7%', (t) => {
  for (let count = 1; count <= 10_000; count++) {
    let [unplaced, first, last] = [1, 0, 0];
    for (const modulus of slotModuli(hashRangeFor(count))) {
      first += unplaced / modulus;
      if (count <= modulus) last += unplaced / modulus;
      unplaced *= Math.max(0, 1 - count / modulus);
    }
    if (unplaced > 0 || first / last >= 1.07) return t.fail(`${count} backends`);
  }
  t.pass();
});

test('assignSlots() leaves out no backend of a very large service', (t) => {
  t.is(new Set(assignSlots('10.0.255.1', numbered(5000))).size, 5000);
});

test('assignSlots() gives each backend exactly one slot', (t) => {
  t.notThrows(() =>
    fc.assert(
      fc.property(backends(60), (list) => {
        const slots = assignSlots('10.0.255.1', list);
        const counts = [...shares(slots).values()];
        return (
          slots.length === list.length &&
          !slots.includes('') &&
          Math.max(...counts) - Math.min(...counts) === 0 &&
          counts.length === list.length
        );
      }),
    ),
  );
});

test('assignSlots() does not depend on the order of the backends', (t) => {
  fc.assert(
    fc.property(backends(40), fc.infiniteStream(fc.nat()), (list, weights) => {
      const shuffled = list
        .map((backend) => ({ backend, weight: weights.next().value ?? 0 }))
        .sort((a, b) => a.weight - b.weight)
        .map(({ backend }) => backend);
      t.deepEqual(assignSlots('10.0.255.1', shuffled), assignSlots('10.0.255.1', list));
    }),
  );
});

test('assignSlots() moves few other slots when a backend is removed', (t) => {
  let moved = 0;
  let kept = 0;
  for (let n = 66; n <= 128; n += 4) {
    const list = numbered(n);
    const before = assignSlots('10.0.255.1', list);
    for (let gone = 0; gone < n; gone++) {
      const after = assignSlots(
        '10.0.255.1',
        list.filter((_, i) => i !== gone),
      );
      for (const [slot, address] of before.entries()) {
        if (address === `a${gone}`) continue;
        if (after[slot] === address) kept += 1;
        else moved += 1;
      }
    }
  }
  // A sorted list would move half of the slots.
  t.true(moved / (moved + kept) < 0.15, `${moved} of ${moved + kept}`);
});

test('assignSlots() places the same backends differently for another service', (t) => {
  const list = numbered(8);
  t.notDeepEqual(assignSlots('10.0.255.1', list), assignSlots('10.0.255.2', list));
});

test('assignSlots() returns no slots without backends', (t) => {
  t.deepEqual(assignSlots('10.0.255.1', []), []);
});

test('assignSlots() is stable for a fixed input, so that an upgrade rewrites no elements', (t) => {
  const list = ['aa', 'bb', 'cc', 'dd', 'ee', 'ff'].map((taskId) => ({ taskId, address: taskId }));
  t.is(assignSlots('10.0.0.2', list).join(' '), 'bb ff cc ee dd aa');
});
