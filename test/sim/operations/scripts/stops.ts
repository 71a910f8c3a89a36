// Planned stops of tasks that have no recorded volume, and their replacements.
import { OverlayReach, ServiceSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import { ClaimState } from '../../../../shared/gen/shoal/v1/storage.ts';
import { restarted, serviceSpec, stackSpec, withContainer } from '../specs.ts';
import { FILE_SERVER } from '../world/disk.ts';
import { CSI_DRIVER } from '../world/storage.ts';
import { FOLLOW, on, type Steps, type Story } from './story.ts';

/** A host path on a file server is data, but does not keep a task on its node. */
const FILES = `${FILE_SERVER}/files`;
const files = () => serviceSpec('files', 'files:1', { replicas: 2, data: [FILES] });

function setRegistry({ world }: Steps, canPull: boolean): void {
  for (const host of world.hosts) host.canPull = canPull;
}

function untilGone(
  steps: Steps,
  service: string,
  replicas: number,
  ...nodeIds: string[]
): Promise<void> {
  const isDone = () =>
    steps.ready(service).filter(({ nodeId }) => !nodeIds.includes(nodeId)).length === replicas;
  return steps.world.until(`${service} to leave ${nodeIds}`, isDone);
}

/** Reboots a node, and keeps it from returning until the plan has stopped. */
async function loseInReboot(steps: Steps, id: string): Promise<void> {
  const { world } = steps;
  await steps.startPlan('reboot', { nodeIds: [id], timeoutMs: 6_000 });
  await world.until('the reboot', () => !world.host(id).isOn);
  world.host(id).die();
  await world.until('the plan to stop', () => steps.plan?.state === 'stopped');
}

export const STOP_STORIES = {
  'both nodes of a service with a bind are drained at once': async (steps) => {
    const nodeIds = await steps.start(files());
    for (const id of nodeIds) await steps.drain(id, 0);
    await untilGone(steps, 'files', 2, ...nodeIds);
  },
  'a node that waits for its reboot is drained while another replica restarts': async (steps) => {
    const { world } = steps;
    // A task restarts in place for its host path, and this policy lets it leave the path in a drain.
    const labels = { 'shoal.place-volume': 'prefer' };
    const spec = serviceSpec('files', 'files:1', { replicas: 2, data: ['/srv/files'], labels });
    const [a = '', b = ''] = await steps.start(spec);
    await steps.reboot(a, 5_000);
    await steps.untilPhase(a, 'moving');
    world.host(b).tasks.kill();
    await world.run(200);
    await steps.drain(a, 0);
    await steps.untilPlanEnds();
    await untilGone(steps, 'files', 2, a);
  },
  'a replica crashes while the replacement of another is prepared': async (steps) => {
    const [a = '', b = ''] = await steps.start(files());
    await steps.drain(a);
    await steps.world.run(100);
    steps.world.host(b).tasks.kill();
    await untilGone(steps, 'files', 2, a);
  },
  'a drain ends while the old task of a handover is on a silent node': (steps) =>
    endDrainDuringHandover(steps, false),
  'a drain ends during a handover, just after an election': (steps) =>
    endDrainDuringHandover(steps, true),
  'a new task is drained while the update of a constraint is paused': async (steps) => {
    const spec = (operator: string) =>
      serviceSpec('web', 'web:1', {
        replicas: 2,
        task: { placement: { constraints: [`node.id${operator}n0`] } },
      });
    await steps.start(spec('=='));
    await steps.update('web', () => spec('!='));
    await steps.update('web', (live) => live, { serviceAction: 'pause' });
    const moved = () => steps.ready('web').find(({ nodeId }) => nodeId !== 'n0')?.nodeId;
    await steps.world.until('the first new task', () => moved() !== undefined);
    const id = moved() ?? '';
    await steps.drain(id);
    await steps.world.run(5_000);
    steps.expect(
      ![undefined, id].includes(moved()),
      'a new task has returned to the former constraint',
    );
  },
  'a service with a higher priority needs all nodes': async (steps) => {
    const task = { resources: { reservations: { memoryBytes: 6 * 2 ** 30 } } };
    await steps.start(serviceSpec('low', 'low:1', { replicas: 5, task }));
    await steps.create(
      'service',
      serviceSpec('high', 'high:1', {
        replicas: 3,
        task,
        labels: { 'shoal.place-priority': '10' },
      }),
    );
    await steps.world.run(10_000);
    steps.expect(steps.ready('high').length === 1, 'the service does not preempt exactly one task');
  },
  'a node becomes unreachable while the other nodes lack the image': async (steps) => {
    const endpoint = { ports: [{ targetPort: 80, publishedPort: 8080 }] };
    const id = await steps.startOne(serviceSpec('web', 'web:1', { endpoint }));
    setRegistry(steps, false);
    steps.world.host(id).describe({ overlayReach: OverlayReach.UNREACHABLE });
    await steps.world.run(10_000);
    setRegistry(steps, true);
    await untilGone(steps, 'web', 1, id);
  },
  'a volume has to move while the other nodes lack the image': async (steps) => {
    const id = await steps.startOne(serviceSpec('db', 'db:1', { data: ['data'] }));
    setRegistry(steps, false);
    await steps.drain(id);
    await steps.world.run(10_000);
    setRegistry(steps, true);
    await untilGone(steps, 'db', 1, id);
  },
  'a node reboots after the constraint that named it was removed': async (steps) => {
    await steps.start(serviceSpec('web', 'web:1', { order: 'start-first', task: on('n1') }));
    await steps.update('web', constrainedTo([]));
    await steps.reboot('n1');
    await steps.untilPhase('n1', 'rebooting');
    steps.expect(steps.ready('web').length === 1, 'web waits for a node that it no longer needs');
    await steps.untilPlanEnds();
  },
  'a node reboots after a constraint has named it': async (steps) => {
    const id = await steps.startOne(serviceSpec('web', 'web:1', { order: 'start-first' }));
    await steps.update('web', constrainedTo([`node.id==${id}`]));
    await steps.reboot(id);
    await steps.untilPlanEnds();
    steps.expect(steps.world.host(id).reboots === 1, 'the plan waits for a task that cannot move');
  },
  'a service is updated after its former constraint has stopped matching': async (steps) => {
    const { world } = steps;
    await steps.updateNode('n1', { labels: { zone: 'a' } });
    const placement = { constraints: ['node.labels.zone==a'] };
    await steps.start(serviceSpec('web', 'web:1', { replicas: 3, task: { placement } }));
    await steps.update('web', constrainedTo([]));
    await steps.updateNode('n1', { labels: {} });
    world.observers.push({
      committed: () =>
        steps.expect(steps.ready('web').length >= 2, 'a removed constraint evicts the tasks'),
    });
    await steps.update('web', withContainer({ image: 'web:2' }));
    await world.until(
      'the update',
      () => steps.service('web')?.updateStatus?.state === 'completed',
    );
  },
  'a node with a pinned task without data does not return from its reboot': async (steps) => {
    const labels = { zone: 'a' };
    await steps.updateNode('n1', { labels });
    await steps.start(
      serviceSpec('web', 'web:1', {
        task: { placement: { constraints: ['node.labels.zone==a'] } },
      }),
    );
    await loseInReboot(steps, 'n1');
    await steps.updateNode('n2', { labels });
    await untilGone(steps, 'web', 1, 'n1');
  },
  'an update allows downtime while the node of a volume is lost': (steps) =>
    updateSurvivors(steps, 'data-{{.Task.Slot}}'),
  'an update allows downtime while the node of a bind is lost': (steps) =>
    updateSurvivors(steps, '/srv/data'),
  'a second deployment allows downtime for an update that waits for a lost node': (steps) =>
    updateSurvivors(steps, 'data-{{.Task.Slot}}', { isRepeated: true }),
  'a node with a volume of the policy prefer does not return from its reboot': async (steps) => {
    const labels = { 'shoal.place-volume': 'prefer' };
    const id = await steps.startOne(serviceSpec('db', 'db:1', { data: ['data'], labels }));
    await loseInReboot(steps, id);
    await steps.update('db', restarted);
    await steps.world.run(70_000);
    steps.world.host(id).repair();
    await untilGone(steps, 'db', 1);
  },
  'a drained node reboots while no other node has space for its volume': async (steps) => {
    const id = await steps.startOne(serviceSpec('db', 'db:1', { data: ['data'], labels: FOLLOW }));
    for (const { disk } of steps.world.hosts) disk.freeBytes = 10;
    await steps.drain(id);
    await steps.world.run(1_000);
    await steps.reboot(id);
    await steps.untilPlanEnds();
  },
  'a node returns with the task that its replacement waits for': async (steps) => {
    const id = await steps.startOne(serviceSpec('db', 'db:1', { data: ['data'], labels: FOLLOW }));
    await steps.world.cutOff(id);
    await steps.world.run(5_000);
    await steps.update('db', restarted);
    await steps.world.run(1_000);
    steps.world.host(id).repair();
    await untilGone(steps, 'db', 1);
  },
  'a node with a CSI volume reboots': async (steps) => {
    const { world } = steps;
    await steps.create('volume', {
      name: 'media',
      driver: CSI_DRIVER,
      access: { scope: 'single', sharing: 'all' },
    });
    const id = await steps.startOne(serviceSpec('media', 'media:1', { data: ['csi:media'] }));
    await steps.reboot(id);
    await world.until('the task to stop', () => world.host(id).tasks.running.length === 0);
    await world.run(1_000);
    const isKept = world.store
      .byKey('claim', 'node', id)
      .some(({ state }) => state === ClaimState.PUBLISHED);
    steps.expect(!isKept, 'the node keeps a volume for a task that cannot return to it');
    await steps.untilPlanEnds();
    await untilGone(steps, 'media', 1, id);
  },
} satisfies Record<string, Story>;

/** Deploys a new image to three members, one of which has lost its node and can run on no other. */
async function updateSurvivors(
  steps: Steps,
  source: string,
  { isRepeated = false } = {},
): Promise<void> {
  const { world } = steps;
  const placement = { constraints: ['node.id!=n3', 'node.id!=n4'], maxReplicasPerNode: 1 };
  const db = (image: string) =>
    stackSpec('db', image, { replicas: 3, data: [source], labels: FOLLOW, task: { placement } });
  const updated = () =>
    steps.ready('shop_db').filter(({ spec }) => spec?.container?.image === 'db:2').length;
  await steps.release([db('db:1')]);
  const lost = world.host(steps.nodesOf('shop_db')[0] ?? '');
  lost.die();
  await world.run(10_000);
  if (isRepeated) {
    await steps.deploy([db('db:2')], { timeoutMs: 120_000 });
    await world.run(30_000);
    steps.expect(updated() === 0, 'a member was updated without the override');
  }
  // A client sends no change for a service that already has the spec of its file.
  const specs = isRepeated ? [] : [db('db:2')];
  const unchanged = { keeps: true, watched: ['shop_db'] };
  await steps.deploy(specs, { ...unchanged, allowDowntime: true, timeoutMs: 120_000 });
  await world.run(20_000);
  steps.expect(updated() === 2, `${updated()} of 2 surviving members are updated`);
  steps.expect(steps.isReleasing, 'the release has ended although a member is missing');
  lost.repair();
  await world.until('the update of the last member', () => updated() === 3);
  await steps.untilReleased();
}

function constrainedTo(constraints: string[]): (spec: ServiceSpec) => ServiceSpec {
  return (spec) =>
    ServiceSpec.fromPartial({ ...spec, task: { ...spec.task, placement: { constraints } } });
}

/** Ends a drain after its node has died. A new leader has not heard from the node of the replacement either. */
async function endDrainDuringHandover(steps: Steps, hasNewLeader: boolean): Promise<void> {
  const { world } = steps;
  const spec = serviceSpec('files', 'files:1', {
    replicas: 2,
    data: [FILES],
    order: 'start-first',
  });
  const [id = ''] = await steps.start(spec);
  await steps.drain(id);
  // The node is not marked as down, because an election restarts its timeout.
  world.host(id).die();
  world.changeLeader();
  await world.until('the replacement', () => steps.ready('files').length === 2);
  if (hasNewLeader) world.changeLeader();
  await steps.activate(id);
  await world.run(1_000);
  steps.expect(steps.ready('files').length === 2, 'the working task of the two was stopped');
}
