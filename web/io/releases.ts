// Reads the differences between the releases of a stack, and rolls back.
import { ofStack } from '../../shared/compose/apply.ts';
import { type DifferenceLine, specDifference } from '../../shared/compose/io/difference.ts';
import { specsAfterRollback, stackPath } from '../../shared/compose/release.ts';
import type { NetworkJson } from '../../shared/docker/api/engine.ts';
import type { CreatedReleaseJson, ReleaseJson } from '../../shared/docker/api/release.ts';
import type { ServiceSpecJson } from '../../shared/docker/api/service-spec.ts';
import type { ServiceJson } from '../../shared/docker/api/swarm.ts';
import { cluster } from './api.ts';

type Difference = readonly DifferenceLine[];
type Specs = readonly ServiceSpecJson[];

export type RollbackPlan = Readonly<{ release: ReleaseJson; difference: Difference }>;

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
  return differenceOf(stack, from, to);
}

/** Returns the changes that were made to the `modified` services after a release. */
export async function modifications(
  stack: string,
  number: number,
  modified: readonly string[],
): Promise<Difference> {
  const both = await Promise.all([specsOf(stack, number), liveSpecs(stack)]);
  // The other services can differ too, for example in an autoscaled replica count.
  const [from = [], to = []] = both.map((all) => all.filter(({ Name }) => modified.includes(Name)));
  return differenceOf(stack, from, to);
}

/** Returns what a rollback would change. Throws if the managers would reject it. */
export async function planRollback(stack: string, to: number): Promise<RollbackPlan> {
  const [{ Release }, live] = await Promise.all([postRollback(stack, to, true), liveSpecs(stack)]);
  if (Release === undefined) throw new Error(`Release ${to} is no longer in the history.`);
  const difference = await differenceOf(stack, live, specsAfterRollback(live, Release));
  return { release: Release, difference };
}

export async function rollBackStack(stack: string, to: number): Promise<void> {
  await postRollback(stack, to, false);
}

function postRollback(stack: string, To: number, DryRun: boolean): Promise<CreatedReleaseJson> {
  return cluster.post(`${stackPath(stack)}/rollback`, { To, DryRun });
}

async function specsOf(stack: string, number: number): Promise<Specs> {
  const path = `${stackPath(stack)}/releases/${number}?specs=1`;
  return (await cluster.get<ReleaseJson>(path)).Services.flatMap(({ Spec }) => Spec ?? []);
}

async function liveSpecs(stack: string): Promise<Specs> {
  return (await cluster.get<ServiceJson[]>(`/services?${ofStack(stack)}`)).map(({ Spec }) => Spec);
}

async function differenceOf(stack: string, before: Specs, after: Specs): Promise<Difference> {
  const networks = await cluster.get<NetworkJson[]>('/networks');
  return specDifference(before, after, stack, new Map(networks.map(({ Id, Name }) => [Id, Name])));
}
