// `shoal stack diff` loads and plans a deployment, and prints the result.

import type { ServiceSpecJson } from '../../shared/docker/api/service-spec.ts';
import type { ServiceJson } from '../../shared/docker/api/swarm.ts';
import { findingsJson } from '../../shared/project/plan/text.ts';
import type { DifferenceLine } from '../../shared/project/steps/io/difference.ts';
import type { BuildPlace } from '../build/build-options.ts';
import type { Engine } from '../engine/io/engine.ts';
import { isTerminal, printError, printNote, printOutput, warn } from '../output/io/output.ts';
import { asLines, type Style, type Styled, styled } from '../terminal/styled.ts';
import { traefikText } from '../traefik/text.ts';
import { type Translation, translateTraefik } from '../traefik/translate.ts';
import { needsTranslation, serviceWorkload } from '../traefik/workloads.ts';
import { type Consent, destructiveRefusal, planText } from './ask/review.ts';
import { buildRefusals } from './build/images.ts';
import { load, type Selection } from './load/load.ts';
import { type StackChange, stackChange } from './plan/change.ts';
import { checkChange, copyTrial } from './plan/check.ts';
import { printNotes } from './plan/notes.ts';
import { STEP_LABELS } from './steps.ts';

const SIGNS: Readonly<Record<DifferenceLine['kind'], string>> = {
  added: '+ ',
  removed: '- ',
  same: '  ',
  gap: '...',
};

const STYLES: Readonly<Partial<Record<DifferenceLine['kind'], Style>>> = {
  added: 'success',
  removed: 'error',
  gap: 'muted',
};

type DiffFlags = Selection['flags'] & Consent & Parameters<typeof printOutput>[0];

/** Prints what a deployment would change, and reports whether it would be accepted. */
export async function printDifference(
  engine: Engine,
  { flags, rest }: Selection & Readonly<{ flags: DiffFlags }>,
  place: BuildPlace,
): Promise<boolean> {
  const change = await stackChange(engine, await load(engine, { flags, rest }), {
    hidesVariables: true,
  });
  printNotes(change.notes, change.standingNotes, false);
  const { findings, ...checked } = await checkChange(engine, change, { consent: flags });
  const destructive = flags['allow-destructive']
    ? undefined
    : await destructiveRefusal(
        findings,
        copyTrial(engine, change, { consent: flags }),
        checked.refusals,
      );
  const refusals = [
    ...(await buildRefusals(change.builds, place)),
    ...checked.refusals,
    ...(destructive === undefined ? [] : [destructive]),
  ];
  for (const warning of checked.warnings) warn(warning);
  for (const refusal of refusals) printError(`the deployment would fail: ${refusal}`);
  const steps = [
    ...change.conversions.map(({ Volume }) => ({ kind: 'convert-volume', name: Volume })),
    ...change.steps.map(({ kind, name }) => ({ kind, name })),
  ];
  const traefik = await traefikRoutes(engine, change.specs);
  const { stack, planInput } = change;
  const difference = change.difference();
  const json = {
    files: planInput.files,
    plan: findingsJson(findings),
    steps,
    difference,
    notes: [...change.notes, ...checked.warnings],
    others: change.others,
    storage: change.storage.summary.map(({ text, volume }) => ({ text, volume })),
    held: change.held,
    refusals,
    traefik,
  };
  const review = planText(engine, { stack, files: planInput.files, findings });
  // Scripts compare the whole output with "No changes.".
  const isWatched = flags.format !== 'json' && isTerminal() && process.stderr.isTTY;
  if (findings.length === 0 && isWatched) printNote(review);
  const heading = findings.length === 0 ? '' : [review, '\n'];
  printOutput(flags, {
    json,
    text: [heading, changeText(change, difference), traefikText(traefik)],
  });
  return refusals.length === 0;
}

/** Returns the lines of a difference, followed by an empty line if there are any. */
export function differenceText(difference: readonly DifferenceLine[]): Styled[] {
  const lines = difference.map(({ kind, text }) => {
    const [line, style] = [SIGNS[kind] + text, STYLES[kind]];
    return style ? styled(style, line) : line;
  });
  return lines.length > 0 ? [...lines, ''] : [];
}

/** Formats the output of `stack diff`: the changed lines, followed by the steps that a deployment would take. */
function changeText(change: StackChange, difference: readonly DifferenceLine[]): Styled {
  const { steps, conversions, others, storage } = change;
  const removed = new Set(steps.filter(({ kind }) => kind === 'remove').map(({ name }) => name));
  const ofSteps = steps.map((step) => {
    const tasks =
      step.kind === 'update'
        ? `: its tasks ${step.replaces ? 'are replaced' : 'keep running'}`
        : '';
    return `${STEP_LABELS[step.kind][0]} ${step.name}${tasks}`;
  });
  const lines = [...conversions.map(({ Volume }) => `convert volume ${Volume}`), ...ofSteps];
  const kept = others
    .filter((name) => !removed.has(name))
    .map(
      (name) =>
        `keep service ${name}, which is not in the Compose files (use --prune to remove it)`,
    );
  return asLines([
    ...differenceText(difference),
    ...storage.summary.map(({ text }) => text),
    ...(lines.length > 0 || change.refusals.length > 0 ? lines : ['No changes.']),
    ...kept,
  ]);
}

/** Translates the Traefik labels of a stack's services. They can refer to the middlewares of deployed services. */
async function traefikRoutes(
  engine: Engine,
  specs: readonly ServiceSpecJson[],
): Promise<Translation[]> {
  const own = specs.map(serviceWorkload);
  if (!own.some(needsTranslation)) return [];
  const names = new Set(own.map(({ name }) => name));
  const others = (await engine.get<ServiceJson[]>('/services'))
    .filter(({ Spec }) => !names.has(Spec.Name))
    .map(({ Spec }) => serviceWorkload(Spec));
  return translateTraefik([...own, ...others]).filter(({ name }) => names.has(name));
}
