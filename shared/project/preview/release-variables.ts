import type { ReleaseJson } from '../../docker/api/release.ts';
import { sourceUses } from '../edit/variable-uses.ts';
import type { ClusterApi } from '../steps/apply.ts';
import type { VariableUse } from '../steps/hidden-values.ts';
import { stackPath } from '../steps/release.ts';

/** Maximum number of releases from which the services' current and previous specs are assumed to come. */
const MAX_RECENT = 5;

/**
 * Returns the variables of a stack's recent releases and of the releases in `numbers`, if the user is allowed to read
 * them. After a failed release, the services can have the values of several releases.
 */
export async function releaseVariables(
  api: ClusterApi,
  stack: string,
  numbers: readonly (number | undefined)[] = [],
): Promise<VariableUse[]> {
  const path = `${stackPath(stack)}/releases`;
  const releases = (await api.get<ReleaseJson[]>(path)).filter(
    (release, at) => at < MAX_RECENT || numbers.includes(Number(release.Number)),
  );
  const read = releases.map((one) => api.get<ReleaseJson>(`${path}/${one.Number}?source=1`));
  return (await Promise.all(read)).flatMap(({ Source }) => sourceUses(Source));
}
