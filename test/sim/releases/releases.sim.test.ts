// Executes atomic releases with the real leader loops, with a lost write or a lost leader at every step.
// SHOAL_TEST_CASES sets the number of random histories.
import test from 'ava';
import { loadEdited } from '../mutants.ts';
import { faultAt, OUTCOMES, runHistory } from './history.ts';
import { type Code, FAULTS } from './world.ts';

const SEEDS = Number(process.env.SHOAL_TEST_CASES ?? 6);
const MUTANT_SEEDS = 20;
const RELEASES = new URL('../../../manager/operations/releases/', import.meta.url).href;

/** Returns the first violations that one fault causes, with the place of the fault. */
async function faultEverywhere(code?: Code): Promise<string[]> {
  for (const outcome of OUTCOMES.toReversed()) {
    const { writes, violations } = await faultAt(-1, 'crash', outcome, code);
    if (violations.length > 0) return [outcome, ...violations];
    for (let index = 0; index < writes; index++) {
      for (const fault of FAULTS) {
        const found = (await faultAt(index, fault, outcome, code)).violations;
        if (found.length > 0) return [`${outcome}, ${fault} at write ${index}`, ...found];
      }
    }
  }
  return [];
}

async function searchHistories(code: Code): Promise<string[]> {
  for (let seed = 1; seed <= MUTANT_SEEDS; seed++) {
    const violations = await runHistory(seed, code);
    if (violations.length > 0) return violations;
  }
  return [];
}

test.serial('no fault at any step repeats a migration or leaves a mixed stack', async (t) => {
  t.deepEqual(await faultEverywhere(), []);
});

test.serial('no history of releases, rollbacks and faults breaks the stack', async (t) => {
  for (let seed = 1; seed <= SEEDS; seed++) t.deepEqual(await runHistory(seed), [], `seed ${seed}`);
});

/** Each planted bug with the violation that it must cause, and its edit. */
const FAULT_MUTANTS = [
  [
    'a change and its mark are separate writes',
    /ran the migration twice|wrong specs/,
    'effects.ts',
    '() => subject,\n    () => recorder.write(writer, [], [...draft.actions, progress])',
    '() => subject, () => writer.write(draft.actions).then(() => recorder.write(writer, [], [progress]))',
  ],
  [
    'a failure and its undo are separate writes',
    /the stack is broken/,
    'effects.ts',
    "await recorder.write(writer, files.actions, [failed, createAction('release', undo)]);",
    "await writer.write([failed]); await recorder.write(writer, files.actions, [createAction('release', undo)]);",
  ],
  [
    'dependencies are ignored',
    /before the migration/,
    'step.ts',
    'satisfied(next, needs, NONE)',
    'next',
  ],
  [
    'removals are not deferred',
    /removed a service before/,
    'deployment.ts',
    'atomic ? withDeferredRemovals(wanted) : wanted',
    'wanted',
  ],
  ['an undo runs jobs', /a rollback ran the migration/, 'rollback.ts', '|| wouldRun)', ')'],
  [
    'a release does not wait for its last service',
    /succeeded during an update/,
    'step.ts',
    'isSettled(states, optional)',
    'true',
  ],
] as const;
const HISTORY_MUTANTS = [
  [
    'a release is not superseded',
    /two releases/,
    'releases.ts',
    'isRunning(newest) && end',
    'false',
  ],
  [
    'an undo forgets a superseded release',
    /wrong specs/,
    'rollback.ts',
    ' || baseSpecId !== undoSpecId',
    '',
  ],
  [
    'the specs for an undo are collected',
    /lost a spec/,
    'retention.ts',
    ', one.baseSpecId, one.undoSpecId',
    '',
  ],
] as const;

for (const [search, mutants] of [
  [faultEverywhere, FAULT_MUTANTS],
  [searchHistories, HISTORY_MUTANTS],
] as const) {
  for (const [name, violation, file, find, replace] of mutants) {
    test.serial(`the simulation finds the bug: ${name}`, async (t) => {
      const entry = '../../../test/sim/releases/code.ts';
      const code = (await loadEdited(name, [{ file, find, replace }], entry, RELEASES)) as Code;
      t.regex((await search(code)).join('; '), violation);
    });
  }
}
