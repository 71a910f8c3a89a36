// Decides what a deployment from Git must not do without an approval.

import { digestOfName } from '../../shared/docker/reference.ts';
import type { GitApproval, GitQuestion } from '../../shared/gen/shoal/v1/objects.ts';
import { databaseOfView } from '../../shared/project/plan/database-kinds.ts';
import { type Transition, updatesOf } from '../../shared/project/plan/facts.ts';
import { classOf, type Finding } from '../../shared/project/plan/findings.ts';
import { isPersistent, placesOf } from '../../shared/project/plan/places.ts';
import { identityOf, questionsOf } from '../../shared/project/plan/questions.ts';
import { findingText } from '../../shared/project/plan/text.ts';
import type { UnplacedVolume } from '../../shared/project/resolve/existing-volumes.ts';
import { shortHash } from '../../shared/text/short-hash.ts';

export type ReviewInput = Readonly<{
  stack: string;
  findings: readonly Finding[];
  transition: Transition;
  unsetVariables: readonly string[];
  /** The variables of `x-generate` whose first value would come from the repository. */
  adoptedVariables: readonly string[];
  unplaced: readonly UnplacedVolume[];
  /** Whether this is the first deployment from Git, and it changes a stack that was deployed in another way. */
  isTakeover: boolean;
}>;

/** The findings that a terminal only shows. Nobody reads the plan of a push, so they need an approval too. */
const ALSO_ASKED: ReadonlySet<Finding['code']> = new Set(['unchecked', 'service-removed']);
const UNCHECKED_RETRIES = 3;

/** Returns the questions about a plan that an approval does not cover. */
export function openQuestions(
  input: ReviewInput,
  approval: GitApproval | undefined,
): GitQuestion[] {
  const { stack, findings, transition, unsetVariables, adoptedVariables, isTakeover } = input;
  const asked = new Set(questionsOf(findings));
  const ofFindings = findings
    .filter((one) => asked.has(one) || ALSO_ASKED.has(one.code) || classOf(one) === 'destructive')
    .map((one) => ({
      key: `${one.code}-${shortHash(identityOf(one))}`,
      text: findingText(one),
      isDestructive: classOf(one) === 'destructive',
    }));
  const question = (key: string, text: string) => ({ key, text, isDestructive: false });
  const others = [
    ...upgradedDatabases(transition).map((name) =>
      question(
        `database-${name}`,
        `The database ${name} gets a new image, which can convert its data. If this commit fails, the database may therefore not be rolled back`,
      ),
    ),
    ...unsetVariables.map((name) =>
      question(
        `unset-${name}`,
        `The variable ${name} is not set, and would be empty. To set it, run "shoal env set --stack ${stack} ${name}"`,
      ),
    ),
    // The value can be a placeholder, but existing data can also depend on it, so only the user can decide.
    ...adoptedVariables.map((name) =>
      question(
        `committed-${name}`,
        `An env file in the repository sets ${name}, so x-generate would keep that value instead of generating one. If it is a placeholder, remove it from the file, or run "shoal env set --stack ${stack} ${name}"`,
      ),
    ),
    ...input.unplaced.map(({ volume, text }) => question(`unplaced-${volume}`, text)),
    ...(isTakeover
      ? [
          question(
            'takeover',
            `This is the first deployment of stack ${stack} from Git, and it changes the running services`,
          ),
        ]
      : []),
  ];
  return [...ofFindings, ...others].filter(
    ({ key, isDestructive }) =>
      !approval?.questions.includes(key) || (isDestructive && !approval.allowDestructive),
  );
}

/** Reports whether to plan again before asking. A check often lacks its result only while a node restarts. */
export function isWorthRetrying(questions: readonly GitQuestion[], retries: number): boolean {
  return retries < UNCHECKED_RETRIES && questions.every(({ key }) => key.startsWith('unchecked-'));
}

/** Returns the databases with data that get another image. The earlier image may be unable to read what the new one writes. */
export function upgradedDatabases(transition: Transition): string[] {
  const contentOf = (image: string) => digestOfName(image) ?? image;
  return updatesOf(transition)
    .filter(({ before, after }) => contentOf(before.image) !== contentOf(after.image))
    .filter(
      ({ after }) => databaseOfView(after) !== undefined && placesOf(after).some(isPersistent),
    )
    .map(({ after }) => after.name);
}
