// Planned operations on a database with three members, of which two must stay ready.
import { MovePhase, type Task } from '../../../../shared/gen/shoal/v1/objects.ts';
import { LivenessDigest } from '../../../../shared/gen/shoal/v1/peer.ts';
import { isOpen } from '../../../../shared/maintenance/plan.ts';
import { withReplicas } from '../../../../shared/model/service/replicas.ts';
import { isDrained, nodesEntering } from '../oracle/facts.ts';
import { withContainer } from '../specs.ts';
import type { Steps, Story } from './story.ts';

type Script = (steps: Steps, members: readonly [string, string, string]) => Promise<unknown>;

const updateImage = (steps: Steps) => steps.update('db', withContainer({ image: 'db:2' }));

/** Counts the ready members at every commit, until all operations of the script have finished. */
function withMembers(script: Script): Story {
  return async (steps) => {
    const { world } = steps;
    const members = await steps.startMembers();
    world.observers.push({
      committed() {
        if (steps.ready('db').length < 2)
          world.fail('availability', 'fewer than two members are ready');
      },
    });
    await script(steps, members);
    const image = steps.service('db')?.spec?.task?.container?.image;
    const isSettled = () =>
      !isOpen(steps.plan) &&
      [...world.store.all('location')].every(({ move }) => move === undefined) &&
      steps
        .ready('db')
        .filter(
          ({ nodeId, spec }) =>
            spec?.container?.image === image && !isDrained(world.store.get('node', nodeId)),
        ).length >= 3;
    await world.until('the operations to finish', isSettled);
  };
}

/** Runs a script that starts a backup with pauses. Checks that two members are ready and not paused until it has succeeded. */
async function backUpDuring(
  steps: Steps,
  script: (start: () => Promise<void>) => Promise<void>,
): Promise<void> {
  const { world } = steps;
  const selected = ['data-1:pause', 'data-2:pause', 'data-3:pause'];
  await script(() => steps.backUp({ volumes: { selected } }));
  const result = () => world.store.cluster()?.backupStatus?.volumes;
  const isOver = () => {
    if (steps.ready('db').filter(({ nodeId }) => !world.backups.paused.has(nodeId)).length < 2)
      world.fail('availability', 'a member is paused while another one is unavailable');
    return result() !== undefined;
  };
  await world.until('the backup', isOver, 120_000, 20);
  steps.expect(result()?.stored === 3, `the backup has failed: ${result()?.errors}`);
}

export const MEMBER_STORIES = {
  'all three nodes reboot': withMembers((steps, members) =>
    steps.startPlan('reboot', { nodeIds: [...members] }),
  ),
  'two nodes are drained': withMembers(async (steps, [a, b]) => {
    await steps.drain(a);
    await steps.drain(b);
  }),
  'the database is updated': withMembers(updateImage),
  'a backup is due during an update': withMembers((steps) =>
    backUpDuring(steps, async (start) => {
      await updateImage(steps);
      await steps.world.run(400);
      await start();
    }),
  ),
  'an update begins during the pause of a backup': withMembers((steps) =>
    backUpDuring(steps, async (start) => {
      const { world } = steps;
      await start();
      const last = steps.nodesOf('db').at(-1) ?? '';
      await world.until('the last pause', () => world.backups.paused.has(last), 60_000, 20);
      await updateImage(steps);
    }),
  ),
  'a node is drained during the pause of a backup': withMembers((steps, [a, , c]) =>
    backUpDuring(steps, async (start) => {
      const { world } = steps;
      await start();
      await world.until('the last pause', () => world.backups.paused.has(c), 60_000, 20);
      await steps.drain(a);
    }),
  ),
  'a node is drained while another reboots': withMembers(async (steps, [a, b]) => {
    await steps.reboot(a);
    await steps.untilPhase(a, 'rebooting');
    await steps.drain(b);
  }),
  'a node reboots while another is drained': withMembers(async (steps, [a, b]) => {
    await steps.drain(b);
    await steps.untilMove(MovePhase.STOPPING);
    await steps.world.run(400);
    await steps.reboot(a);
  }),
  'a node is drained during an update': withMembers(async (steps, [, , c]) => {
    await updateImage(steps);
    await steps.world.run(400);
    await steps.drain(c);
  }),
  'an update begins while a node reboots': withMembers(async (steps, [, , c]) => {
    await steps.reboot(c);
    await steps.untilPhase(c, 'rebooting');
    await updateImage(steps);
  }),
  'the leader changes while two nodes are drained': withMembers(async (steps, [a, b]) => {
    await steps.drain(a);
    await steps.drain(b);
    await steps.untilMove(MovePhase.STOPPING);
    steps.world.changeLeader();
  }),
  'a reboot window opens while a member is down': withMembers(async (steps, [, , c]) => {
    const { world } = steps;
    world.host(c).die();
    await world.run(10_000);
    const times = 'Mon,Tue,Wed,Thu,Fri,Sat,Sun 00:00-23:59';
    await steps.changePlan({ action: 'set-window', window: { times, lbDelayMs: 500 } });
    await world.run(60_000);
    world.host(c).repair();
  }),
  'a move is decided while the permission of a reboot is in flight': withMembers(
    async (steps, [a]) => {
      const { world } = steps;
      world.firstPassMs = 1_500;
      world.latencyOf = (write) =>
        nodesEntering(world.store, write, 'stopping').length > 0 ? 2_000 : undefined;
      await steps.reboot(a, 1_000);
      await steps.changeLocation('move', 'data-2', steps.idleNode);
      // The move is decided again after its conflict, before the rebooting node's task is asked to stop.
      world.faultOf = ({ author }) => (author === 'orchestrator' ? 'reject' : undefined);
      await world.run(8_000);
      world.faultOf = () => undefined;
    },
  ),
  'a move is decided while the permission of another is in flight': withMembers(
    async (steps, [a, b]) => {
      const { world } = steps;
      await steps.drain(a);
      await steps.drain(b);
      await world.run(400);
      world.latencyOf = ({ author }) => (author === 'local-volumes' ? 1_000 : undefined);
    },
  ),
  'a move is decided before the task of a lost node is replaced': withMembers(
    async (steps, [a, , c]) => {
      const { world } = steps;
      world.faultOf = ({ author }) => (author === 'orchestrator' ? 'reject' : undefined);
      await steps.drain(a);
      world.host(c).partition();
      // After a goodbye, the node is down although its last heartbeat is recent.
      world
        .requireLeader()
        .liveness.report(LivenessDigest.fromPartial({ managerId: c, departed: [c] }));
      await world.run(5_000);
      world.faultOf = () => undefined;
      world.host(c).repair();
    },
  ),
  'an update continues after its first task has failed': withMembers(async (steps) => {
    await steps.update('db', (spec) => {
      const update = spec.update && { ...spec.update, failureAction: 'continue' };
      return { ...withContainer({ image: 'db:bad' })(spec), update };
    });
    await steps.world.run(10_000);
    await updateImage(steps);
  }),
  'a member is added while a node waits for load balancers': withMembers(async (steps, [a]) => {
    await steps.reboot(a, 1_000);
    await steps.untilPhase(a, 'moving');
    await steps.update('db', (spec) => withReplicas(spec, 4));
  }),
  'two members are marked as down although they keep running': async (steps) => {
    const { world } = steps;
    const [a, b] = await steps.startMembers();
    const idsOf = (tasks: readonly Task[]) => String(tasks.map(({ id }) => id).sort());
    const before = idsOf(steps.tasks('db'));
    for (const id of [a, b]) await world.cutOff(id);
    await world.run(20_000);
    for (const id of [a, b]) world.host(id).repair();
    await world.run(20_000);
    steps.expect(idsOf(steps.tasks('db')) === before, 'a member that kept running was replaced');
  },
  'a node is to reboot just after an election': withMembers(async (steps, [a]) => {
    const { world } = steps;
    world.changeLeader();
    await steps.reboot(a);
    await steps.untilPlanEnds();
    const attempts = world.journal.counts['a node begins to reboot'];
    steps.expect(attempts === 1, `the reboot has begun ${attempts} times`);
  }),
  'the database is scaled down while a member is down': async (steps) => {
    const { world } = steps;
    const [a] = await steps.startMembers();
    await world.cutOff(a);
    await world.run(1_000);
    await steps.update('db', (spec) => withReplicas(spec, 2));
    await world.run(5_000);
    steps.expect(steps.ready('db').length === 2, 'a member that was ready was removed');
  },
  'two members return to drained nodes': async (steps) => {
    const { world } = steps;
    const [a, b] = await steps.startMembers();
    for (const id of [a, b]) await world.cutOff(id);
    for (const id of [a, b]) await steps.drain(id);
    for (const id of [a, b]) world.host(id).repair();
    await world.until('the drains', () => {
      const nodes = steps.nodesOf('db');
      return nodes.length === 3 && !nodes.includes(a) && !nodes.includes(b);
    });
  },
  'an election delays marking a member as down': withMembers(async (steps, [, , c]) => {
    const { world } = steps;
    world.host(c).die();
    await world.run(1_500);
    world.changeLeader();
    await world.run(1_500);
    await updateImage(steps);
    await world.run(10_000);
    world.host(c).repair();
  }),
  'a host restarts before it is marked as down, and reports the exit of its member late':
    withMembers(async (steps, [, , c]) => {
      const { world } = steps;
      world.host(c).die();
      await world.run(1_500);
      world.changeLeader();
      await world.run(1_500);
      world.faultOf = ({ author }) => (author === 'agent' ? 'reject' : undefined);
      world.host(c).repair();
      await world.run(1_000);
      await updateImage(steps);
      await world.run(5_000);
      world.faultOf = () => undefined;
    }),
  'a node returns during a drain, and reports the exit of its member late': withMembers(
    async (steps, [a, , c]) => {
      const { world } = steps;
      world.host(c).die();
      await world.run(10_000);
      await steps.drain(a);
      await world.run(10_000);
      world.faultOf = ({ author }) => (author === 'agent' ? 'reject' : undefined);
      world.host(c).repair();
      await world.run(5_000);
      world.faultOf = () => undefined;
    },
  ),
} satisfies Record<string, Story>;
