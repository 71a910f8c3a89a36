import { driverServiceOf } from '../../../../shared/csi/driver-labels.ts';
import { isShoalError } from '../../../../shared/errors.ts';
import type { ServiceSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import { isJob } from '../../../../shared/model/jobs/jobs.ts';
import { preStartSteps, stepContainerSpec } from '../../../../shared/model/service/pre-start.ts';
import { invalid } from '../../../model/errors.ts';
import { checkContainerSpec } from './container-spec.ts';
import { checkImageReference } from './image-reference.ts';

const MAX_STEPS = 32;

/** Validates the `pre_start` steps of a spec whose task spec is valid. */
export function checkPreStart(spec: ServiceSpec): void {
  const steps = preStartSteps(spec);
  const container = spec.task?.container;
  if (steps.length === 0 || container === undefined) return;
  if (isJob(spec)) {
    throw invalid("PreStart: a job cannot have pre_start steps: run them in the job's command");
  }
  if (driverServiceOf(spec.labels) !== undefined) {
    throw invalid('PreStart: a CSI driver cannot have pre_start steps');
  }
  if (steps.length > MAX_STEPS) {
    throw invalid(`PreStart: a service can have at most ${MAX_STEPS} steps, not ${steps.length}`);
  }
  for (const [index, step] of steps.entries()) {
    try {
      if (step.image === '' && step.command.length + step.args.length === 0) {
        throw invalid('a step needs a command, arguments or an image');
      }
      if (step.timeoutNs < 0) throw invalid('the timeout cannot be negative');
      if (step.image !== '') checkImageReference(step.image);
      checkContainerSpec(stepContainerSpec(container, step));
    } catch (error) {
      if (!isShoalError(error, 'invalid-argument')) throw error;
      throw invalid(`PreStart: step ${index + 1}: ${error.message}`);
    }
  }
}
