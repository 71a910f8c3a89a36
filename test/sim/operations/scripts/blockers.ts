// Each blocker meets a reboot, an upgrade or a removal, in both orders. Both operations must then finish.
import { MovePhase, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { withReplicas } from '../../../../shared/model/service/replicas.ts';
import { Client } from '../client.ts';
import { BLOCK_LABEL } from '../oracle/blockers.ts';
import { movesEntering } from '../oracle/facts.ts';
import { loseAndRecover } from '../recovery.ts';
import { serviceSpec, stackSpec, withContainer } from '../specs.ts';
import { FILE_SERVER } from '../world/disk.ts';
import { FOLLOW, on, type Steps, type Story } from './story.ts';

const BLOCKED = { labels: { [BLOCK_LABEL]: 'busy' } };
const database = () => serviceSpec('db', 'db:1', { data: ['data'], labels: FOLLOW });

/** Starts a stack whose web server on n4 has a migration. Returns the node of the database. */
async function startStack(steps: Steps, data = 'data'): Promise<string> {
  const id = await steps.startOne(stackSpec('db', 'db:1', { data: [data] }));
  await steps.start(
    stackSpec('web', 'web:1', { task: on('n4'), preStart: { steps: [{ image: 'migrate:1' }] } }),
  );
  return id;
}

async function migrate(steps: Steps): Promise<void> {
  await steps.update('shop_web', withContainer({ image: 'web:2' }));
  const isRunning = () =>
    steps
      .tasks('shop_web')
      .some(({ preStart, status }) => preStart && status?.state === TaskState.RUNNING);
  await steps.world.until('the step', isRunning);
}

/** Returns the node of a host that the pool has added. */
async function addPoolHost(steps: Steps): Promise<string> {
  const { world } = steps;
  await steps.setPool(1);
  await world.until(
    'the host',
    () => world.store.cluster()?.hostPool?.hosts[0]?.state === 'joined',
  );
  return world.store.cluster()?.hostPool?.hosts[0]?.nodeId ?? '';
}

async function untilBackedUp({ world }: Steps): Promise<void> {
  await world.until('the backup', () => Boolean(world.store.cluster()?.backupStatus?.madeAtMs));
}

/** Loses the cluster, and returns once the new nodes have replaced the lost ones. */
async function beginRecovery(steps: Steps): Promise<{ untilFinished(): Promise<void> }> {
  const { world } = steps;
  await steps.backUp();
  await untilBackedUp(steps);
  const recovery = loseAndRecover(world, new Client(world, 'concurrent')) ?? Promise.resolve();
  await world.until('the new nodes', () => world.store.get('node', 'n5') === undefined);
  return { untilFinished: () => world.finish(recovery) };
}

export const BLOCKER_STORIES = {
  'a node with the label is to reboot': async (steps) => {
    await steps.updateNode('n0', BLOCKED);
    await steps.reboot('n0');
    await steps.world.run(5_000);
    await steps.updateNode('n0', { labels: {} });
    await steps.untilPlanEnds();
  },
  'a node gets the label while its tasks move': async (steps) => {
    await steps.reboot('n0', 2_000);
    await steps.untilPhase('n0', 'moving');
    await steps.updateNode('n0', BLOCKED);
    await steps.world.run(30_000);
    steps.expect(
      steps.plan?.state === 'running',
      'the label stops the plan instead of delaying it',
    );
    await steps.updateNode('n0', { labels: {} });
    await steps.untilPlanEnds();
  },
  'a node with the label is to be removed': async (steps) => {
    await steps.updateNode('n0', BLOCKED);
    await steps.refused(steps.remove('node', 'n0', true), /has the label/);
    await steps.world.cutOff('n0');
    await steps
      .remove('node', 'n0', true)
      .catch(() => steps.expect(false, 'the forced removal of a node that is down was refused'));
  },
  'a database is to be upgraded during a migration': async (steps) => {
    const id = await startStack(steps);
    await migrate(steps);
    await steps.startPlan('upgrade', { nodeIds: [id] });
    await steps.untilPlanEnds();
  },
  'a volume is to move during a migration': async (steps) => {
    const id = await startStack(steps);
    await migrate(steps);
    await steps.drain(id);
    await steps.world.until('the move', () =>
      steps.ready('shop_db').some(({ nodeId }) => nodeId !== id),
    );
  },
  'a database becomes ready, and a migration due, while the permission of its move is in flight':
    async (steps) => {
      const { world } = steps;
      const id = await startStack(steps);
      const firstPass = Promise.withResolvers<void>();
      world.holdFirstPass = () => firstPass.promise;
      await steps.drain(id);
      await steps.untilMove(MovePhase.COPYING);
      world.host(id).tasks.kill();
      await world.until('the restart', () => world.host(id).tasks.running.length > 0);
      world.faultOf = ({ author }) => (author === 'agent' ? 'reject' : undefined);
      await steps.update('shop_web', withContainer({ image: 'web:2' }));
      await world.run(4_000);
      world.faultOf = () => undefined;
      world.latencyOf = (write) => {
        if (movesEntering(world.store, write, MovePhase.STOPPING).length > 0) return 2_500;
        return write.author === 'agent' ? 1_500 : undefined;
      };
      await world.run(300);
      firstPass.resolve();
      await world.run(5_000);
      world.latencyOf = () => undefined;
      await world.until('the move', () =>
        steps.ready('shop_db').some(({ nodeId }) => nodeId !== id),
      );
    },
  'a task with a bind is drained during a migration': async (steps) => {
    const id = await startStack(steps, `${FILE_SERVER}/db`);
    await migrate(steps);
    await steps.drain(id, 0);
    await steps.world.until('the drain', () =>
      steps.ready('shop_db').some(({ nodeId }) => nodeId !== id),
    );
  },
  'a service with a higher priority needs the node of a database during a migration': async (
    steps,
  ) => {
    const reserving = (gib: number) => ({
      ...on('n0'),
      resources: { reservations: { memoryBytes: gib * 2 ** 30 } },
    });
    await steps.start(stackSpec('db', 'db:1', { data: ['data'], task: reserving(4) }));
    await steps.start(
      stackSpec('web', 'web:1', { task: on('n4'), preStart: { steps: [{ image: 'migrate:1' }] } }),
    );
    await migrate(steps);
    const labels = { 'shoal.place-priority': '10' };
    await steps.start(serviceSpec('high', 'high:1', { task: reserving(6), labels }));
  },
  'a migration is due while the tasks of a rebooting node stop': async (steps) => {
    const { world } = steps;
    const id = await startStack(steps);
    const { behaviorOf } = world;
    world.behaviorOf = (task) => ({ ...behaviorOf(task), stopMs: 3_000 });
    await steps.reboot(id);
    await steps.untilPhase(id, 'stopping');
    await migrate(steps);
    steps.expect(
      steps.ready('shop_db').length === 1,
      'a step runs while a reboot interrupts its database',
    );
  },
  'a node is to be upgraded during a release': async (steps) => {
    const stack = (version: number) => [
      stackSpec('web', 'web:1', { task: on('n0') }),
      stackSpec('db', `db:${version}`, { task: on('n1') }),
    ];
    await steps.release(stack(1));
    await steps.deploy(stack(2));
    await steps.startPlan('upgrade', { nodeIds: ['n0'] });
    await steps.untilPlanEnds();
  },
  'a node is to reboot during an update': async (steps) => {
    const [, , c = ''] = await steps.start(
      serviceSpec('web', 'web:1', { replicas: 3, order: 'start-first' }),
    );
    await steps.update('web', withContainer({ image: 'web:2' }));
    await steps.reboot(c);
    await steps.untilPlanEnds();
  },
  'the destination of a move is to reboot': async (steps) => {
    await steps.start(database());
    steps.world.firstPassMs = 3_000;
    await steps.changeLocation('move', 'data', 'n3');
    await steps.untilMove(MovePhase.COPYING);
    await steps.reboot('n3');
    await steps.untilPlanEnds();
    steps.expect(steps.nodesOf('db')[0] === 'n3', 'the reboot has ended the move');
  },
  'a volume is to leave a node that is being rebooted': async (steps) => {
    const id = await steps.startOne(database());
    await steps.reboot(id, 5_000);
    await steps.untilPhase(id, 'moving');
    // The plan cannot yield to the move while its writes fail.
    steps.world.faultOf = ({ author }) => (author === 'maintenance' ? 'reject' : undefined);
    await steps.drain(id);
    await steps.world.run(3_000);
    steps.world.faultOf = () => undefined;
    await steps.untilPlanEnds();
    await steps.world.until('the move', () =>
      steps.ready('db').some(({ nodeId }) => nodeId !== id),
    );
  },
  'a node is to reboot during a backup': async (steps) => {
    const id = await steps.startOne(database());
    await steps.backUp();
    await steps.world.until('the backup', () => steps.world.backups.writing > 0);
    await steps.reboot(id);
    await steps.untilPlanEnds();
  },
  'a backup is due during a reboot': async (steps) => {
    const id = await steps.startOne(database());
    await steps.reboot(id);
    await steps.untilPhase(id, 'stopping');
    await steps.backUp();
    await untilBackedUp(steps);
    steps.expect(steps.world.backups.volumes.has('data'), 'the backup lacks the volume');
  },
  'the write of a finished backup is lost': async (steps) => {
    const { world } = steps;
    await steps.backUp();
    await world.until('the backup', () => world.backups.writing > 0);
    let writes = 0;
    world.faultOf = ({ author }) => (author === 'backups' && writes++ === 0 ? 'reject' : undefined);
    await untilBackedUp(steps);
  },
  'a node is to reboot during a recovery': async (steps) => {
    await steps.start(database());
    const { untilFinished } = await beginRecovery(steps);
    await steps.reboot(steps.idleNode);
    await untilFinished();
    await steps.untilPlanEnds();
  },
  'the node of a held volume is drained during a recovery': async (steps) => {
    await steps.start(database());
    const { untilFinished } = await beginRecovery(steps);
    await steps.drain(steps.world.store.get('location', 'data')?.nodeId ?? '');
    await untilFinished();
    await steps.world.until('the database', () => steps.ready('db').length === 1);
  },
  'held tasks wait beside a host pool': async (steps) => {
    const { world } = steps;
    await steps.start(database());
    await steps.setPool(0);
    await steps.start(serviceSpec('web', 'web:1'));
    const { untilFinished } = await beginRecovery(steps);
    await untilFinished();
    steps.expect(world.provider.machines.size === 0, 'the pool adds a host for a held service');
  },
  'the cluster is lost while its pool adds a host that the backup lacks': async (steps) => {
    const { world } = steps;
    const hosts = () => world.store.cluster()?.hostPool?.hosts ?? [];
    await steps.backUp();
    await untilBackedUp(steps);
    await steps.setPool(1);
    await world.until('the request for a host', () => hosts().length > 0);
    const name = hosts()[0]?.name ?? '';
    await world.finish(loseAndRecover(world, new Client(world, 'concurrent')) ?? Promise.resolve());
    await addPoolHost(steps);
    // The recovered cluster has no record of the machine, so only the operator can delete it.
    const { machines } = world.provider;
    steps.expect(
      machines.has(name) && !machines.get(name),
      'the unknown machine has joined or is gone',
    );
    steps.expect(machines.size === 2, 'the pool has not added exactly one other machine');
  },
  'a host of the pool becomes idle by its reboot': async (steps) => {
    const { world } = steps;
    const id = await addPoolHost(steps);
    await steps.reboot(id, 15_000);
    await steps.setPool(0);
    await steps.untilPlanEnds();
    await world.until('the removal', () => world.provider.machines.size === 0);
  },
  'the operator ends the drain of a host of the pool': async (steps) => {
    const { world } = steps;
    const id = await addPoolHost(steps);
    await steps.start(serviceSpec('logs', 'logs:1', { mode: { $case: 'global', value: {} } }), 6);
    const stateOf = () => world.store.cluster()?.hostPool?.hosts[0]?.state;
    await steps.setPool(0);
    await world.until('the drain', () => stateOf() === 'draining', 60_000, 20);
    await steps.setPool(1);
    await steps.activate(id);
    await world.run(2_000);
    steps.expect(stateOf() === 'joined', `the host of an active node is ${stateOf()}`);
  },
  'a host of the pool has only the volume of a stopped service': async (steps) => {
    const id = await addPoolHost(steps);
    await steps.start(serviceSpec('db', 'db:1', { data: ['data'], task: on(id) }));
    await steps.update('db', (spec) => withReplicas(spec, 0));
    await steps.setPool(0);
    await steps.world.run(30_000);
  },
} satisfies Record<string, Story>;
