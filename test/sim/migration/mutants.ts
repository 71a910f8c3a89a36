import { loaderOf } from '../load-code.ts';
import type { Edit } from '../mutant-list.ts';
import type { Code } from './manager.ts';
import { type MigrationResult, runUpgrade } from './run.ts';

/** `rule` is the check that must detect the bug. The test's search starts at `seed`, because few seeds show some of the bugs. */
type Mutant = Edit & Readonly<{ name: string; rule: string; seed?: number }>;

const RUNNER = 'manager/operations/migration/runner.ts';
const PENDING = 'manager/store/pending-migrations.ts';
const OLD_MANAGER = 'no migration while an old manager remains';

export const MIGRATION_MUTANTS: readonly Mutant[] = [
  {
    name: 'the leader does not wait for a manager that is down',
    seed: 22,
    rule: OLD_MANAGER,
    file: RUNNER,
    find: 'const members = consensus.status().members.map(',
    replace: `return consensus.status().members.every(({ member, active }) =>
      !active || supports(store.get('node', member.nodeId)?.description?.features, FORMAT_FEATURE));
      const members = [].map(`,
  },
  {
    name: 'the leader does not check the managers again after its snapshot',
    seed: 43,
    rule: OLD_MANAGER,
    file: RUNNER,
    find: 'if (!isSupported(deps)) return;\n  const from',
    replace: 'const from',
  },
  {
    name: 'a join does not wait for a migration in the log',
    seed: 45,
    rule: OLD_MANAGER,
    file: 'manager/nodes/members/members.ts',
    find: 'store.format < CURRENT_FORMAT &&',
    replace: 'false &&',
  },
  {
    name: 'the leader does not wait for its snapshot',
    rule: 'the earlier state is kept',
    file: RUNNER,
    find: 'await migration.keepSnapshot();',
    replace: 'void migration.keepSnapshot();',
  },
  {
    name: 'snapshots contain the converted objects',
    rule: 'replicas are equal',
    file: 'manager/store/store.ts',
    find: 'snapshotChunks(this.#pending ?? this.#tables',
    replace: 'snapshotChunks(this.#tables',
  },
  {
    name: 'entries are applied to the converted objects',
    rule: 'replicas are equal',
    file: 'manager/store/store.ts',
    find: 'evaluate(pending ?? this.#tables',
    replace: 'evaluate(this.#tables',
  },
  {
    name: 'the leader writes the new shapes before the migration',
    rule: 'replicas are equal',
    file: 'manager/store/writer.ts',
    find: '{ actions: reverted,',
    replace: '{ actions: [...actions],',
  },
  {
    name: 'a reverted write is applied after the migration',
    rule: 'readers see only the current shapes',
    file: 'manager/store/store.ts',
    find: 'revertedTo !== undefined &&',
    replace: 'false &&',
  },
  {
    name: 'a conversion does not run again when its source changes',
    rule: 'readers see only the current shapes',
    file: PENDING,
    find: 'for (const source of sources) {',
    replace: 'for (const source of []) {',
  },
];

const load = loaderOf<Code>('test/sim/migration/code.ts');

/** Returns the first run in which the mutant violates a rule. */
export async function detect(
  mutant: Mutant,
  from: number,
  count: number,
): Promise<MigrationResult | undefined> {
  const code = await load(mutant.name, mutant);
  for (let seed = from; seed < from + count; seed++) {
    const result = await runUpgrade(seed, code);
    if (result.breach !== undefined) return result;
  }
  return undefined;
}
