import test from 'ava';
import {
  afterCheck,
  afterCollection,
  CHECK_MS,
  dueCollection,
  TRIM_START,
} from '../../../shared/process/idle-trim.ts';

const MIB = 2 ** 20;
const HOUR = 3_600_000 / CHECK_MS;
const IDLE = { cpuMs: 4, garbageMib: 0 };
const BURST = { cpuMs: 70, garbageMib: 10 };
type Check = {
  cpuMs: number;
  waitMs?: number;
  garbageMib: number;
  isAtWork?: boolean;
  live?: number;
};
const repeat = (count: number, ...checks: Check[]): Check[] => Array(count).fill(checks).flat();

/** Returns the numbers of the checks at which a thread collects. The first check has the garbage of startup. */
function collections(checks: readonly Check[], liveMib = 28) {
  let [state, garbage] = [TRIM_START, 10];
  const usage = (live: number) => ({
    heapBytes: (live + garbage) * MIB,
    heldBytes: (live + garbage + 60) * MIB,
  });
  return checks.flatMap(
    ({ cpuMs, waitMs = 0, garbageMib, isAtWork = false, live = liveMib }, index) => {
      garbage += garbageMib;
      const sample = { ...usage(live), cpuMs, waitMs, isAtWork };
      state = afterCheck(state, sample);
      const collection = dueCollection(state, sample);
      if (collection === undefined) return [];
      garbage = 0;
      // An incremental collection has not freed anything when it returns.
      state = afterCollection(state, collection === 'full' ? usage(live) : sample);
      return [collection === 'full' ? index + 1 : `incremental ${index + 1}`];
    },
  );
}

for (const [title, checks, expected] of [
  ['collects the garbage of startup once', repeat(HOUR * 10, IDLE), [1]],
  ['waits for the end of a burst', [IDLE, BURST, BURST, IDLE, IDLE], [1, 4]],
  ['waits for work that uses little CPU', [{ ...IDLE, isAtWork: true }, IDLE], [2]],
  [
    'waits while it is starved of CPU',
    [IDLE, ...repeat(HOUR, { cpuMs: 50, waitMs: 1_900, garbageMib: 1 }), IDLE],
    [1, HOUR + 2],
  ],
  [
    'earns no collection by waiting for a core',
    repeat(7, { ...BURST, waitMs: 1_900 }, IDLE),
    [2, 4, 6, 8, 10],
  ],
  ['skips a burst that left little garbage', [IDLE, { ...BURST, garbageMib: 2 }, IDLE], [1]],
  ['stops when its budget is spent', repeat(7, BURST, IDLE), [2, 4, 6, 8, 10]],
  [
    'earns a collection with longer work',
    [...repeat(5, BURST, IDLE), BURST, IDLE, ...repeat(3, BURST), IDLE],
    [2, 4, 6, 8, 10, 16],
  ],
  [
    'collects a large heap that is mostly garbage',
    [IDLE, { ...BURST, garbageMib: 200 }, IDLE],
    [1, 3],
  ],
  ['leaves a large heap alone while it does not grow', repeat(HOUR, { ...IDLE, live: 150 }), []],
  [
    'collects a large heap incrementally after a burst',
    [IDLE, { ...BURST, garbageMib: 100 }, ...repeat(HOUR, IDLE)].map((check) => ({
      ...check,
      live: 150,
    })),
    ['incremental 50'],
  ],
  [
    'collects incrementally during light work that never ends',
    repeat(120, { cpuMs: 100, garbageMib: 1 }),
    ['incremental 50', 'incremental 100'],
  ],
  ['leaves heavy work to V8', repeat(HOUR, { cpuMs: 1_500, garbageMib: 1 }), []],
  [
    'stops pausing once a collection has found the heap large',
    [IDLE, ...repeat(3, { ...BURST, live: 150 }, { ...IDLE, live: 150 })],
    [1, 3],
  ],
] as const) {
  test(`an idle thread ${title}`, (t) => t.deepEqual(collections(checks), [...expected]));
}

test('slow growth is collected rarely, and leaves a budget for the next burst', (t) => {
  const at = collections([...repeat(HOUR, { ...IDLE, garbageMib: 0.05 }), BURST, IDLE]);
  t.is(at.length, 16);
  t.is(at.at(-1), HOUR + 2);
});

test('collections stay proportional to the CPU time under any periodic load', (t) => {
  for (const cpuMs of [10, 50, 100, 1_000]) {
    for (const pause of [0, 1, 7]) {
      const checks = repeat(1_000, { cpuMs, garbageMib: 8 }, ...repeat(pause, IDLE));
      const totalMs = checks.reduce((sum, check) => sum + check.cpuMs, 0);
      t.true(collections(checks).length <= 5 + totalMs / 500, `${cpuMs} ms, pause ${pause}`);
    }
  }
});
