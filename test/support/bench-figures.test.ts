import test from 'ava';
import { heldMiB } from '../bench/compare/memory.ts';
import { type Round, tableOf } from '../bench/compare/table.ts';

function round(title: string, values: Record<string, number>, stolenShare = 0): Round {
  return new Map(
    Object.entries(values).map(([system, value]) => [
      system,
      { figures: new Map([[title, value]]), stolenShare: system === 'peer' ? stolenShare : 0 },
    ]),
  );
}

const rowsOf = (rounds: readonly Round[]) => tableOf(rounds, 'own', ['peer']).slice(2);

test('a ratio is taken within each round, so that a slower machine does not change it', (t) => {
  const rounds = [1, 2, 4].map((slowness) => round('start', { own: slowness, peer: slowness * 4 }));
  t.deepEqual(rowsOf(rounds), [
    '| start | 3 of 3 | 2.00 (1.00 to 4.00) | 8.00 (4.00 to 16.00) | 0.25 (0.25 to 0.25) |',
  ]);
});

test('steal time in one turn discards the round for all systems', (t) => {
  const rounds = [
    round('start', { own: 1, peer: 2 }),
    round('start', { own: 1, peer: 9 }, 0.2),
    round('stop', { own: 1, peer: 9 }, 0.2),
  ];
  t.deepEqual(rowsOf(rounds), [
    '| start | 1 of 2 | 1.00 | 2.00 | 0.50 |',
    '| stop | 0 of 1 |  |  |  |',
  ]);
});

test('a figure that the baseline lacks, or for which it has zero, gets no ratio', (t) => {
  t.deepEqual(rowsOf([round('move', { own: 3 }), round('lost', { own: 1, peer: 0 })]), [
    '| move | 1 of 1 | 3.00 |  |  |',
    '| lost | 1 of 1 | 1.00 | 0.00 |  |',
  ]);
});

test("a host's memory counts a mapped file once, and the anonymous memory of each process", (t) => {
  const smaps = (fileKiB: number) => `00400000-00800000 r-xp 00000000 fe:00 77 /usr/bin/node
Rss: ${fileKiB + 1024} kB
Pss: 16 kB
Anonymous: 1024 kB
7f0000000000-7f0000400000 rw-p 00000000 00:00 0
Rss: 2048 kB
Anonymous: 2048 kB
`;
  t.is(heldMiB([smaps(4096)]), 7);
  t.is(heldMiB([smaps(4096), smaps(1024), '']), 10);
});
