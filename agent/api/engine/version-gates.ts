import { NodeRole } from '../../../shared/gen/shoal/v1/objects.ts';
import { blockingNode, unsupportedMessage } from '../../../shared/version-gates/support.ts';
import { type Subjects, VERSION_GATES } from '../../../shared/version-gates/table.ts';
import { changedFeatures } from '../../../shared/version-gates/usage.ts';
import { HttpError } from '../http/http.ts';
import type { ControlClient } from './types.ts';

/**
 * Rejects a write that turns on or reconfigures a feature that some node's version lacks. A leader of the current
 * version rejects such a write too, but an older leader would accept it and then drop or ignore the settings. Writes
 * that use no such feature cause no additional request.
 */
export async function checkVersionGates<K extends keyof Subjects>(
  control: Pick<ControlClient, 'list'>,
  kind: K,
  after: Subjects[K] | undefined,
  before?: Subjects[K],
): Promise<void> {
  const features = changedFeatures(kind, after, before);
  if (features.length === 0) return;
  const needsWorkers = features.some((feature) => VERSION_GATES[feature].requiresAllNodes);
  const { objects } = await control.list('node', needsWorkers ? {} : { roles: [NodeRole.MANAGER] });
  for (const feature of features) {
    const node = blockingNode(objects, feature);
    if (node !== undefined) throw new HttpError(400, unsupportedMessage(node, feature));
  }
}
