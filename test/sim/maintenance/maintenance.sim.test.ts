// Runs upgrades and reboots with the real plan, follower, orchestrator and scheduler, and injects every fault in every
// phase. The seed selects the node, the leader and all delays. With even seeds, a quarter of the leader's writes fail.
// SHOAL_TEST_CASES sets the number of seeds for each combination, and SHOAL_TEST_SEED the first seed.
import test from 'ava';
import { PLAN_KINDS, type PlanKind } from '../../../shared/maintenance/plan.ts';
import { loadEdited } from '../mutants.ts';
import { FAULTS, PHASES, runScenario, type Scenario } from './run.ts';
import { PRODUCTION, type Production } from './world.ts';

const CASES = Number(process.env.SHOAL_TEST_CASES ?? 1);
const FIRST_SEED = Number(process.env.SHOAL_TEST_SEED ?? 1);
const FAULT_NAMES = Object.keys(FAULTS) as Scenario['fault'][];

let seed = FIRST_SEED;
for (const kind of PLAN_KINDS) {
  for (const phase of PHASES[kind]) {
    for (const fault of FAULT_NAMES) {
      for (let i = 0; i < CASES; i++) {
        const scenario = { kind, phase, fault, seed: seed++ };
        test.serial(
          `${kind}: a node is ${phase} and ${fault}, seed ${scenario.seed}`,
          async (t) => {
            t.is(
              await runScenario(scenario),
              fault === 'the operator cancels' ? 'cancelled' : 'completed',
            );
          },
        );
      }
    }
  }
}

type Mutant = readonly [
  bug: string,
  file: string,
  find: string,
  replace: string,
  PlanKind,
  Scenario['phase'],
  Scenario['fault'],
  RegExp,
];

// biome-ignore format: one mutant per line
const MUTANTS: readonly Mutant[] = [
  ['upgrades the leader first', 'step.ts', 'id !== leaderId', 'id === leaderId', 'upgrade', 'verifying', 'the leader changes', /precedes a follower/],
  ['starts with a batch of workers', 'step.ts', 'isProven ? plan.spec?.batchSize : 1', 'plan.spec?.batchSize', 'upgrade', 'verifying', 'the leader changes', /too many nodes/],
  ['continues after a failure', 'step.ts', 'if (failure !== undefined)', 'if (failure && false)', 'upgrade', 'downloading', 'its programs fail', /after a failure/],
  ['ignores a pause', 'step.ts', "state !== 'running' || ", '', 'reboot', 'moving', 'the operator pauses', /while the plan is paused/],
  ['cancels a node that is restarting', 'step.ts', ' && !isRestarting', '', 'upgrade', 'installing', 'the operator cancels', /marked as down/],
  ['leaves nodes behind when it is cancelled', 'step.ts', "active.length > 0 ? plan : withState", 'withState', 'reboot', 'rebooting', 'the operator cancels', /left in maintenance/],
  ['does not check the quorum', 'checks.ts', 'others.length === 0) return', 'true) return', 'upgrade', 'downloading', 'another manager dies', /breaks the quorum/],
  ['does not check replicated volumes', 'checks.ts', "kind === 'reboot' ? volumeHazard", "false ? volumeHazard", 'reboot', 'verifying', 'the leader changes', /only current copy/],
  ['does not wait for a manager to catch up', 'checks.ts', 'if (own && ', 'if (false && ', 'upgrade', 'verifying', 'the leader changes', /before it has caught up/],
  ['does not wait for the services', 'node-step.ts', 'checks.unrecovered(node) ?? checks.unready(record)', 'undefined', 'reboot', 'verifying', 'its daemon crashes', /before the services are ready|caught up/],
  ['does not wait for the proxy', 'follower.ts', '!isProxySettled()', 'false', 'upgrade', 'verifying', 'the leader changes', /before its proxy/],
  ['reboots before the tasks have stopped', 'node-step.ts', 'checks.unstopped(node) ?? hazard', 'hazard', 'reboot', 'verifying', 'the leader changes', /with running tasks/],
  ['does not compare boot IDs', 'node-step.ts', 'report.bootId !== record.bootId', 'true', 'reboot', 'verifying', 'the leader changes', /untouched node|marked as down/],
  ['reboots again after the reboot', 'follower.ts', 'order.bootId !== this.#state.bootId', 'false', 'reboot', 'verifying', 'the leader changes', /rebooted twice|running tasks|marked as down/],
  ['restarts an installer that is running', 'follower.ts', "if (installation === 'running') continue;\n      if (installation !== 'absent')", "if (installation === 'running' && hasStarted) continue;\n      if (typeof installation !== 'string')", 'upgrade', 'verifying', 'the leader changes', /ran twice|marked as down/],
];

async function load([bug, file, find, replace]: Mutant): Promise<Production> {
  const edited = (directory: string, entry: string) =>
    loadEdited(
      bug,
      [{ file, find, replace }],
      entry,
      new URL(`../../../${directory}/`, import.meta.url).href,
    );
  if (file !== 'follower.ts') {
    const { runMaintenance } = (await edited(
      'manager/operations/maintenance',
      'runner.ts',
    )) as Production;
    return { ...PRODUCTION, runMaintenance };
  }
  const module = (await edited('agent/cluster/maintenance', file)) as {
    MaintenanceFollower: Production['Follower'];
  };
  return { ...PRODUCTION, Follower: module.MaintenanceFollower };
}

for (const mutant of MUTANTS) {
  const [bug, , , , kind, phase, fault, message] = mutant;
  test.serial(`the simulation detects a version that ${bug}`, async (t) => {
    const production = await load(mutant);
    const search = async () => {
      for (let seed = 1; seed <= 20; seed++)
        await runScenario({ kind, phase, fault, seed }, production);
    };
    await t.throwsAsync(search, { message });
  });
}
