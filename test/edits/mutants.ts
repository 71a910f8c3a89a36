import type { Edit } from '../sim/mutant-list.ts';

/** A bug that is planted in a copy of the client. */
export type Mutant = Readonly<{
  /** Describes the faulty behavior, as the rest of the sentence "a plan that ...". */
  name: string;
  /** A seed that exposes the bug early. */
  seed: number;
  /** Matches the violation that the bug causes, so that another failure does not count. */
  violation: RegExp;
  /** Whether the seed has to draw hazards, such as a failing registry. */
  needsHazards?: boolean;
  /** The files are relative to the project's root. */
  edits: readonly Edit[];
}>;

const inPlan = (file: string, find: string, replace: string): Edit => ({
  file: `shared/project/plan/${file}`,
  find,
  replace,
});

/** The managers run the same plan, so they would have the bug too. This edit disables their check instead. */
const UNCHECKED: Edit = {
  file: 'shared/project/steps/release.ts',
  find: 'AllowDestructive: options.plan.allowDestructive,',
  replace: 'AllowDestructive: true,',
};

const REPLACED = 'if (next !== undefined && takesPath(now, next, update)) {';

/** One bug for each example of a destructive or a surprising change. */
export const MUTANTS: readonly Mutant[] = [
  {
    name: 'lets an empty volume take the path of data',
    seed: 2,
    violation: /gave way to .* without the flag/,
    edits: [
      inPlan('data.ts', REPLACED, REPLACED.replace(') {', ' && !isMissing(next, facts)) {')),
      UNCHECKED,
    ],
  },
  {
    name: 'lets another existing volume take the path of data',
    seed: 4,
    violation: /gave way to .* without the flag/,
    edits: [
      inPlan(
        'data.ts',
        REPLACED,
        REPLACED.replace(') {', ' && (!facts.storage || isMissing(next, facts))) {'),
      ),
      UNCHECKED,
    ],
  },
  {
    name: 'lets a rotated secret return',
    seed: 2,
    violation: /has the replaced content/,
    edits: [inPlan('settings.ts', '&& !used.includes(one)', '&& used.includes(one)'), UNCHECKED],
  },
  {
    name: 'overlooks data that is no longer mounted',
    seed: 10,
    violation: /is no longer mounted/,
    edits: [
      inPlan('data.ts', "return [{ code: 'data-unmounted', service, path, from }];", 'return [];'),
    ],
  },
  {
    name: 'overlooks a new public port',
    seed: 7,
    violation: /^\d+ went from no service/,
    edits: [inPlan('differences.ts', 'present(service.ports.map(portText))', 'present([])')],
  },
  {
    name: 'overlooks a dropped host name',
    seed: 5,
    violation: /\.test went from \w+ to no service/,
    edits: [
      inPlan('settings.ts', 'new Set(after.flatMap(hostsOf))', 'new Set(before.flatMap(hostsOf))'),
    ],
  },
  {
    name: 'overlooks a variable that becomes empty',
    seed: 6,
    violation: /became empty/,
    edits: [
      inPlan(
        'settings.ts',
        "value === '' && old.get(name)",
        'value === undefined && old.get(name)',
      ),
    ],
  },
  {
    name: 'warns about fewer replicas only if none remains',
    seed: 1,
    violation: /replicas without a warning/,
    edits: [inPlan('writers.ts', "(from !== 'global' && to >= from)", 'to > 0')],
  },
  {
    name: 'overlooks a second service that writes to a volume',
    seed: 4,
    violation: /got a second writer/,
    edits: [inPlan('writers.ts', '...otherWriters(transition, facts),', '')],
  },
  {
    name: 'overlooks another image for a service with data',
    seed: 4,
    violation: /without a warning, although it has data/,
    edits: [
      inPlan('writers.ts', 'data.length === 0 || isSameImage', 'data.length > 0 || isSameImage'),
    ],
  },
  {
    name: "overlooks that it overwrites someone else's change",
    seed: 6,
    violation: /which someone else set/,
    edits: [
      inPlan(
        'history.ts',
        'new Set(differingKeys(earlier, now))',
        'new Set(differingKeys(earlier, next))',
      ),
    ],
  },
  {
    name: 'accepts the old image at a pull limit',
    seed: 1,
    violation: /exited with 0, but .* has another build/,
    needsHazards: true,
    edits: [
      {
        file: 'shared/project/resolve/skipped-inputs.ts',
        find: 'if (problem === undefined) return undefined;',
        replace: 'if (problem === undefined || isRequired) return undefined;',
      },
    ],
  },
];
