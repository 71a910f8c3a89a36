// A run in which the operator waits for a healthy database, and then starts a planned stop of one member. The ambush
// adds a competing stop or a fault. Faults at random times would leave the budget with nothing to grant.
import { isOpen } from '../../../shared/maintenance/plan.ts';
import { type Ambush, DEFERRED_STOPS, STOPS } from './ambush.ts';
import type { FaultName, Nemesis } from './nemesis.ts';
import { type Operator, URGENT } from './operator.ts';
import { isDrained, isLive, isReady } from './oracle/facts.ts';
import { RETIRED_LABEL } from './stack-file.ts';
import type { World } from './world/world.ts';

const ROUNDS = 7;
const ROUND_MS = 6_000;
const CALM_LIMIT_MS = 20_000;
/** These faults leave the leader in doubt about a member. */
const FAULTS: readonly FaultName[] = ['election', 'power loss', 'partition'];

export async function race(
  world: World,
  operator: Operator,
  nemesis: Nemesis,
  ambush: Ambush,
): Promise<void> {
  const { random, store } = world;
  const { client } = operator;
  const members = () =>
    [...store.sorted('task')].filter((task) => task.serviceName.includes('_db') && isLive(task));
  const isCalm = () =>
    !isOpen(client.plan) &&
    store.countByKey('location', 'state', 'moving') === 0 &&
    members().every((task) => isReady(store, task));
  for (let round = 0; round < ROUNDS; round++) {
    operator.continueChores();
    await world.reaches(isCalm, CALM_LIMIT_MS, 500);
    const [first, second] = random.shuffled(members().filter((task) => isReady(store, task)));
    if (first === undefined || second === undefined) continue;
    if (random.chance(0.3)) {
      nemesis.inject(random.pick(FAULTS), second);
      await world.run(random.pick([1_500, 3_000, 5_000]));
      if (random.chance(0.5)) nemesis.heal();
      operator.start(random.pick([...STOPS, 'restart', 'restart', 'preempt']), first);
    } else {
      ambush.arm();
      operator.start(random.chance(0.1) ? 'preempt' : random.pick(DEFERRED_STOPS), first);
    }
    await world.run(ROUND_MS);
    ambush.disarm();
    nemesis.heal();
    reset(world, operator);
  }
}

/** Undoes the requests that would keep the next round from starting. */
function reset({ store }: World, operator: Operator): void {
  const { client } = operator;
  for (const node of store.sorted('node')) {
    if (isDrained(node))
      operator.follow('activate', [`activate ${node.id}`, client.activate(node.id)]);
    else if (RETIRED_LABEL in (node.spec?.labels ?? {}))
      operator.follow('repair', [`unlabel ${node.id}`, client.updateNode(node.id, { labels: {} })]);
  }
  if (client.service(URGENT)) operator.start('preempt');
  if (isOpen(client.plan))
    operator.follow('repair', ['cancel the plan', client.changePlan({ action: 'cancel' })]);
}
