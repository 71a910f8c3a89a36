import type { Release } from '../../../shared/gen/shoal/v1/objects.ts';
import { kindOf } from '../../model/services/releases.ts';
import type { ReadView } from '../../store/types.ts';
import { passwordObstacle } from '../passwords/plan.ts';
import type { TransferStep } from './transfers.ts';

/** Returns undefined once the databases have the rotated passwords that a release gives them. An undo continues after a failure. */
export function passwordStep(view: ReadView, release: Release): TransferStep | undefined {
  const obstacle = passwordObstacle(view, release.stack);
  if (obstacle === 'wait') return { kind: 'wait', request: [] };
  if (obstacle === undefined || kindOf(release) === 'undo') return undefined;
  return { kind: 'fail', ...obstacle, taskId: '', undoes: release.atomic };
}
