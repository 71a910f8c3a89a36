// Compares the specs of a stack's releases, for the CLI and the dashboard.
import type { NetworkJson } from '../../../docker/api/engine.ts';
import type { CreatedReleaseJson, ReleaseJson } from '../../../docker/api/release.ts';
import type { ServiceSpecJson } from '../../../docker/api/service-spec.ts';
import type { ServiceJson } from '../../../docker/api/swarm.ts';
import { type ClusterApi, ofStack } from '../apply.ts';
import { stackPath } from '../release.ts';
import { type DifferenceLine, specDifference } from './difference.ts';

export type RollbackPreview = Readonly<{
  /** The release that the rollback would record. */
  release: ReleaseJson;
  steps: readonly Readonly<{ kind: 'create' | 'update' | 'remove'; name: string }>[];
  difference: readonly DifferenceLine[];
}>;

/** Returns what a rollback to a release would change. The changes are neither validated nor authorized. */
export async function previewRollback(
  api: ClusterApi,
  stack: string,
  to: number,
): Promise<RollbackPreview> {
  const body = { To: to, DryRun: true };
  const { Release } = await api.post<CreatedReleaseJson>(`${stackPath(stack)}/rollback`, body);
  if (Release === undefined) throw new Error(`release ${to} of stack ${stack} not found`);
  const live = await liveSpecs(api, stack);
  const after = Release.Services.flatMap(
    ({ Name, Action, Spec }) =>
      (Action === 'keep' ? live.find((spec) => spec.Name === Name) : Spec) ?? [],
  );
  return {
    release: Release,
    steps: Release.Services.flatMap(({ Action, Name }) =>
      Action === 'keep' ? [] : [{ kind: Action, name: Name }],
    ),
    difference: await compareSpecs(api, stack, live, after),
  };
}

export async function liveSpecs(api: ClusterApi, stack: string): Promise<ServiceSpecJson[]> {
  return (await api.get<ServiceJson[]>(`/services?${ofStack(stack)}`)).map(({ Spec }) => Spec);
}

/** Like `specDifference`, but reads the names of the networks from the cluster. */
export async function compareSpecs(
  api: ClusterApi,
  stack: string,
  before: readonly ServiceSpecJson[],
  after: readonly ServiceSpecJson[],
): Promise<readonly DifferenceLine[]> {
  const networks = await api.get<NetworkJson[]>('/networks');
  return specDifference(before, after, stack, new Map(networks.map(({ Id, Name }) => [Id, Name])));
}
