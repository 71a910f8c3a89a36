// Compares the specs of a stack's releases, for the CLI and the dashboard.
import type { NetworkJson } from '../../../docker/api/engine.ts';
import type { CreatedReleaseJson, ReleaseJson } from '../../../docker/api/release.ts';
import type { ServiceSpecJson } from '../../../docker/api/service-spec.ts';
import type { ServiceJson } from '../../../docker/api/swarm.ts';
import type { SpecChange } from '../../plan/json-facts.ts';
import {
  type BindPlan,
  type FileChoices,
  NO_CHOICES,
  planBinds,
} from '../../resolve/bind-conflicts.ts';
import { rollbackUpdates } from '../../resolve/bind-copies.ts';
import { type ClusterApi, ofStack } from '../../steps/apply.ts';
import { stackPath } from '../../steps/release.ts';

export type RollbackPreview = Readonly<{
  /** The release that the rollback would record. */
  release: ReleaseJson;
  steps: readonly Readonly<{ kind: 'create' | 'update' | 'remove'; name: string }>[];
  /** The input of the plan. */
  change: SpecChange;
  /** Why the nodes or the data would prevent the rollback. */
  refusals: readonly string[];
  /** The plan for the files of writable binds. `refusals` includes its refusals, and the rollback needs its preparations. */
  binds: BindPlan;
}>;

/** The fields of `POST /stacks/{name}/rollback` that a preview reads. */
export type RollbackBody = Readonly<{
  /** 0 selects the previous successful release. */
  To: number;
  AllowEmptyVolumes?: boolean | undefined;
  AllowDowntime?: boolean | undefined;
  AllowSharedVolumes?: boolean | undefined;
  /** Without this field, the plan has no facts. */
  AllowDestructive?: boolean | undefined;
  KeepData?: boolean | undefined;
}>;

/** Returns what a rollback to a release would change. The changes are neither validated nor authorized. */
export async function previewRollback(
  api: ClusterApi,
  stack: string,
  body: RollbackBody,
  choices: FileChoices = NO_CHOICES,
): Promise<RollbackPreview> {
  const path = `${stackPath(stack)}/rollback`;
  const {
    Release,
    Refusals = [],
    Facts,
  } = await api.post<CreatedReleaseJson>(path, { ...body, DryRun: true });
  if (Release === undefined) throw new Error(`release ${body.To} of stack ${stack} not found`);
  const [live, networks] = await Promise.all([liveSpecs(api, stack), networkNames(api)]);
  const after = Release.Services.flatMap(
    ({ Name, Action, Spec }) =>
      (Action === 'keep' ? live.find((spec) => spec.Name === Name) : Spec) ?? [],
  );
  const updated = Release.Services.flatMap(({ Name, Action }) => (Action === 'update' ? Name : []));
  const binds = planBinds(await rollbackUpdates(api, stack, live, after, updated), choices);
  return {
    binds,
    release: Release,
    steps: Release.Services.flatMap(({ Action, Name }) =>
      Action === 'keep' ? [] : [{ kind: Action, name: Name }],
    ),
    change: { before: live, after, networks, reported: Facts, keepsData: body.KeepData },
    refusals: [...Refusals, ...binds.refusals],
  };
}

export async function liveSpecs(api: ClusterApi, stack: string): Promise<ServiceSpecJson[]> {
  return (await api.get<ServiceJson[]>(`/services?${ofStack(stack)}`)).map(({ Spec }) => Spec);
}

/** Returns the names of the networks by id. */
export async function networkNames(api: ClusterApi): Promise<Map<string, string>> {
  const networks = await api.get<NetworkJson[]>('/networks');
  return new Map(networks.map(({ Id, Name }) => [Id, Name]));
}
