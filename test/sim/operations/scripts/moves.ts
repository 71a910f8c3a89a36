// Moves of local volumes, for a placement group and for a service with one volume for each slot.

import { isShoalError } from '../../../../shared/errors.ts';
import { awaitsNode } from '../../../../shared/model/volume/copy-records.ts';
import { stepClock } from '../../clock-steps.ts';
import { Client } from '../client.ts';
import { isCurrentVolume, isDrained } from '../oracle/facts.ts';
import { startCluster } from '../oracle/rules.ts';
import { type Outcome, outcomeOf } from '../outcome.ts';
import { restarted, serviceSpec } from '../specs.ts';
import type { Code } from '../world/environment.ts';
import type { World } from '../world/world.ts';

export const NODES = ['n0', 'n1', 'n2'] as const;
export const VICTIMS = ['leader', 'source', 'destination'] as const;
type Victim = (typeof VICTIMS)[number];

const GROUP = ['db', 'web', 'sidecar'];
const SETTLE_MS = 200_000;

/** Starts three workers whose tasks start and stop quickly, and whose failure is noticed within about a second. */
export async function startWorkers(seed = 1, code?: Code): Promise<World> {
  const world = await startCluster({
    seed,
    code,
    managers: 0,
    workers: NODES.length,
    heartbeatMs: 300,
  });
  world.behaviorOf = () => ({ pullMs: 50, readyMs: 50, stopMs: 300 });
  return world;
}

async function startGroup(world: World, policy: string): Promise<Client> {
  const client = new Client(world);
  const labels = { 'shoal.place-volume': policy, 'shoal.place-group': 'app' };
  await client.start(serviceSpec('db', 'db:1', { data: ['data', 'files'], labels }));
  await client.start(serviceSpec('web', 'web:1', { data: ['files'], labels }));
  await client.start(serviceSpec('sidecar', 'sidecar:1', { labels }));
  return client;
}

/** Drains the group's node, and kills one party at the given point of the move. Returns the points that the move passed. */
export async function killAt(
  point: number,
  victim: Victim,
  code?: Code,
): Promise<Outcome & { points: string[] }> {
  const world = await startWorkers(point + 1, code);
  const points: string[] = [];
  const outcome = await outcomeOf(world, async () => {
    const client = await startGroup(world, 'prefer');
    const [source = ''] = client.nodesOf('db');
    const running = world.host(source).tasks.running.map(({ id }) => id);
    const reached = (name: string) => {
      const { move, nodeId = '' } = world.store.get('location', 'data') ?? {};
      // Outside of a move, `prefer` reacts to the loss of the volume's node as Swarm does.
      const isMoving = move !== undefined || nodeId !== source;
      if (!isMoving || client.nodesOf('db').some((id) => id !== source)) return;
      if (points.push(name) - 1 !== point) return;
      const destination = nodeId === source ? move?.toNodeId : nodeId;
      // The kill follows the current event, which can be a commit.
      world.clock.after(0, () => {
        if (victim === 'leader') world.changeLeader();
        else if (victim === 'source') world.host(source).die();
        else if (destination) world.host(destination).die();
      });
    };
    world.reached = reached;
    world.observers.push({
      proposed: ({ author }) => author === 'local-volumes' && world.reached('before write'),
      committed: (_, { author }) => author === 'local-volumes' && world.reached('after write'),
    });
    await client.drain(source, 0);
    await world.run(6_000);
    if (point < 0 && !world.firstPasses.every(({ users }) => running.includes(users[0] ?? '')))
      world.fail('last working copy', 'the tasks stopped before the first pass had ended');
    await settle(world, client, {}, point < 0 ? 0 : SETTLE_MS);
  });
  return { ...outcome, points };
}

/** Runs random drains, requests, restarts and failures. */
export async function runMoveHistory(seed: number, code?: Code): Promise<Outcome> {
  const world = await startWorkers(seed, code);
  return await outcomeOf(world, async () => {
    const script = await startGroup(world, 'follow');
    const labels = { 'shoal.place-volume': 'follow' };
    await script.start(
      serviceSpec('cache', 'cache:1', { data: ['cache-{{.Task.Slot}}'], replicas: 2, labels }),
    );
    const { random } = world;
    const client = new Client(world, 'concurrent');
    const host = () => world.host(random.pick(NODES));
    const request = (action: string) =>
      client.changeLocation(action, random.pick(['data', 'cache-1']), host().id);
    const faults = [
      () => world.changeLeader(),
      () => world.changeLeader(),
      () => host()[random.pick(['die', 'partition'] as const)](),
      () => host().tasks.kill(),
    ];
    const actions = [
      () => client.drain(client.nodesOf('db')[0] ?? host().id, 0),
      () => client.drain(host().id, 0, { keepVolumes: random.chance(0.3) }),
      ...NODES.flatMap((id) => [() => client.activate(id), async () => world.host(id).repair()]),
      () => request('move'),
      () => request('cancel'),
      () => client.update(random.pick(GROUP), restarted),
    ];
    stepClock(world.clock, seed);
    world.hasFaults = true;
    world.faultOf = () =>
      world.fault(0.05) ? random.pick(['reject', 'lose-answer'] as const) : undefined;
    world.reached = () => void (world.fault(0.03) && random.pick(faults)());
    for (let step = 0; step < 60; step++) {
      world.watch(random.pick<() => Promise<unknown>>(actions)().catch(ignoreRefusal));
      await world.run(random.between(250, 2_250));
    }
    world.hasFaults = false;
    for (const id of NODES) await script.activate(id);
    await script.drain(host().id, 0);
    await settle(world, script, { cache: 2 }, SETTLE_MS);
  });
}

function ignoreRefusal(error: unknown): void {
  if (!isShoalError(error) || ['invalid-argument', 'internal'].includes(error.code)) throw error;
}

/** Heals all hosts. Each task must then run on an active node, and every other copy must be marked as outdated. */
async function settle(
  world: World,
  client: Client,
  others: Readonly<Record<string, number>>,
  limitMs: number,
) {
  const { store } = world;
  world.reached = () => undefined;
  for (const id of NODES) world.host(id).repair();
  const replicas = { ...Object.fromEntries(GROUP.map((name) => [name, 1])), ...others };
  const isSettled = () =>
    [...store.all('location')].every((one) => !one.move && !awaitsNode(one)) &&
    Object.entries(replicas).every(([name, count]) => {
      const nodes = client.nodesOf(name);
      return nodes.length === count && !nodes.some((id) => isDrained(store.get('node', id)));
    });
  for (const pauseMs of [2_000, 1_000]) {
    await world.run(pauseMs);
    await world.until('the tasks to settle', isSettled, limitMs, 500);
  }
  if (new Set(GROUP.flatMap((name) => client.nodesOf(name))).size > 1)
    world.fail('moves', 'the group is split');
  for (const { volume, nodeId } of store.sorted('location', isCurrentVolume)) {
    for (const id of NODES) {
      const copy = world.host(id).disk.volumes.get(volume);
      if (id !== nodeId && copy?.movedTo === '' && !world.ledger.isAbandoned(volume, copy.id))
        world.fail('leftovers', `a copy of ${volume} is not marked`);
    }
  }
}
