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
import { type ServiceView, variablesOf } from '../../../shared/project/plan/service-view.ts';
import { viewOfStored } from '../../../shared/project/plan/stored-view.ts';
import type { ReadView } from '../../store/types.ts';

/** The specs that an undo would restore, by service name. Undefined removes the service. */
type Specs = ReadonlyMap<string, ServiceSpec | undefined>;

/** A password before and after a release. */
type Rotation = readonly [earlier: string, current: string];

const PASSWORD_NAME =
  /(PASSWORD|PASSWD|PASSPHRASE|SECRET|TOKEN|(^|_)PASS|(ACCESS|API|APP|PRIVATE|SECRET)_?KEY)$/i;
const CONTEXT_LENGTH = 4;
const URL_WITH_PASSWORD = /^(\w[\w+.:-]*:\/\/[^:/@]*):([^@/]+)(@[^/?]*)/;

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

/**
 * Returns the earlier specs with the passwords that the services have now. A variable, an argument or a health check that
 * contains such a password keeps its current value.
 */
export function withRotatedPasswords(
  earlier: Specs,
  currentOf: (name: string) => ServiceSpec | undefined,
): Readonly<{ specs: Specs; held: InputResult[] }> {
  const pairs = [...earlier].flatMap(([name, spec]) => {
    const [before, now] = [spec?.task?.container, currentOf(name)?.task?.container];
    return spec?.task && before && now ? [{ name, spec, task: spec.task, before, now }] : [];
  });
  const rotations = pairs.flatMap(({ before, now }) =>
    rotationsIn(variablesOf(before), variablesOf(now)),
  );
  const isRotated = (before: string, now: string) =>
    rotations.some((one) => isReplacement(before, now, one));
  const keptWords = (before: string[], now: string[] = []) =>
    before.map((word) => now.find((one) => isRotated(word, one)) ?? word);
  const specs = new Map(earlier);
  const held: InputResult[] = [];
  for (const { name, spec, task, before, now } of pairs) {
    const current = variablesOf(now);
    const names = [...variablesOf(before)]
      .filter(([key, value]) => isRotated(value, current.get(key) ?? value))
      .map(([key]) => key);
    const env = before.env.map((entry) => {
      const key = names.find((one) => entry.startsWith(`${one}=`));
      return key === undefined ? entry : `${key}=${current.get(key)}`;
    });
    const { command, args, healthcheck } = before;
    const container = {
      ...before,
      env,
      command: keptWords(command, now.command),
      args: keptWords(args, now.args),
      healthcheck: healthcheck && {
        ...healthcheck,
        test: keptWords(healthcheck.test, now.healthcheck?.test),
      },
    };
    specs.set(name, { ...spec, task: { ...task, container } });
    if (names.length > 0) held.push(heldInput(name, 'variable', names));
  }
  return { specs, held };
}

/** Reports whether `now` has the current password in a place where `before` has the earlier one. */
function isReplacement(before: string, now: string, [earlier, current]: Rotation): boolean {
  if (before === earlier || before === now) return before !== now && now === current;
  // The surrounding characters must match too, because a short password can occur by chance.
  const parts = before.split(earlier);
  return parts.slice(1).some((after, index) => {
    const left = (parts[index] ?? '').slice(-CONTEXT_LENGTH);
    return left !== '' && `${now}\n`.includes(left + current + `${after}\n`.charAt(0));
  });
}

/** Finds the changed passwords by the names of their variables, and in URLs whose user and host are unchanged. */
function rotationsIn(
  before: ReadonlyMap<string, string>,
  now: ReadonlyMap<string, string>,
): Rotation[] {
  return [...before].flatMap(([name, earlier]): Rotation[] => {
    const current = now.get(name) ?? '';
    if (earlier === '' || current === '' || earlier === current) return [];
    if (PASSWORD_NAME.test(name)) return [[earlier, current]];
    const [, user, password = '', host] = URL_WITH_PASSWORD.exec(earlier) ?? [];
    const [, nextUser, next = '', nextHost] = URL_WITH_PASSWORD.exec(current) ?? [];
    return user && user === nextUser && host === nextHost && password !== next
      ? [[password, next]]
      : [];
  });
}
