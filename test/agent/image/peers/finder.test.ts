import test from 'ava';
import type { FoundImage } from '../../../../agent/image/found-image.ts';
import { ImageFinder } from '../../../../agent/image/peers/finder.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const digest = (digit: string) => `sha256:${digit.repeat(64)}`;
const image = (digit: string, createdAt: string): FoundImage => ({
  digest: digest(digit),
  mediaType: '',
  sizeBytes: 1,
  architecture: 'amd64',
  os: 'linux',
  createdAt,
  isPulled: false,
  volumes: [],
});
const { signal } = new AbortController();

function start(nodes: Readonly<Record<string, FoundImage | undefined>>) {
  const clock = new ManualClock();
  const state = { nodes, asked: 0 };
  const finder = new ImageFinder({
    nodes: async () => Object.keys(state.nodes),
    has: async (address, wanted) => {
      state.asked += 1;
      return state.nodes[address]?.digest === wanted;
    },
    named: async (address) => state.nodes[address],
    signatures: async (address) => {
      state.asked += 1;
      return address === 'a:1' ? [] : [{ payload: Buffer.from('p'), signature: 's' }];
    },
    clock,
  });
  return { clock, state, finder };
}

test('the finder picks the newest image of a name and remembers its nodes', async (t) => {
  const { finder } = start({
    'a:1': image('1', '2026-01-01T00:00:00Z'),
    'b:1': image('2', '2026-02-01T00:00:00Z'),
    'c:1': undefined,
    'd:1': image('2', '2026-02-01T00:00:00Z'),
  });
  t.like(await finder.byName('web:1', signal), { digest: digest('2') });
  t.deepEqual(finder.known(digest('2')), ['b:1', 'd:1']);
  t.deepEqual(finder.known(digest('1')), []);
});

test('concurrent searches for an image query each node once, and again after a minute', async (t) => {
  const { clock, state, finder } = start({ 'a:1': undefined, 'b:1': undefined });
  const searches = [1, 2, 3].map(() => finder.search(digest('1'), signal));
  t.deepEqual(await Promise.all(searches), [[], [], []]);
  t.deepEqual(await finder.search(digest('1'), signal), []);
  t.is(state.asked, 2);
  state.nodes = { 'a:1': image('1', '') };
  await clock.advance(60_000);
  t.deepEqual(await finder.search(digest('1'), signal), ['a:1']);
});

test('signatures are collected from all nodes once for concurrent starts of an image', async (t) => {
  const { clock, state, finder } = start({ 'a:1': undefined, 'b:1': undefined, 'c:1': undefined });
  const searches = [1, 2].map(() => finder.signatures(digest('1'), signal));
  const found = [{ payload: Buffer.from('p'), signature: 's' }];
  t.deepEqual(await Promise.all(searches), [found, found]);
  t.deepEqual(await finder.signatures(digest('1'), signal), found);
  t.is(state.asked, 3);
  await clock.advance(10_000);
  await finder.signatures(digest('1'), signal);
  t.is(state.asked, 6);
});
