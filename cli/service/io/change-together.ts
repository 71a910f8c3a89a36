import type { ReleaseJson } from '../../../shared/docker/api/release.ts';
import type { ServiceJson } from '../../../shared/docker/api/swarm.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { stackPath } from '../../../shared/project/steps/release.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { type Dependency, nextChanges } from '../change-order.ts';

export type ServiceChange = Readonly<{
  begin(service: ServiceJson): Promise<void>;
  /** Waits until the change of at least one of the services has finished, and returns all such services. */
  untilSomeFinish(active: readonly ServiceJson[]): Promise<readonly ServiceJson[]>;
}>;

/** Changes independent services at the same time, and the others in the order of `nextChanges`. Stops at the first error. */
export async function changeTogether(
  engine: Engine,
  services: readonly ServiceJson[],
  change: ServiceChange,
): Promise<void> {
  const dependencies = await readDependencies(engine, services);
  let waiting = services;
  let active: readonly ServiceJson[] = [];
  while (waiting.length + active.length > 0) {
    const next = nextChanges(waiting, active, dependencies);
    for (const service of next) await change.begin(service);
    waiting = waiting.filter((service) => !next.includes(service));
    const begun = [...active, ...next];
    const finished = await change.untilSomeFinish(begun);
    active = begun.filter((service) => !finished.includes(service));
  }
}

/** Reads the dependencies from the newest release of each stack that has several of the services. */
async function readDependencies(
  engine: Engine,
  services: readonly ServiceJson[],
): Promise<Dependency[]> {
  const dependencies: Dependency[] = [];
  for (const [stack, own] of Map.groupBy(services, ({ Spec }) => Spec.Labels?.[STACK_LABEL])) {
    if (!stack || own.length < 2) continue;
    const path = `${stackPath(stack)}/releases`;
    const [newest] = await engine.get<ReleaseJson[]>(path);
    if (newest === undefined) continue;
    const { Needs = [] } = await engine.get<ReleaseJson>(`${path}/${newest.Number}?source=1`);
    dependencies.push(...Needs.map(({ Service, On }) => ({ service: Service, on: On })));
  }
  return dependencies;
}
