// Histories of a stack with a placement group and a service with one volume for each slot.

import { isShoalError } from '../../../shared/errors.ts';
import { NodeAvailability } from '../../../shared/gen/shoal/v1/objects.ts';
import { stepClock } from '../clock-steps.ts';
import { type Loops, NODES, World } from './world.ts';

export const VICTIMS = ['leader', 'source', 'destination'] as const;
type Victim = (typeof VICTIMS)[number];

const GROUP = ['db', 'web', 'sidecar'];
const SETTLE_SECONDS = 130;

async function startStack(
  seed: number,
  policy: string,
  loops?: Loops,
  hasClockSteps = false,
): Promise<World> {
  const world = await World.start(seed, loops);
  if (hasClockSteps) stepClock(world.clock, seed);
  const labels = { 'shoal.place-volume': policy, 'shoal.place-group': 'app' };
  await world.addService('db', { volumes: ['data', 'files'], labels });
  await world.addService('web', { volumes: ['files'], labels });
  await world.addService('sidecar', { labels });
  await world.run(2);
  return world;
}

/**
 * Drains the group's node, and kills one party at the given point of the move. Returns the violations, and the points
 * that the move passed.
 */
export async function killAt(point: number, victim: Victim, policy: string, loops?: Loops) {
  const world = await startStack(point + 1, policy, loops);
  const [source = ''] = world.nodesOf('db');
  const running = [...world.host(source).containers.keys()];
  const points: string[] = [];
  world.reached = (name) => {
    const { move, nodeId = '' } = world.store.get('location', 'data') ?? {};
    // Outside of a move, `prefer` reacts to the loss of the volume's node as Swarm does.
    const isMoving = move !== undefined || nodeId !== source;
    if (!isMoving || world.nodesOf('db').some((id) => id !== source)) return;
    if (points.push(name) - 1 !== point) return;
    const destination = nodeId === source ? move?.toNodeId : nodeId;
    if (victim === 'leader') world.changeLeader();
    else if (victim === 'source') world.fail(source, 'crash');
    else if (destination) world.fail(destination, 'crash');
  };
  await world.drain(source);
  await world.run(5);
  if (point < 0 && !world.firstPasses.every(({ users }) => running.includes(users[0] ?? ''))) {
    world.violations.add('the tasks stopped before the first pass had ended');
  }
  await settleAndCheck(world, {});
  return { violations: [...world.violations], points };
}

/** Runs random drains, requests, restarts and failures, and returns the violations. */
export async function runHistory(seed: number, loops?: Loops): Promise<string[]> {
  // The search for an injected bug runs without steps, because none of these bugs concerns the clock.
  const world = await startStack(seed, 'follow', loops, loops === undefined);
  const { random } = world;
  const labels = { 'shoal.place-volume': 'follow' };
  await world.addService('cache', { volumes: ['cache-{{.Task.Slot}}'], replicas: 2, labels });
  world.hasFaults = true;
  const pick = <T>(choices: readonly T[]) =>
    choices[Math.floor(random.next() * choices.length)] as T;
  const request = (action: string) =>
    world.request(action, pick(['data', 'cache-1']), pick(NODES)).catch((error: unknown) => {
      if (!isShoalError(error, 'failed-precondition')) throw error;
    });
  const faults = [
    () => world.changeLeader(),
    () => world.changeLeader(),
    () => world.fail(pick(NODES), pick(['crash', 'partition'] as const)),
    () => world.host(pick(NODES)).containers.clear(),
  ];
  const actions = [
    () => world.drain(world.nodesOf('db')[0] ?? pick(NODES)),
    () => world.drain(pick(NODES), random.next() < 0.3),
    ...NODES.flatMap((id) => [() => world.activate(id), () => world.recover(id)]),
    () => request('move'),
    () => request('cancel'),
    () =>
      world.update(pick(GROUP), (spec) => ({
        ...spec,
        task: spec.task && { ...spec.task, forceUpdate: world.store.index },
      })),
  ];
  world.reached = () => void (world.fault(0.02) && pick(faults)());
  for (let step = 0; step < 60; step++) {
    // A request can wait for the clock.
    await Promise.all([pick(actions)(), world.run(0.25 + 2 * random.next())]);
  }
  world.hasFaults = false;
  for (const id of NODES) await world.activate(id);
  await world.drain(pick(NODES));
  await settleAndCheck(world, { cache: 2 });
  return [...world.violations];
}

/** Heals all hosts. Each task must then run on an active node, and every other copy must be marked as outdated. */
async function settleAndCheck(world: World, others: Readonly<Record<string, number>>) {
  const { store, violations } = world;
  world.reached = () => undefined;
  for (const id of NODES) await world.recover(id);
  const isActive = (id: string) =>
    store.get('node', id)?.spec?.availability === NodeAvailability.ACTIVE;
  const replicas = { ...Object.fromEntries(GROUP.map((name) => [name, 1])), ...others };
  const isSettled = () =>
    [...store.all('location')].every(({ move, cleanups }) => !move && cleanups.length === 0) &&
    Object.entries(replicas).every(([name, count]) => {
      const nodes = world.nodesOf(name);
      return nodes.length === count && nodes.every(isActive);
    });
  await world.run(2);
  await world.run(SETTLE_SECONDS, isSettled);
  await world.run(1);
  await world.run(10, isSettled);
  if (!isSettled())
    violations.add(`the tasks do not settle: ${JSON.stringify([...store.all('location')])}`);
  if (new Set(GROUP.flatMap((name) => world.nodesOf(name))).size > 1)
    violations.add('the group is split');
  for (const { volume, nodeId } of store.all('location')) {
    for (const id of NODES) {
      const copy = world.host(id).volumes.get(volume);
      if (id !== nodeId && copy?.movedTo === '')
        violations.add(`a copy of ${volume} is not marked`);
    }
  }
  await world.stop();
}
