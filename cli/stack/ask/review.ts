import type { ServiceSpecJson } from '../../../shared/docker/api/service-spec.ts';
import type { ServiceJson } from '../../../shared/docker/api/swarm.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { type CopyTrial, withTriedCopies } from '../../../shared/project/plan/carries.ts';
import type { Finding } from '../../../shared/project/plan/findings.ts';
import { changedServices } from '../../../shared/project/plan/history.ts';
import { specTransition } from '../../../shared/project/plan/json-facts.ts';
import { questionsOf } from '../../../shared/project/plan/questions.ts';
import { type PlanHeading, planLines, refusalText } from '../../../shared/project/plan/text.ts';
import { printable } from '../../../shared/text/text.ts';
import type { Flags } from '../../command-line/command.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { repeat } from '../../follow/io/repeat.ts';
import { printNote, statusArea } from '../../output/io/output.ts';
import { confirmWarnings } from '../../service/io/confirm-losses.ts';
import { isAttended } from '../../terminal/io/confirm.ts';
import {
  asLines,
  type Style,
  type Styled,
  styled,
  withAdviceStyle,
} from '../../terminal/styled.ts';

export const YES_TO_PLAN = {
  yes: {
    short: 'y',
    about:
      'Accept the warnings without a question. Without a terminal, a change that deletes data or exposes a sensitive port needs this flag',
  },
} as const satisfies Flags;

export const PLAN_FLAGS = {
  ...YES_TO_PLAN,
  'keep-data': {
    about:
      'If a service switches to a different volume, because the volume was renamed or converted, copy the data to the new volume. The services that use the data are stopped for the last part of the copy',
  },
  'allow-destructive': {
    about:
      'Proceed even if a service would lose access to data that it has written, if such data would be deleted, or if a rotated secret would return to an earlier value',
  },
} as const satisfies Flags;

type Review = Omit<PlanHeading, 'cluster'> & Readonly<{ findings: readonly Finding[] }>;
/** The values of `PLAN_FLAGS`. */
export type Consent = Readonly<{
  yes?: boolean | undefined;
  'allow-destructive'?: boolean | undefined;
  'keep-data'?: boolean | undefined;
}>;

/** The styles of the words that start the lines of a plan. */
const FIRST_WORDS: ReadonlyMap<string, Style> = new Map([
  ['Destructive:', 'error'],
  ['Warning:', 'warning'],
  ['Create', 'success'],
  ['Update', 'heading'],
  ['Remove', 'warning'],
]);

/** Returns the lines of a plan for the cluster of `engine`. */
export function planText(engine: Pick<Engine, 'context' | 'url'>, review: Review): Styled {
  const heading = { ...review, cluster: engine.context ?? engine.url };
  const [title = '', ...lines] = planLines(heading, review.findings);
  const findings = lines.map((line) => {
    const [word = ''] = line.split(' ', 1);
    const style = FIRST_WORDS.get(word);
    return style ? [styled(style, word), line.slice(word.length)] : withAdviceStyle(line);
  });
  return asLines([styled('heading', title), ...findings]);
}

/** Prints a plan on stderr, because scripts read stdout. */
export function printPlan(engine: Pick<Engine, 'context' | 'url'>, review: Review): void {
  const columns = process.stderr.isTTY ? statusArea().columns : undefined;
  printNote(planText(engine, { ...review, columns }));
}

/**
 * Returns the refusal of a destructive plan. With `trial`, it suggests `--keep-data` only if the managers accept that.
 * `others` are the refusals that the command gets anyway, which are no reason against the copy.
 */
export async function destructiveRefusal(
  findings: readonly Finding[],
  trial: CopyTrial | undefined,
  others: readonly string[] = [],
): Promise<string | undefined> {
  const tried = trial && (await withTriedCopies(findings, trial, others));
  return refusalText(tried?.findings ?? findings, tried?.refusals);
}

/** Returns the error for the managers' refusals. If the plan is also destructive, prints it and adds that refusal, so that one message has all remedies. */
export async function refusalError(
  engine: Pick<Engine, 'context' | 'url'>,
  review: Review,
  consent: Consent,
  refusals: readonly string[],
  trial?: CopyTrial,
): Promise<Error> {
  const destructive = consent['allow-destructive']
    ? undefined
    : await destructiveRefusal(review.findings, trial, refusals);
  if (destructive !== undefined) printPlan(engine, review);
  return new Error([...refusals, destructive ?? [], 'Nothing was changed.'].flat().join('\n'));
}

/**
 * Prints a plan. Throws if the plan is destructive and that is not allowed, if its question is not answered with yes,
 * or if the plan is outdated by the time of the answer. The `refused` findings are those that need `--allow-destructive`.
 */
export async function reviewPlan(
  engine: Engine,
  review: Review,
  consent: Consent,
  trial?: CopyTrial,
  refused = review.findings,
): Promise<void> {
  printPlan(engine, review);
  const refusal = consent['allow-destructive']
    ? undefined
    : await destructiveRefusal(refused, trial);
  if (refusal !== undefined) throw new Error(`${refusal}\nNothing was changed.`);
  if (consent.yes || questionsOf(review.findings).length === 0) return;
  const shown = isAttended() ? await specsOf(engine, review) : [];
  if (!(await confirmWarnings(review.findings, consent['allow-destructive']))) return;
  const changed = changedServices(specTransition(shown, await specsOf(engine, review)));
  if (changed.length > 0)
    throw new Error(
      `the plan is outdated, because ${printable(changed.join(', '))} changed before you answered. Run the command again for a new plan.\nNothing was changed.`,
    );
}

/** Returns the current specs of the plan's stack, or of its services if it has no stack. */
async function specsOf(engine: Engine, { stack, findings }: Review): Promise<ServiceSpecJson[]> {
  const names = new Set(findings.flatMap((one) => ('service' in one ? one.service : [])));
  const filters =
    stack === undefined ? { name: [...names] } : { label: [`${STACK_LABEL}=${stack}`] };
  const services = await repeat(() => engine.get<ServiceJson[]>('/services', filters), {
    signal: engine.signal,
  });
  return services
    .map(({ Spec }) => Spec)
    .filter(({ Name }) => stack !== undefined || names.has(Name));
}
