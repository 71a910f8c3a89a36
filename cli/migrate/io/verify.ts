import { setTimeout as delay } from 'node:timers/promises';
import type { ContainerInspectJson } from '../../../shared/docker/api/container.ts';
import type { NetworkJson } from '../../../shared/docker/api/engine.ts';
import type { ServiceSpecJson } from '../../../shared/docker/api/service-spec.ts';
import type { ServiceJson } from '../../../shared/docker/api/swarm.ts';
import { MIGRATE_SOURCE_LABEL } from '../../../shared/labels/names.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { canonical } from '../canonical.ts';
import { type ContainerBody, containerDifferences, serviceDifferences } from '../differences.ts';

/** Maximum number of differences that an error message lists. */
const MAX_LISTED = 10;
/** Time for which a newly started container must run without failing. */
const SETTLE_MS = 1_000;

/** A migrated object is not equal to its original. */
export class MismatchError extends Error {
  constructor(differences: readonly string[]) {
    const more = differences.length - MAX_LISTED;
    const list = [...differences.slice(0, MAX_LISTED), ...(more > 0 ? [`${more} more`] : [])];
    super(`the copy differs from the original in ${list.join(', ')}. Docker keeps the original`);
  }
}

/** Throws MismatchError unless the new container `id`, created from `body`, has the settings and the image of its original. */
export async function verifyContainer(
  from: Engine,
  engine: Engine,
  id: string,
  body: ContainerBody,
): Promise<void> {
  const original = await from.get<ContainerInspectJson>(
    `/containers/${body.Labels?.[MIGRATE_SOURCE_LABEL]}/json`,
  );
  const successor = await engine.get<ContainerInspectJson>(`/containers/${id}/json`);
  const differences = containerDifferences(original, body, successor);
  // With the containerd image store, Docker reports a different ID than Shoal for the same image, so compare the layers
  // too.
  const isSameImage =
    original.Image === successor.Image ||
    (await layersOf(from, original.Image)) === (await layersOf(engine, successor.Image));
  if (!isSameImage)
    differences.push(`the image (${body.Image} refers to a different image in Shoal)`);
  if (differences.length > 0) throw new MismatchError(differences);
}

async function layersOf(engine: Engine, image: string): Promise<string> {
  return canonical((await engine.get<{ RootFS: object }>(`/images/${image}/json`)).RootFS);
}

/** Throws MismatchError unless the new service `id` has every setting of `expected`. */
export async function verifyService(
  engine: Engine,
  id: string,
  expected: ServiceSpecJson,
): Promise<void> {
  const { Spec } = await engine.get<ServiceJson>(`/services/${id}`);
  const names = new Map<string, string>();
  for (const { Target } of Spec.TaskTemplate.Networks ?? []) {
    if (expected.TaskTemplate.Networks?.some((one) => one.Target === Target)) continue;
    names.set(
      Target,
      (await engine.get<NetworkJson>(`/networks/${encodeURIComponent(Target)}`)).Name,
    );
  }
  const differences = serviceDifferences(expected, Spec, names);
  if (differences.length > 0) throw new MismatchError(differences);
}

/** Throws if a newly started container fails immediately. */
export async function verifyStarted(
  engine: Engine,
  name: string,
  signal: AbortSignal,
): Promise<void> {
  await delay(SETTLE_MS, undefined, { signal });
  const { State } = await engine.get<ContainerInspectJson>(
    `/containers/${encodeURIComponent(name)}/json`,
  );
  if (State.Status !== 'running' && State.ExitCode) {
    throw new Error(
      `the new container exited with code ${State.ExitCode} immediately after it started`,
    );
  }
}
