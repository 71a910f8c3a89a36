// Checks that a `pre_start` step shares a single-writer volume only with the replica of its service, on one node.
import test from 'ava';
import { progressAfter } from '../../../manager/model/services/pre-start.ts';
import { PreStart } from '../../../shared/gen/shoal/v1/objects.ts';
import { isPreStart } from '../../../shared/model/service/pre-start.ts';
import { World } from './world.ts';

for (const [source, scope, sharing] of [
  ['a', 'single', 'none'],
  ['a', 'multi', 'onewriter'],
  ['group:disks', 'multi', 'none'],
] as const) {
  test(`a step runs beside the replica that writes to ${source} (${scope}, ${sharing})`, async (t) => {
    const world = await World.start();
    t.teardown(() => world.stop());
    await world.addVolume('a', { driver: 'nfs', group: 'disks', access: { scope, sharing } });
    await world.addService('db', source);
    await world.run(5);
    const nodeId = world.running('db')[0]?.nodeId ?? '';
    await world.addService('rival', source);
    await world.change('service', 'db', (now) => ({
      ...now,
      spec: now.spec && {
        ...now.spec,
        preStart: PreStart.fromPartial({ steps: [{ args: ['migrate'] }] }),
      },
      previousSpec: now.spec,
      specVersion: 2,
      preStart: progressAfter(0),
      updateStatus: { state: 'updating', startedAtMs: 1, completedAtMs: 0, message: '' },
    }));
    await world.run(5);
    const places = () => world.running('db').map((task) => [isPreStart(task), task.nodeId]);
    t.deepEqual(places(), [
      [false, nodeId],
      [true, nodeId],
    ]);
    // The replica's replacement does not wait for the step.
    world.host(nodeId).containers.delete(world.running('db')[0]?.id ?? '');
    await world.run(5);
    t.deepEqual(places(), [
      [true, nodeId],
      [false, nodeId],
    ]);
    t.deepEqual([world.running('rival'), world.violations], [[], []]);
  });
}
