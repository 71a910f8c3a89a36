// Finds the changes of a failed release that its undo keeps, because the earlier state no longer works or is unsafe.

import { digestOfName, repositoryOf, withoutDigest } from '../../../shared/docker/reference.ts';
import {
  type InputResult,
  type Release,
  type Service,
  type ServiceSpec,
  type Task,
  TaskState,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { databaseOfView, versionOf } from '../../../shared/project/plan/database-kinds.ts';
import { isPersistent, placesOf } from '../../../shared/project/plan/places.ts';
import type { ServiceView } from '../../../shared/project/plan/service-view.ts';
import { viewOfStored } from '../../../shared/project/plan/stored-view.ts';
import type { ReadView } from '../../store/types.ts';

/** The specs that an undo would restore, by service name. Undefined removes the service. */
export type Specs = ReadonlyMap<string, ServiceSpec | undefined>;

/** Returns the result for an input that an undo keeps. */
export function heldInput(
  service: string,
  kind: 'image' | 'secret' | 'variable',
  names: string[],
): InputResult {
  const reason =
    kind === 'image'
      ? 'the database may have converted its files'
      : 'a rotated secret or password is not rolled back';
  return { service, kind, names, result: 'held', severity: 'none', reason };
}

/**
 * Returns the databases whose new image may have converted their files. `services` also has the earlier name of such a
 * database if the release has renamed it.
 */
export function convertedDatabases(
  view: ReadView,
  { carries }: Release,
  earlier: Specs,
): Readonly<{ services: Set<string>; held: InputResult[] }> {
  const result = { services: new Set<string>(), held: [] as InputResult[] };
  const formers = [...earlier.values()].flatMap((spec) => (spec ? viewOfStored(spec) : []));
  const storageOf = (one: ServiceView) =>
    placesOf(one).flatMap((place) => (isPersistent(place) ? place.storage.name : []));
  for (const name of earlier.keys()) {
    const live = view.byName('service', name);
    const current = live?.spec && viewOfStored(live.spec);
    if (live === undefined || current === undefined || !databaseOfView(current)) continue;
    const hasItsFiles = (former: ServiceView) =>
      storageOf(former).some((one) => storageOf(current).includes(one)) ||
      carries.some(({ writers, takers }) => writers.includes(former.name) && takers.includes(name));
    const older = formers.filter((one) => hasItsFiles(one) && !hasSameFormat(one, current));
    if (!older.some(({ image }) => mayHaveRunOtherImage(view, live, image))) continue;
    for (const one of [current, ...older]) result.services.add(one.name);
    result.held.push(heldInput(name, 'image', [withoutDigest(current.image)]));
  }
  return result;
}

/** Reports whether two versions of a database write their files in the same format. */
function hasSameFormat({ image: from }: ServiceView, current: ServiceView): boolean {
  const to = current.image;
  if ((digestOfName(from) ?? from) === (digestOfName(to) ?? to)) return true;
  const length = databaseOfView(current)?.hasStableMinors ? 1 : 2;
  const [a, b] = [versionOf(from).slice(0, length), versionOf(to).slice(0, length)];
  return repositoryOf(from) === repositoryOf(to) && a.length === length && a.join() === b.join();
}

function mayHaveRunOtherImage(view: ReadView, service: Service, image: string): boolean {
  if (service.workingVersion?.obstacle === 'written') return true;
  const tasks = [...view.tasksOfService(service.id)].filter(
    ({ spec }) => spec?.container?.image !== image,
  );
  const stateOf = ({ status }: Task) => status?.state ?? TaskState.NEW;
  const isRejected = (task: Task) => stateOf(task) === TaskState.REJECTED;
  // A node can start its task before the undo reaches it, unless the image cannot start at all.
  const canStart = !tasks.some(isRejected);
  return tasks.some((task) =>
    stateOf(task) < TaskState.STARTING
      ? canStart && task.desiredState === TaskState.RUNNING
      : !isRejected(task),
  );
}
