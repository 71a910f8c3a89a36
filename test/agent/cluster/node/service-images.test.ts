import test, { type ExecutionContext } from 'ava';
import { ServiceImageKeeper } from '../../../../agent/cluster/node/service-images.ts';
import { ServiceImages } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import { silentLog } from '../../../../shared/log.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

function start(t: ExecutionContext) {
  const clock = new ManualClock();
  const host = {
    needed: [] as string[],
    stored: [] as string[],
    pulled: [] as string[],
    /** The keys whose holds are to be marked as being in no registry. */
    copiedHere: [] as string[],
    failures: 0,
    tries: 0,
    reports: 0,
    reported: [] as string[],
    collections: [] as number[],
    nextCollectionAtMs: Number.POSITIVE_INFINITY,
  };
  let imagesChanged: () => void = () => undefined;
  const keeper = new ServiceImageKeeper({
    nodeId: 'here',
    holds: {
      setNeeded(needed) {
        host.needed = [...needed.keys()];
        host.copiedHere = host.needed.filter((key) => needed.get(key)?.isCopiedHere);
      },
      onImagesChanged(listener) {
        imagesChanged = listener;
        return () => undefined;
      },
      reconcile: async () => undefined,
      releaseAll: async () => undefined,
      unpublished: async () => host.stored.filter((key) => host.needed.includes(key)),
      keys: async () => [...host.stored, ...host.pulled].filter((key) => host.needed.includes(key)),
    },
    disposable: {
      digests: async () => new Set(['a', 'unneeded']),
      async collect(confirmedAtMs, reported) {
        host.reported = [...reported];
        host.collections.push(confirmedAtMs);
        return host.nextCollectionAtMs;
      },
    },
    localUses: async () => () => false,
    async copy({ key, isUnpublished }) {
      if (++host.tries <= host.failures) throw new Error('unreachable');
      (isUnpublished ? host.stored : host.pulled).push(key);
      imagesChanged();
    },
    onChange: () => host.reports++,
    clock,
    log: silentLog,
  });
  const stop = new AbortController();
  const running = keeper.run(stop.signal);
  t.teardown(() => {
    stop.abort();
    return running;
  });
  const receive = (message: Parameters<typeof ServiceImages.fromPartial>[0]) =>
    keeper.receive(ServiceImages.fromPartial(message));
  return { clock, host, keeper, receive };
}

test('an unfinished update releases nothing', (t) => {
  const { host, keeper, receive } = start(t);
  receive({ complete: true, changed: [{ key: 'a' }, { key: 'b' }] });
  receive({ complete: true, changed: [{ key: 'c' }], more: true });
  t.deepEqual(host.needed, ['a', 'b']);
  keeper.disconnected();
  receive({ complete: true, changed: [{ key: 'a' }], more: true });
  receive({ complete: true, changed: [{ key: 'd' }] });
  t.deepEqual(host.needed, ['a', 'd']);
  receive({ removed: ['a'] });
  t.deepEqual(host.needed, ['d']);
});

test('a copy is retried until it succeeds, and is reported until it is released', async (t) => {
  const { clock, host, keeper, receive } = start(t);
  host.failures = 3;
  receive({
    changed: [
      { key: 'a', isUnpublished: true, copyTo: ['here'] },
      { key: 'b', isUnpublished: true, copyTo: ['other'] },
    ],
  });
  await clock.advance(20_000);
  t.like(host, { tries: 3, reports: 1 });
  t.deepEqual(keeper.report.failedCopies, ['a']);
  await clock.advance(60_000);
  t.like(host, { stored: ['a'], copiedHere: ['a'], tries: 4 });
  t.deepEqual(keeper.report, {
    unpublished: ['a'],
    disposable: ['a'],
    stored: [],
    failedCopies: [],
  });
  receive({ removed: ['a'] });
  await clock.advance(600_000);
  t.deepEqual([keeper.report.unpublished, clock.timers], [[], 0]);
});

test('the copy of an image from a registry is not reported as being in no registry', async (t) => {
  const { clock, host, keeper, receive } = start(t);
  receive({ changed: [{ key: 'b', wantsReport: true, copyTo: ['here'] }] });
  await clock.advance(60_000);
  t.deepEqual(host.copiedHere, []);
  t.deepEqual(keeper.report, { unpublished: [], disposable: [], stored: ['b'], failedCopies: [] });
});

test('a pulled image is reported only while the managers ask for it', async (t) => {
  const { clock, host, keeper, receive } = start(t);
  host.pulled = ['b'];
  host.stored = ['built'];
  const storedAfter = async (wantsReport: boolean) => {
    receive({ changed: ['b', 'built', 'absent'].map((key) => ({ key, wantsReport })) });
    await clock.advance(1);
    return keeper.report.stored;
  };
  t.deepEqual(
    [await storedAfter(false), await storedAfter(true), await storedAfter(false)],
    [[], ['b'], []],
  );
  t.is(clock.timers, 0);
});

test('images are collected only when the leader confirms a session that has the list', async (t) => {
  const { clock, host, keeper, receive } = start(t);
  /** Returns the number of collections that a heartbeat starts a minute later. */
  const beat = async (leaderSilentMs = 0) => {
    await clock.advance(60_000);
    keeper.seen(clock.monotonicMs() - leaderSilentMs);
    await clock.advance(1);
    return host.collections.splice(0).length;
  };
  t.is(await beat(), 0, 'no list');
  receive({ complete: true, more: true });
  t.is(await beat(), 0, 'a part of the list');
  receive({ complete: true });
  t.deepEqual([await beat(), await beat()], [1, 0], 'nothing is waiting after the first');

  receive({ removed: ['a'] });
  t.is(await beat(61_000), 0, 'the manager has no leader');
  keeper.disconnected();
  t.is(await beat(), 0, 'a new session without a list');
  host.nextCollectionAtMs = clock.monotonicMs() + 150_000;
  receive({ complete: true });
  t.deepEqual([await beat(), await beat(), await beat()], [1, 0, 1]);
});

test('a copy that is withdrawn at once does not start', async (t) => {
  const { clock, host, receive } = start(t);
  receive({ changed: [{ key: 'a', copyTo: ['here'] }] });
  await clock.advance(500);
  receive({ changed: [{ key: 'a' }] });
  await clock.advance(60_000);
  t.is(host.tries, 0);
});

test('an image counts as disposable for an hour after it has left the list', async (t) => {
  const { clock, host, keeper, receive } = start(t);
  const reportedAfter = async (ms: number) => {
    await clock.advance(ms);
    keeper.seen(clock.monotonicMs());
    await clock.advance(1);
    return host.reported;
  };
  host.nextCollectionAtMs = 0;
  const changed = [
    { key: 'a', isDisposable: true },
    { key: 'b', isDisposable: true },
    { key: 'c' },
  ];
  receive({ complete: true, changed });
  receive({ removed: ['a', 'c'] });
  t.deepEqual(await reportedAfter(1), ['a', 'b']);
  t.deepEqual(await reportedAfter(3_000_000), ['a', 'b']);
  t.deepEqual(await reportedAfter(600_000), ['b']);
});
