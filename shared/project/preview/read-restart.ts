import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';
import { hasComposeLifecycle } from '../../model/service/lifecycle.ts';
import type { ClusterApi } from '../steps/apply.ts';
import { clusterFeatures } from '../steps/check-steps.ts';

export type RestartMode = Readonly<{
  /** The services that get new containers, and so lose the files outside their mounts. */
  replaced: readonly ServiceSpecJson[];
  /** The parameters to append to the query of each forced update. */
  query: string;
}>;

/** Returns how to restart services. Those with the Compose life cycle keep their containers, once all nodes support that. */
export async function readRestartMode(
  api: Pick<ClusterApi, 'post'>,
  specs: readonly ServiceSpecJson[],
): Promise<RestartMode> {
  const replaced = specs.filter(({ Labels }) => !hasComposeLifecycle(Labels));
  const keepsContainers =
    replaced.length < specs.length && (await clusterFeatures(api)).has('restart-in-place');
  return keepsContainers
    ? { replaced, query: '&keepContainers=1' }
    : { replaced: specs, query: '' };
}
