import test from 'ava';
import { RelayedExecs } from '../../../../agent/api/relay/relayed-execs.ts';

test('relayed execs are evicted oldest first, except those in use', (t) => {
  const execs = new RelayedExecs();
  const place = { containerId: 'c', nodeId: 'n', nodeName: 'h', address: '' };
  execs.add('held', place);
  const release = execs.hold('held');
  for (let i = 0; i < 1_100; i += 1) execs.add(`e${i}`, place);
  t.is(execs.locationOf('held'), place);
  t.is(execs.locationOf('e0'), undefined);
  t.is(execs.locationOf('e1099'), place);
  release();
  execs.add('next', place);
  t.is(execs.locationOf('held'), undefined);
});
