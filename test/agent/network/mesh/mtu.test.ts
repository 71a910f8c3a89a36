import test from 'ava';
import { type ProbeResult, searchMtu } from '../../../../agent/network/mesh/mtu.ts';

/** Returns a path that drops packets above `mtu`, and the sizes of the probes that it has received. */
function path(mtu: number, accident: (count: number) => ProbeResult | undefined = () => undefined) {
  const sizes: number[] = [];
  const probe = async (size: number): Promise<ProbeResult> =>
    accident(sizes.push(size)) ?? (size <= mtu ? 'answered' : 'lost');
  return { probe, sizes };
}

test('searchMtu() finds the largest padded size that arrives, whatever the previous result', async (t) => {
  for (const maxMtu of [1370, 1408, 1420, 8921]) {
    for (let mtu = 500; mtu < 1500; mtu += 3) {
      const expected = mtu >= maxMtu ? maxMtu : Math.max(576, mtu - (mtu % 16));
      for (const previous of [undefined, 576, 1328, maxMtu])
        t.is(await searchMtu(path(mtu).probe, maxMtu, previous), expected, `${mtu} of ${maxMtu}`);
    }
  }
});

test('searchMtu() needs few probes for a path that has not changed', async (t) => {
  const [full, narrow] = [path(1500), path(1340)];
  await searchMtu(full.probe, 1420);
  t.deepEqual(full.sizes, [1420]);
  await searchMtu(narrow.probe, 1420, 1328);
  t.deepEqual([...new Set(narrow.sizes)], [1420, 1328, 1344]);
});

test('searchMtu() does not mistake packet loss or a silent peer for a small MTU', async (t) => {
  const lossy = path(1500, (count) => (['lost', 'silent', 'lost', 'lost'] as const)[count - 1]);
  t.is(await searchMtu(lossy.probe, 1420), 1420);
  const dying = path(1340, (count) => (count > 6 ? 'silent' : undefined));
  t.is(await searchMtu(dying.probe, 1420), undefined);
});
