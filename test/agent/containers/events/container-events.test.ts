import test from 'ava';
import { matches } from '../../../../agent/api/engine/routes/events.ts';
import { publishHealth } from '../../../../agent/containers/events/container-events.ts';
import { LocalEventBus, stamp } from '../../../../agent/containers/events/events.ts';
import type { Container } from '../../../../agent/containers/runtime/types.ts';
import { silentLog } from '../../../../shared/log.ts';
import { containerConfig } from '../../../support/container-config.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { partialFake } from '../../../support/partial-fake.ts';

test("a container that becomes healthy emits Docker's event, which matches Docker's filter", async (t) => {
  const events = new LocalEventBus(new ManualClock());
  const config = containerConfig('true', {
    id: 'c'.repeat(64),
    name: 'web.1.x',
    image: 'web:1',
    labels: { a: 'b' },
  });
  const runtime = {
    get: async (id: string) => (id === config.id ? partialFake<Container>({ config }) : undefined),
  };
  await publishHealth({ runtime, events, log: silentLog }, config.id, 'unhealthy');
  await publishHealth({ runtime, events, log: silentLog }, 'gone', 'healthy');
  const [event, ...more] = events.past();
  t.deepEqual(more, []);
  t.like(event, {
    type: 'container',
    action: 'health_status: unhealthy',
    actorId: config.id,
    attributes: { a: 'b', image: 'web:1', name: 'web.1.x' },
  });
  const wanted = (action: string) => new Map([['event', [action]]]);
  if (event === undefined) return t.fail();
  t.true(matches(event, wanted('health_status')));
  t.false(matches(event, wanted('start')));
});

test('event times increase, but follow a clock that is set back by a long time', (t) => {
  const event = { type: 'container', action: 'start', actorId: 'c' } as const;
  t.is(stamp(event, 'local', 100_000, 101_000_000_000n).atNs, 101_000_000_001n);
  t.is(stamp(event, 'local', 100_000, 900_000_000_000n).atMs, 100_000);
});
