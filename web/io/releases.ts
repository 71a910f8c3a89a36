// Reads the differences between the releases of a stack, and rolls back.
import type { DifferenceLine } from '../../shared/compose/io/difference.ts';
import { compareSpecs, liveSpecs } from '../../shared/compose/io/rollback-preview.ts';
import { stackPath } from '../../shared/compose/release.ts';
import type { ReleaseJson } from '../../shared/docker/api/release.ts';
import type { ServiceSpecJson } from '../../shared/docker/api/service-spec.ts';
import { cluster } from './api.ts';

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
  return compareSpecs(cluster, stack, from, to);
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
  return compareSpecs(cluster, stack, from, to);
}

export async function rollBackStack(stack: string, to: number): Promise<void> {
  await cluster.post(`${stackPath(stack)}/rollback`, { To: to });
}

async function specsOf(stack: string, number: number): Promise<Specs> {
  const path = `${stackPath(stack)}/releases/${number}?specs=1`;
  return (await cluster.get<ReleaseJson>(path)).Services.flatMap(({ Spec }) => Spec ?? []);
}
