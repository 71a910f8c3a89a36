// Reads the differences between the releases of a stack, and rolls back stacks and services.

import type { ReleaseJson } from '../../shared/docker/api/release.ts';
import type { ServiceSpecJson } from '../../shared/docker/api/service-spec.ts';
import type { ServiceJson } from '../../shared/docker/api/swarm.ts';
import { pauseNotices } from '../../shared/git/text.ts';
import { compareSpecs } from '../../shared/project/edit/io/compare-specs.ts';
import type { Finding } from '../../shared/project/plan/findings.ts';
import {
  liveSpecs,
  networkNames,
  previewRollback,
  type RollbackPreview,
} from '../../shared/project/preview/io/rollback.ts';
import {
  type Allowed,
  type Lifted,
  withOverrides,
} from '../../shared/project/preview/overrides.ts';
import { readPlan, readServicePlan } from '../../shared/project/preview/read-plan.ts';
import { prepareBinds } from '../../shared/project/resolve/bind-conflicts.ts';
import type { DifferenceLine } from '../../shared/project/steps/io/difference.ts';
import { followedBranch, stackPath } from '../../shared/project/steps/release.ts';
import { change, cluster } from './api.ts';

type Difference = readonly DifferenceLine[];
type Specs = readonly ServiceSpecJson[];

/** Returns the difference between two releases. Without `before`, all services of `after` are new. */
export async function releaseDifference(
  stack: string,
  before: number | undefined,
  after: number,
): Promise<Difference> {
  const [from, to] = await Promise.all([
    before === undefined ? [] : specsOf(stack, before),
    specsOf(stack, after),
  ]);
  return compareSpecs(cluster, stack, { before: from, after: to }, [before, after]);
}

/** Returns the changes that were made to the `modified` services after a release. */
export async function modifications(
  stack: string,
  number: number,
  modified: readonly string[],
): Promise<Difference> {
  const both = await Promise.all([specsOf(stack, number), liveSpecs(cluster, stack)]);
  // The other services can differ too, for example in an autoscaled replica count.
  const [from = [], to = []] = both.map((all) => all.filter(({ Name }) => modified.includes(Name)));
  return compareSpecs(cluster, stack, { before: from, after: to }, [number]);
}

/** The preview of a rollback, and a function that starts exactly that rollback. */
export type Rollback = Readonly<{
  findings: readonly Finding[];
  difference: Difference;
  lifted?: Lifted;
  /** Whether the rollback can copy replaced data. */
  canCopy?: boolean;
  start: (allowed: Allowed) => Promise<void>;
}>;

const OVERRIDES = [
  'allowSharedVolumes',
  'allowDowntime',
  'allowEmptyVolumes',
  'allowDestructive',
] as const;

type StackRollback = Rollback &
  RollbackPreview &
  Readonly<{
    /** Whether the rollback records a release. Without steps, that release ends the failure of the newest one. */
    hasEffect: boolean;
    notices: readonly string[];
  }>;

/** If `to` is 0, the managers choose the release as for `shoal rollback`. */
export async function previewStackRollback(
  stack: string,
  to: number,
  keepData: boolean,
): Promise<StackRollback> {
  const bodyOf = (To: number, allowed: Allowed) => ({
    To,
    AllowDestructive: allowed.allowDestructive ?? false,
    ...(allowed.allowSharedVolumes && { AllowSharedVolumes: true }),
    ...(allowed.allowDowntime && { AllowDowntime: true }),
    ...(allowed.allowEmptyVolumes && { AllowEmptyVolumes: true }),
    ...(keepData && { KeepData: true }),
  });
  const preview = await withOverrides(OVERRIDES, (allowed) =>
    previewRollback(cluster, stack, bodyOf(to, allowed)),
  );
  const plan = await readPlan(cluster, preview.change);
  const [newest] = await cluster.get<ReleaseJson[]>(`${stackPath(stack)}/releases`);
  const git = await followedBranch(cluster, stack);
  const start = async (allowed: Allowed) => {
    await prepareBinds(cluster, stack, preview.binds);
    await cluster.post(
      `${stackPath(stack)}/rollback`,
      bodyOf(preview.release.RollbackTo ?? to, allowed),
    );
  };
  return {
    ...preview,
    ...plan,
    difference: await compareSpecs(cluster, stack, preview.change, [preview.release.RollbackTo]),
    findings: [...plan.findings, ...preview.binds.findings],
    canCopy: true,
    hasEffect: preview.steps.length > 0 || newest?.State !== 'deployed' || newest.Kind === 'undo',
    notices: pauseNotices(git),
    start,
  };
}

export async function previewServiceRollback(
  id: string,
  stack: string,
  isScaled: boolean,
): Promise<Rollback> {
  const { Spec, PreviousSpec } = await cluster.getForUpdate<ServiceJson>(`/services/${id}`);
  if (PreviousSpec === undefined) throw new Error('The service has no previous version.');
  // The autoscaler owns the replica count, which a rollback keeps and which can change at any time.
  const textOf = (spec: ServiceSpecJson) =>
    JSON.stringify(isScaled ? { ...spec, Mode: Spec.Mode } : spec);
  const plain = (spec: ServiceSpecJson) => [JSON.parse(textOf(spec)) as ServiceSpecJson];
  const ifUnchanged = (current: ServiceSpecJson) => {
    if (textOf(current) === textOf(Spec)) return current;
    throw new Error(
      'The service has changed since this preview. Close the preview and open it again.',
    );
  };
  const [before, after, networks] = [plain(Spec), plain(PreviousSpec), await networkNames(cluster)];
  return {
    findings: await readServicePlan(cluster, { before, after, networks }),
    difference: await compareSpecs(cluster, stack, { before, after }),
    start: () => change<ServiceJson>(`services/${id}`, ifUnchanged, '&rollback=previous'),
  };
}

async function specsOf(stack: string, number: number): Promise<Specs> {
  const path = `${stackPath(stack)}/releases/${number}?specs=1`;
  return (await cluster.get<ReleaseJson>(path)).Services.flatMap(({ Spec }) => Spec ?? []);
}
