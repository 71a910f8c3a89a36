import { spawnSync } from 'node:child_process';
import test from 'ava';
import { ECOSYSTEMS } from '../../../shared/scan/ecosystems.ts';
import { SeededRandom } from '../../support/seeded-random.ts';

/** Versions from oldest to newest. Versions joined by `=` are equal. */
const ORDERS: Readonly<Record<string, readonly string[]>> = {
  Debian: [
    '1.0~~ 1.0~~a 1.0~rc1 1.0 = 1.0-0 = 0:1.0 1.0-1~bpo1 1.0-1 1.0-1+b1 1.0-1+deb12u1 1.0-1.1 1.0-10 1.0a 1.0+dfsg 1.0.1 1.2 1.10 = 1.010 1:0.1',
    '3.0.11-1~deb12u1 3.0.11-1~deb12u2 3.0.11-1 3.0.11-1+x',
  ],
  Ubuntu: ['1.1.1f-1ubuntu2 1.1.1f-1ubuntu2.16 1.1.1f-1ubuntu2.20'],
  Alpine: [
    '1.2_alpha 1.2_alpha1 1.2_alpha2 1.2_beta1 1.2_pre1 1.2_rc1 1.2_rc1-r1 1.2 1.2-r0 1.2-r1 1.2-r10 1.2_git20200101 1.2_p1 1.2_p1-r1 1.2a 1.2b 1.2.01 1.2.1 1.2.3 1.10 2',
    '3.1.4-r5 3.1.4-r6 3.1.5-r0',
  ],
  'Rocky Linux': [
    '1.0~rc1-1 1.0-1 = 0:1.0-1 1.0-1.el9 1.0-2.el9 1.0-10.el9 1.0^git1-1 1.0a-1 1.0.1-1 = 1.0_1-1 1.10-1 1:0.1-1',
    '3.0.7-24.el9 3.0.7-25.el9_3 3.0.7-25.el9_10',
  ],
  npm: [
    '0.9.0 1.0.0-0 1.0.0-1 1.0.0-alpha 1.0.0-alpha.1 1.0.0-alpha.beta 1.0.0-beta 1.0.0-beta.2 1.0.0-beta.11 1.0.0-rc.1 1.0.0 = 1.0.0+build = v1.0.0 = 1.0 1.0.1 1.2.0 1.10.0 2.0.0',
  ],
  Go: ['v0.0.0-20200101000000-abcdefabcdef 0.0.0-20210101000000-0123456789ab 0.1.0 v0.1.1'],
  PyPI: [
    '1.0.dev1 1.0a1.dev1 1.0a1 = 1.0.alpha-1 1.0a2 1.0b1 1.0rc1 = 1.0c1 1.0 = 1 = 1.0.0 = v1.0 1.0+abc 1.0+5 1.0+5.1 1.0.post1.dev1 1.0.post1 = 1.0-1 = 1.0.rev1 1.0.post2 1.1 1.10 1!0.1',
  ],
  RubyGems: ['0.9 1.0.a = 1.a 1.0.a10 1.0.b1 1.0.rc1 1.0 = 1 = 1.0.0 1.0.1 1.2 1.10'],
  Packagist: [
    'dev-main 1.0-dev 1.0-alpha1 = 1.0.0a1 1.0.0-beta2 1.0.0-RC1 1.0.0 = v1.0 1.0.0-p1 = 1.0-patch1 1.0.1 1.10',
  ],
};

for (const [ecosystem, lines] of Object.entries(ORDERS)) {
  const compare = ECOSYSTEMS[ecosystem] ?? (() => Number.NaN);
  for (const line of lines) {
    test(`${ecosystem}: ${line}`, (t) => {
      const groups = line.replaceAll(' = ', '=').split(' ');
      const ranked = groups.flatMap((group, rank) =>
        group.split('=').map((text) => ({ text, rank })),
      );
      for (const a of ranked) {
        for (const b of ranked) {
          const expected = Math.sign(a.rank - b.rank);
          t.is(Math.sign(compare(a.text, b.text)), expected, `${a.text} and ${b.text}`);
        }
      }
    });
  }
}

const WORDS =
  '0 1 2 00 01 10 . . . - + ~ ^ _ : a b rc alpha beta dev post pre _rc _p1 -r1 v ! el9 1.0'.split(
    ' ',
  );

function randomVersions(random: SeededRandom, count: number): string[] {
  const one = () => Math.floor(random.next() * WORDS.length);
  return Array.from({ length: count }, () =>
    Array.from({ length: 1 + Math.floor(random.next() * 6) }, () => WORDS[one()]).join(''),
  );
}

for (const compare of new Set(Object.values(ECOSYSTEMS))) {
  test(`${compare.name}() is a total order for arbitrary versions (seeds 1 to 3)`, (t) => {
    for (let seed = 1; seed <= 3; seed += 1) {
      const all = randomVersions(new SeededRandom(seed), 40);
      const signs = all.map((a) => all.map((b) => Math.sign(compare(a, b))));
      const sign = (a: number, b: number) => signs[a]?.[b] ?? Number.NaN;
      const wrong: string[] = [];
      for (const a of all.keys()) {
        for (const b of all.keys()) {
          if (sign(a, b) + sign(b, a) !== 0) wrong.push(`${all[a]} and ${all[b]}`);
          if (sign(a, b) > 0) continue;
          for (const c of all.keys()) {
            if (sign(b, c) <= 0 && sign(a, c) > 0) wrong.push(`${all[a]}, ${all[b]}, ${all[c]}`);
          }
        }
      }
      t.deepEqual(wrong, [], `seed ${seed}`);
    }
  });
}

test('the order of Debian versions matches dpkg (seed 1)', (t) => {
  const compare = ECOSYSTEMS.Debian ?? (() => Number.NaN);
  const random = new SeededRandom(1);
  const parts = '0 1 2 01 10 . . ~ + a b rc -1 -2'.split(' ');
  const one = () => {
    const length = 1 + Math.floor(random.next() * 5);
    const text = Array.from({ length }, () => parts[Math.floor(random.next() * parts.length)]).join(
      '',
    );
    return `${random.next() < 0.2 ? '1:' : ''}1${text}`;
  };
  const pairs = Array.from({ length: 100 }, () => [one(), one()] as const);
  // Use one shell for all pairs. It prints one line per pair.
  const script = `while read -r a b; do
    if dpkg --compare-versions "$a" lt "$b"; then echo -1; elif dpkg --compare-versions "$a" eq "$b"; then echo 0; else echo 1; fi
  done`;
  const input = pairs.map((pair) => `${pair.join(' ')}\n`).join('');
  const { stdout } = spawnSync('sh', ['-c', script], { input, encoding: 'utf8' });
  const told = stdout.trim().split('\n').map(Number);
  t.is(told.length, pairs.length);
  for (const [at, [a, b]] of pairs.entries())
    t.is(compare(a, b), told[at] ?? Number.NaN, `${a} and ${b}`);
});
