import test from 'ava';
import { CopyDraft } from '../../../../manager/model/volumes/locations/records.ts';
import { CopyStart, CopyState, NodeState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { nodeFixture, serviceFixture } from '../../../support/objects.ts';
import { storeFixture } from '../../../support/store.ts';

const on = (nodeId: string) => ({ nodeId, copyId: `copy-${nodeId}`, start: CopyStart.KEEP });
const STATES = Object.fromEntries(Object.entries(CopyState).map(([name, state]) => [state, name]));

/** Returns a store in which slot 1 of `db` is bound to the volume `data` on a node. The node `down` is down. */
async function withCopyOn(nodeId: string) {
  const down = nodeFixture({ id: 'down', status: { state: NodeState.DOWN } });
  const { store, writer } = await storeFixture({
    node: [...[...'ab'].map((id) => nodeFixture({ id })), down],
    service: [serviceFixture({ spec: { name: 'db' } })],
  });
  let nowMs = 0;
  const change = async (edit: (draft: CopyDraft) => unknown) => {
    const draft = new CopyDraft(store, ++nowMs);
    edit(draft);
    await writer.write(draft.actions);
    return store
      .byKey('location', 'name', 'data')
      .map((one) =>
        [one.nodeId, STATES[one.state], ...one.bindings.map(({ slot }) => slot)].join(' '),
      )
      .sort();
  };
  await change((draft) => draft.bind(draft.create('data', on(nodeId)), { service: 'db', slot: 1 }));
  const copy = () => store.get('location', 'data') ?? missing();
  return { store, change, copy };
}

function missing(): never {
  throw new Error('the current copy has no record');
}

for (const [from, ending, former] of [
  ['a', 'leave', ['a UNCHECKED']],
  ['down', 'leave', ['down LEFT']],
  ['a', 'move', ['a OUTDATED']],
  ['a', 'abandon', ['a ABANDONED']],
  ['a', 'holds-nothing', []],
] as const) {
  test(`the event ${ending} on node ${from} results in ${former[0] ?? 'no record'}`, async (t) => {
    const { change, copy } = await withCopyOn(from);
    t.deepEqual(
      await change((draft) => draft.relocate(copy(), on('b'), ending)),
      [...former, 'b CURRENT 1'].sort(),
    );
  });
}

test('a return to a node replaces the record of its former copy', async (t) => {
  const { change, copy } = await withCopyOn('a');
  await change((draft) => draft.relocate(copy(), on('b'), 'leave'));
  t.deepEqual(await change((draft) => draft.relocate(copy(), on('a'), 'leave')), [
    'a CURRENT 1',
    'b UNCHECKED',
  ]);
});

test('a slot has one binding, and its previous copy stays available to the service', async (t) => {
  const { change } = await withCopyOn('a');
  t.deepEqual(
    await change((draft) => draft.bind(draft.create('data', on('b')), { service: 'db', slot: 1 })),
    ['a CURRENT 0', 'b CURRENT 1'],
  );
});

test('the number of abandoned copies is limited', async (t) => {
  const { store, change, copy } = await withCopyOn('a');
  for (let count = 0; count < 40; count++)
    await change((draft) => draft.relocate(copy(), on('a'), 'abandon'));
  const times = store
    .byKey('location', 'current', 'data')
    .map(({ succession }) => succession?.untilMs ?? 0);
  t.deepEqual([times.length, Math.min(...times)], [32, 10]);
});
