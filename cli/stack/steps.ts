import { messageOf } from '../../shared/errors.ts';
import { applyStep } from '../../shared/project/steps/apply.ts';
import { changesService } from '../../shared/project/steps/release.ts';
import type { Step } from '../../shared/project/steps/steps.ts';
import type { Engine } from '../engine/io/engine.ts';
import { createOnce } from '../follow/io/repeat.ts';
import { printLine } from '../output/io/output.ts';

/** How each kind of step is named in a preview, and while it runs. */
export const STEP_LABELS: Readonly<Record<Step['kind'], readonly [will: string, doing: string]>> = {
  'create-network': ['create network', 'Creating network'],
  'create-secret': ['create secret', 'Creating secret'],
  'create-config': ['create config', 'Creating config'],
  'create-volume': ['create volume', 'Creating volume'],
  'expand-volume': ['expand volume', 'Expanding volume'],
  'limit-volume': ['change the limit of volume', 'Changing the limit of volume'],
  create: ['create service', 'Creating service'],
  update: ['update service', 'Updating service'],
  remove: ['remove service', 'Removing service'],
};

/** Applies a step from the client, and prints it if `isShown`. */
export async function runStep(
  engine: Engine,
  step: Step,
  signal: AbortSignal,
  isShown = true,
): Promise<void> {
  signal.throwIfAborted();
  if (isShown) printLine(`${STEP_LABELS[step.kind][1]} ${step.name}`);
  try {
    const apply = () => applyStep(engine, step, false);
    await (changesService(step) ? apply() : createOnce(apply));
  } catch (error) {
    throw new Error(`cannot ${STEP_LABELS[step.kind][0]} ${step.name}: ${messageOf(error)}`, {
      cause: error,
    });
  }
}
