// Compares stored specs, and hides the values of the variables that the stack's releases have recorded.

import type { ReleaseJson } from '../../../docker/api/release.ts';
import type { ServiceSpecJson } from '../../../docker/api/service-spec.ts';
import { networkNames } from '../../preview/io/rollback.ts';
import type { ClusterApi } from '../../steps/apply.ts';
import type { VariableUse } from '../../steps/hidden-values.ts';
import { type DifferenceLine, specDifference } from '../../steps/io/difference.ts';
import { stackPath } from '../../steps/release.ts';
import { sourceUses } from '../variable-uses.ts';

/** Maximum number of releases from which the services' current and previous specs are assumed to come. */
const MAX_RECENT = 5;

type Versions = Readonly<Record<'before' | 'after', readonly ServiceSpecJson[]>>;
type Numbers = readonly ReleaseJson['RollbackTo'][];

/** Like `specDifference`, but reads the networks and the variables from the cluster. `numbers` are the releases of the specs. */
export async function compareSpecs(
  api: ClusterApi,
  stack: string,
  { before, after }: Versions,
  numbers: Numbers = [],
): Promise<readonly DifferenceLine[]> {
  const [networks, uses] = await Promise.all([
    networkNames(api),
    stack === '' ? [] : releaseVariables(api, stack, numbers),
  ]);
  return specDifference(before, after, stack, networks, uses);
}

/**
 * Returns the variables of a stack's recent releases and of the releases in `numbers`, if the user is allowed to read
 * them. After a failed release, the services can have the values of several releases.
 */
export async function releaseVariables(
  api: ClusterApi,
  stack: string,
  numbers: Numbers = [],
): Promise<VariableUse[]> {
  const path = `${stackPath(stack)}/releases`;
  const releases = (await api.get<ReleaseJson[]>(path)).filter(
    (release, at) => at < MAX_RECENT || numbers.includes(release.Number),
  );
  const read = releases.map((one) => api.get<ReleaseJson>(`${path}/${one.Number}?source=1`));
  return (await Promise.all(read)).flatMap(({ Source }) => sourceUses(Source));
}
