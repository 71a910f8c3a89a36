import { Readable } from 'node:stream';
import test from 'ava';
import { deletionOf } from '../../../../manager/model/volumes/locations/deletions.ts';
import type { VolumeCopier } from '../../../../manager/operations/local-volumes/copier.ts';
import { deleteCopies } from '../../../../manager/operations/local-volumes/deletion.ts';
import { NodeState, VolumeLocation } from '../../../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../../../shared/labels/names.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { nodeFixture } from '../../../support/objects.ts';
import { partialFake } from '../../../support/partial-fake.ts';
import { storeFixture } from '../../../support/store.ts';

const HOUR_MS = 3_600_000;

/** Runs a deletion that was requested an hour ago, on a node that was down then. The node's clock is far behind. */
async function returnWith(Instance: object, stack = 'shop', failure?: string) {
  const clock = new ManualClock();
  const pending = [
    { nodeId: 'h1', stack: 'shop', requestedAtMs: clock.now() - HOUR_MS, copyIds: ['old'] },
  ];
  const { store, writer } = await storeFixture({
    node: [nodeFixture({ id: 'h1', status: { state: NodeState.READY } })],
    location: [
      VolumeLocation.fromPartial({ id: 'deleted:db', deletion: { volume: 'db', pending } }),
    ],
  });
  let Own = [
    { Name: 'db', Labels: { [STACK_LABEL]: stack }, Instance: { CreatedAtMs: 5, ...Instance } },
  ];
  const copier = partialFake<VolumeCopier>({
    discard: async () => undefined,
    delete: async () => {
      if (failure !== undefined) throw new Error(failure);
      Own = [];
    },
  });
  const getFromNode = async () => ({
    status: 200,
    chunks: Readable.from([JSON.stringify({ Own })]),
  });
  const step = () =>
    deleteCopies({ store, writer, clock, copier, getFromNode }, 'h1', new AbortController().signal);
  if ((await step()) === 'again') await step();
  return {
    isKept: Own.length > 0,
    problems: deletionOf(store, 'db')?.pending.map(({ problem }) => problem),
  };
}

test('a returning node deletes a recorded copy, and any copy that is older than the request', async (t) => {
  for (const instance of [{ CopyID: 'old', AgeMs: 0 }, { AgeMs: 2 * HOUR_MS }])
    t.deepEqual(await returnWith(instance), { isKept: false, problems: [] });
});

test("a returning node keeps a later volume with the same name, and another stack's volume", async (t) => {
  t.deepEqual(await returnWith({ CopyID: 'new', AgeMs: HOUR_MS / 2 }), {
    isKept: true,
    problems: [],
  });
  t.deepEqual(await returnWith({ AgeMs: 2 * HOUR_MS }, 'blog'), { isKept: true, problems: [] });
});

test('a deletion that the node refuses stays pending with the reason', async (t) => {
  t.deepEqual(await returnWith({ CopyID: 'old' }, 'shop', 'in use'), {
    isKept: true,
    problems: ['in use'],
  });
});
