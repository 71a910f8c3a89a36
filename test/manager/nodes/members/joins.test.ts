import test from 'ava';
import {
  ABANDONED_AFTER_MS,
  cancelJoin,
  runAbandonedJoins,
} from '../../../../manager/nodes/members/joins.ts';
import { updateAction } from '../../../../manager/store/tables.ts';
import { type Node, NodeState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { POOL_HOST_LABEL } from '../../../../shared/labels/names.ts';
import { silentLog } from '../../../../shared/log.ts';
import { settle } from '../../../support/manual-clock.ts';
import { nodeFixture, serviceFixture, taskOf } from '../../../support/objects.ts';
import { storeFixture } from '../../../support/store.ts';

const HELD = { description: { joinProblem: 'no path' } };
const node = (id: string, fields: Parameters<typeof nodeFixture>[0]) =>
  nodeFixture({ id, certificateKeyDigest: 'key', status: { state: NodeState.DOWN }, ...fields });
const ids = (nodes: Iterable<Node>) => [...nodes].map(({ id }) => id).sort();

test('cancelJoin() removes only a node that was never admitted', async (t) => {
  const fixture = await storeFixture({
    node: [
      node('admitted', {}),
      node('held', HELD),
      node('silent', { description: undefined }),
      node('used', HELD),
    ],
    task: [taskOf(serviceFixture(), { nodeId: 'used' })],
  });
  for (const id of ['held', 'silent', 'held']) await cancelJoin(fixture, id);
  for (const id of ['admitted', 'used'])
    await t.throwsAsync(cancelJoin(fixture, id), { message: /has completed its join/ });
  t.deepEqual(ids(fixture.store.all('node')), ['admitted', 'used']);
});

test('the leader removes a node that disappeared during its join', async (t) => {
  const fixture = await storeFixture({
    node: [
      node('admitted', {}),
      node('held', { ...HELD, status: { state: NodeState.READY } }),
      node('late', HELD),
      node('lost', HELD),
      node('pooled', { ...HELD, spec: { labels: { [POOL_HOST_LABEL]: 'p1' } } }),
      node('silent', { description: undefined }),
      node('voter', { ...HELD, managerStatus: { raftId: '2' } }),
    ],
  });
  const { store, writer, clock } = fixture;
  const stop = new AbortController();
  const loop = runAbandonedJoins({ ...fixture, log: silentLog }, stop.signal);
  await settle();
  await clock.advance(ABANDONED_AFTER_MS - 1_000);
  t.is(store.count('node'), 7);
  const { description } = nodeFixture();
  await writer.write([
    updateAction('node', { ...(store.get('node', 'late') as Node), description }),
  ]);
  await clock.advance(2_000);
  await settle();
  t.deepEqual(ids(store.all('node')), ['admitted', 'held', 'late', 'pooled', 'voter']);
  stop.abort();
  await loop;
});
