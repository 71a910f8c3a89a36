import test from 'ava';
import { WatchEvent } from '../../../../shared/gen/shoal/v1/control.ts';
import { swarmEvents } from '../../../../shared/model/cluster/swarm-events.ts';

const nodeWith = (description: object) =>
  ({ kind: { $case: 'node', value: { id: 'n1', description } } }) as const;

for (const [description, count] of [
  [{ contents: { storage: [{ name: 'data' }] } }, 0],
  [{ peers: {} }, 0],
  [{ isCpuSaturated: true }, 0],
  [{ peers: {}, hostname: 'h2' }, 1],
  [{ diskPressure: 'the disk is full' }, 1],
] as const) {
  test(`a node that reports ${JSON.stringify(description)} has ${count} events`, (t) => {
    const change = { action: 'update', previous: nodeWith({}), object: nodeWith(description) };
    t.is(swarmEvents(WatchEvent.fromPartial(change)).length, count);
  });
}
