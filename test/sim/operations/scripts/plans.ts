// Upgrades and reboots with one fault in one phase. The seed selects the node, the leader and all delays. With even
// seeds, a quarter of the plan's writes fail.
import { isShoalError } from '../../../../shared/errors.ts';
import {
  isInProgress,
  isOpen,
  type Phase,
  type PlanKind,
} from '../../../../shared/maintenance/plan.ts';
import { Client, PLAN_TIMEOUT_MS } from '../client.ts';
import { PlanObserver } from '../oracle/plans.ts';
import { startCluster } from '../oracle/rules.ts';
import { type Outcome, outcomeOf } from '../outcome.ts';
import { serviceSpec } from '../specs.ts';
import type { Code } from '../world/environment.ts';
import type { Host } from '../world/host.ts';
import type { World } from '../world/world.ts';

export const PHASES: Readonly<Record<PlanKind, readonly Phase[]>> = {
  upgrade: ['downloading', 'downloaded', 'installing', 'verifying'],
  reboot: ['moving', 'stopping', 'rebooting', 'verifying'],
};

/** Each fault is injected shortly after a node enters a phase. */
export const PLAN_FAULTS = {
  'the leader changes': (world) => world.changeLeader(),
  'its daemon crashes': (_, host) => host.restartDaemon(200, 1_000),
  'it dies': (_, host) => host.die(),
  'its programs fail': (_, host) => {
    host.isBroken = true;
  },
  'another manager dies': (world, host) => world.managers.find((other) => other !== host)?.die(),
  'the operator pauses': (world) => steer(world, 'pause'),
  'the operator cancels': (world) => steer(world, 'cancel'),
} satisfies Record<string, (world: World, host: Host) => unknown>;

export type PlanScenario = Readonly<{
  kind: PlanKind;
  phase: Phase;
  fault: keyof typeof PLAN_FAULTS;
  seed: number;
}>;

const WORKERS = { upgrade: 4, reboot: 1 };
const TICK_MS = 200;
const MAX_FAULT_DELAY_TICKS = 5;
const OPERATOR_DELAY_MS = 5_000;

/** Runs one plan to its end. It must be completed, unless the operator cancels it. */
export async function runPlan(
  { kind, phase, fault, seed }: PlanScenario,
  code?: Code,
): Promise<Outcome> {
  const world = await startCluster({ seed, code, managers: 3, workers: WORKERS[kind] });
  return await outcomeOf(world, async () => {
    const { random, hosts } = world;
    const client = new Client(world);
    const observer = new PlanObserver(world, kind, await createWorkload(world, client));
    world.observers.push(observer);
    world.faultOf = ({ author }) =>
      seed % 2 === 0 && author === 'maintenance' && random.chance(0.25)
        ? random.pick(['reject', 'lose-answer'] as const)
        : undefined;
    const victim = random.pick(hosts);
    let [isInjected, idleSinceMs] = [false, world.nowMs];
    let delayTicks = random.between(0, MAX_FAULT_DELAY_TICKS);
    await client.startPlan(kind);
    for (const endMs = world.nowMs + 400_000; isOpen(client.plan); await world.run(TICK_MS)) {
      observer.check();
      if (world.nowMs > endMs) world.fail('progress', 'the plan does not end');
      if (!isInjected && observer.hasReached(victim, phase) && delayTicks-- <= 0) {
        isInjected = true;
        world.journal.note('fault', `${victim.id}: ${fault}`);
        await PLAN_FAULTS[fault](world, victim);
      }
      // The operator repairs all hosts and resumes, once the plan has come to rest or the quorum is lost.
      const { state } = client.plan ?? {};
      const isBusy = hosts.some(({ id }) => isInProgress(world.store.get('node', id)?.maintenance));
      if (world.leader && state !== 'stopped' && (state !== 'paused' || isBusy))
        idleSinceMs = world.nowMs;
      if (world.nowMs - idleSinceMs < OPERATOR_DELAY_MS + (world.leader ? 0 : PLAN_TIMEOUT_MS))
        continue;
      for (const host of hosts) host.repair();
      await world.run(2_000);
      if (client.plan?.state === 'stopped' || client.plan?.state === 'paused')
        await steer(world, 'resume');
      idleSinceMs = world.nowMs;
    }
    const expected = fault === 'the operator cancels' ? 'cancelled' : 'completed';
    if (!isInjected) world.fail('plans', 'the fault was not injected');
    if (client.plan?.state !== expected) world.fail('plans', `the plan is ${client.plan?.state}`);
    await observer.checkEnd();
  });
}

async function steer(world: World, action: string): Promise<void> {
  await new Client(world).changePlan({ action }).catch((error: unknown) => {
    // The leader can restart for the plan during the request.
    if (!isShoalError(error, 'unknown-outcome') && !isShoalError(error, 'unavailable')) throw error;
    return steer(world, action);
  });
}

/** Returns the number of replicas of each service. */
async function createWorkload(world: World, client: Client): Promise<ReadonlyMap<string, number>> {
  const all = world.hosts.length;
  const specs = [
    serviceSpec('web', 'web:1', { replicas: 4, order: 'start-first' }),
    serviceSpec('db', 'db:1', { data: ['db'] }),
    serviceSpec('files', 'files:1', { data: ['/srv'] }),
    serviceSpec('logs', 'logs:1', { mode: { $case: 'global', value: {} } }),
  ];
  for (const spec of specs) await client.create('service', spec);
  const counts = new Map(Object.entries({ web: 4, db: 1, files: 1, logs: all }));
  await world.until('the services', () =>
    [...counts].every(([name, count]) => client.ready(name).length === count),
  );
  world.storage.addReplicated(world.host('n3'), world.host('n0'));
  return counts;
}
