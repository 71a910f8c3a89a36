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
    failures: 0,
    tries: 0,
    reports: 0,
  };
  let imagesChanged: () => void = () => undefined;
  const keeper = new ServiceImageKeeper({
    nodeId: 'here',
    holds: {
      setNeeded(needed) {
        host.needed = [...needed.keys()];
      },
      onImagesChanged(listener) {
        imagesChanged = listener;
        return () => undefined;
      },
      reconcile: async () => undefined,
      releaseAll: async () => undefined,
      unpublished: async () => host.stored.filter((key) => host.needed.includes(key)),
    },
    async copy({ key }) {
      if (++host.tries <= host.failures) throw new Error('unreachable');
      host.stored.push(key);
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
      { key: 'a', copyTo: ['here'] },
      { key: 'b', copyTo: ['other'] },
    ],
  });
  await clock.advance(600_000);
  t.like(host, { stored: ['a'], tries: 4, reports: 1 });
  t.deepEqual(keeper.unpublished, ['a']);
  receive({ removed: ['a'] });
  await clock.advance(600_000);
  t.deepEqual([keeper.unpublished, clock.timers], [[], 0]);
});

test('a copy that is withdrawn at once does not start', async (t) => {
  const { clock, host, receive } = start(t);
  receive({ changed: [{ key: 'a', copyTo: ['here'] }] });
  await clock.advance(500);
  receive({ changed: [{ key: 'a' }] });
  await clock.advance(60_000);
  t.is(host.tries, 0);
});
