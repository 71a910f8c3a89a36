import type { DifferenceLine } from '../../shared/project/steps/io/difference.ts';
import type { StackChange } from './plan/change.ts';
import { STEP_LABELS } from './steps.ts';

const SIGNS: Readonly<Record<DifferenceLine['kind'], string>> = {
  added: '+ ',
  removed: '- ',
  same: '  ',
  gap: '...',
};

/** Returns the lines of a difference, followed by an empty line if there are any. */
export function differenceText(difference: readonly DifferenceLine[]): string[] {
  const lines = difference.map(({ kind, text }) => `${SIGNS[kind]}${text}`);
  return lines.length > 0 ? [...lines, ''] : [];
}

/** Formats the output of `stack diff`: the changed lines, followed by the steps that a deployment would take. */
export function changeText(change: StackChange): string {
  const { steps, conversions, difference, others, storage } = change;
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
  return [
    ...differenceText(difference),
    ...storage.summary.map(({ text }) => text),
    ...(lines.length > 0 ? lines : ['No changes.']),
    ...kept,
    '',
  ].join('\n');
}
