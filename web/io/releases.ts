// Reads the differences between the releases of a stack, and rolls back stacks and services.

import type { ReleaseJson } from '../../shared/docker/api/release.ts';
import type { ServiceSpecJson } from '../../shared/docker/api/service-spec.ts';
import type { ServiceJson } from '../../shared/docker/api/swarm.ts';
import type { DifferenceLine } from '../../shared/project/plan/io/difference.ts';
import { compareSpecs, liveSpecs } from '../../shared/project/plan/io/rollback-preview.ts';
import { stackPath } from '../../shared/project/plan/release.ts';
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

/** Returns what a rollback of a service would change, and a function that starts exactly that rollback. */
export async function previewServiceRollback(
  id: string,
  stack: string,
  isScaled: boolean,
): Promise<Readonly<{ difference: Difference; start: () => Promise<void> }>> {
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
  return {
    difference: await compareSpecs(cluster, stack, plain(Spec), plain(PreviousSpec)),
    start: () => change<ServiceJson>(`services/${id}`, ifUnchanged, '&rollback=previous'),
  };
}

async function specsOf(stack: string, number: number): Promise<Specs> {
  const path = `${stackPath(stack)}/releases/${number}?specs=1`;
  return (await cluster.get<ReleaseJson>(path)).Services.flatMap(({ Spec }) => Spec ?? []);
}
