import test from 'ava';
import { load } from 'js-yaml';
import { HOST_CHORES } from './host-chores.ts';
import { PLACES } from './places.ts';
import { drawPlan, GROUP_SIZE, groupOf, type Plan, scheduleOf } from './plan.ts';
import { CONTAINER_FILES, composeFileOf, mountsOf, type Project, sourcesOf } from './project.ts';
import { MAX_REPLICAS } from './project-chores.ts';

const PLANS = Array.from({ length: 200 }, (_, seed) => drawPlan(seed));
const DRAWN = PLANS.filter(({ project }) => !project.isExample);

const distinct = <T>(values: readonly T[]): T[] => [...new Set(values)].sort();

/** Returns the project at the start of each round, and at the end. */
function versionsOf({ project, rounds }: Plan): Project[] {
  const versions = [project];
  for (const round of rounds)
    versions.push(round.chore === undefined ? round.own.project : (versions.at(-1) as Project));
  return versions;
}

test('a seed always draws the same plan', (t) => {
  t.deepEqual(drawPlan(17), PLANS[17]);
  t.notDeepEqual(PLANS[17]?.rounds, PLANS[18]?.rounds);
});

test('the seeds of a group have the same host chores, and one of them runs the example', (t) => {
  for (const { seed, rounds } of PLANS) {
    const hostRounds = rounds.map(
      (one) => one.chore && { chore: one.chore, hosts: one.hosts, planned: one.planned },
    );
    t.deepEqual(hostRounds, scheduleOf(groupOf(seed)));
    t.deepEqual(rounds.flatMap(({ chore }) => chore ?? []).sort(), Object.keys(HOST_CHORES).sort());
  }
  const examples = PLANS.filter(({ project }) => project.isExample);
  t.is(new Set(examples.map(({ seed }) => groupOf(seed))).size, examples.length);
  t.is(examples.length, PLANS.length / GROUP_SIZE);
});

test('the seeds write to every place, and share some storage read-only', (t) => {
  const writes = DRAWN.flatMap(({ rounds }) => rounds.flatMap((round) => round.writes));
  t.deepEqual(distinct(writes.map(({ mount }) => mount.place)), distinct(Object.keys(PLACES)));
  t.true(DRAWN.some(({ project }) => mountsOf(project).some(({ isReadOnly }) => isReadOnly)));
});

test('a write names a writable mount of a replica that exists in its round', (t) => {
  for (const plan of PLANS) {
    const versions = versionsOf(plan);
    for (const [index, { writes }] of plan.rounds.entries()) {
      const isPossible = writes.every(({ service, replica, mount }) => {
        const found = versions[index]?.services.find(({ name }) => name === service);
        const hasMount = found?.mounts.includes(mount) || mount === CONTAINER_FILES;
        return found && hasMount && replica < found.replicas && !mount.isReadOnly;
      });
      t.true(isPossible, `seed ${plan.seed}, round ${index}`);
    }
  }
});

test('every seed crashes and restarts replicas that exist, and both kinds of reboot occur', (t) => {
  for (const { seed, rounds } of PLANS) {
    const kinds = rounds.flatMap((round) => {
      if (round.chore !== undefined || round.next === undefined) return [];
      const { restart } = round.next;
      const countOf = (name: string) =>
        round.own.project.services.find((one) => one.name === name)?.replicas ?? 0;
      const exists =
        restart.kind === 'crash'
          ? restart.replica < countOf(restart.service)
          : restart.services.every(countOf);
      return exists ? restart.kind : [];
    });
    t.deepEqual(kinds, ['crash', 'restart', 'crash'], `seed ${seed}`);
  }
  const reboots = PLANS.flatMap(({ rounds }) =>
    rounds.flatMap((one) => (one.chore === 'reboot' ? one.planned.length : [])),
  );
  t.deepEqual(distinct(reboots), [0, 1, 2, 3]);
});

test('a database has one replica, and other services have up to three', (t) => {
  const services = PLANS.flatMap(versionsOf).flatMap((project) => project.services);
  const countsOf = (isDatabase: boolean) =>
    distinct(services.flatMap((one) => ((one.name === 'db') === isDatabase ? one.replicas : [])));
  t.deepEqual(countsOf(true), [1]);
  t.deepEqual(countsOf(false), [1, 2, MAX_REPLICAS]);
});

test('the files have no extensions, labels or names', (t) => {
  const files = DRAWN.flatMap(versionsOf).map(composeFileOf);
  t.false(files.some((file) => /x-|shoal|labels|name:/.test(file)));
});

test('each place has its syntax in the file, and the source that it needs', (t) => {
  const places = Object.keys(PLACES) as (keyof typeof PLACES)[];
  const mounts = places.map((place) => ({ place, storage: place, target: `/${place}` }));
  const web = { name: 'web', replicas: 1, isScalable: true, revision: 1, mounts };
  const project: Project = { stack: 'shop', isExample: false, restart: 'always', services: [web] };
  const { services, volumes } = load(composeFileOf(project)) as {
    services: Record<string, Record<string, unknown>>;
    volumes?: Record<string, null>;
  };
  t.deepEqual(services.web?.volumes, [
    'named:/named',
    '/srv/shop/hostPath:/hostPath',
    './missingBind:/missingBind',
    './emptyBind:/emptyBind',
    './filledBind:/filledBind',
    '/anonymous',
  ]);
  t.deepEqual(volumes, { named: null });
  t.deepEqual(sourcesOf(project), {
    '/srv/shop/hostPath/': '',
    './emptyBind/': '',
    './filledBind/rows.txt': 'shipped\n',
  });
});

test('the seeds of the README and of CI draw the situations that they were chosen for', (t) => {
  const summaryOf = (seed: number) => {
    const { project, rounds } = drawPlan(seed);
    const [first, second] = rounds.map((round) => round.chore ?? round.own.text);
    return [mountsOf(project)[0]?.place, first, second];
  };
  t.deepEqual(summaryOf(14), ['hostPath', 'deploy a changed variable of db', 'drain']);
  t.deepEqual(summaryOf(30), [
    'databaseVolume',
    'deploy db with the image postgres:16.2',
    'reboot',
  ]);
  t.deepEqual(summaryOf(9), ['named', 'scale worker=3', 'reboot']);
  t.deepEqual(summaryOf(717), ['named', 'scale web=3', 'reboot']);
  const hasContainerRows = (seed: number, rounds: number) =>
    drawPlan(seed)
      .rounds.slice(0, rounds)
      .some(({ writes }) => writes.some(({ mount }) => mount === CONTAINER_FILES));
  // Version 0.7.0 would lose such rows before it shows the fault of the seed.
  t.false(hasContainerRows(14, 1) || hasContainerRows(30, 2));
  t.deepEqual(scheduleOf(groupOf(30))[1]?.planned, []);
  t.true(hasContainerRows(717, 2));
  t.is(scheduleOf(groupOf(717))[1]?.planned.length, 2);
});
