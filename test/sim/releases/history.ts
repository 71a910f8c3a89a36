// Histories of a stack with a database, a migration job, a web server and a worker, each depending on the one before.
import { isRunning } from '../../../manager/model/releases.ts';
import { isShoalError } from '../../../shared/errors.ts';
import { type ServiceSpec, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import { type Code, FAULTS, type Fault, STACK, spec, World } from './world.ts';

const need = (service: string, on: string, until: string) => ({
  service: `${STACK}_${service}`,
  on: `${STACK}_${on}`,
  until,
});
const needs = [
  need('migrate', 'db', 'healthy'),
  need('web', 'migrate', 'completed'),
  need('worker', 'web', 'healthy'),
];

export const OUTCOMES = ['good', 'bad worker', 'bad migration'] as const;
type Outcome = (typeof OUTCOMES)[number];

/** Each version also replaces one extra service with another. */
function stackOf(version: number, outcome: Outcome = 'good'): ServiceSpec[] {
  return [
    spec('db', `db:${version}`),
    spec('migrate', `${outcome === 'bad migration' ? 'bad-' : ''}job:${version}`),
    spec('web', `web:${version}`, { mode: { $case: 'replicated', value: { replicas: 2 } } }),
    spec('worker', `${outcome === 'bad worker' ? 'bad' : 'worker'}:${version}`),
    spec(`extra${version}`, 'extra'),
  ];
}

/** Returns the images without that of the job, which a rollback does not change. */
function restorable({ migrate: _, ...images }: Record<string, string>) {
  return images;
}

const imagesOf = (specs: readonly ServiceSpec[]) =>
  Object.fromEntries(
    specs.map(({ name, task }) => [name.slice(STACK.length + 1), task?.container?.image ?? '']),
  );

/** Starts a world with version 1, and checks the invariants after every commit. */
async function observedWorld(seed: number, code?: Code) {
  const world = await World.start(seed, code);
  const { store, cluster } = world;
  await world.deploy(stackOf(1), { needs });
  const violations = new Set<string>();
  const runs = new Set<string>();
  store.onCommit(({ changes }) => {
    const [newest, ...earlier] = world.history();
    if (earlier.some(isRunning)) violations.add('two releases are in progress');
    for (const { table, action, object, previous } of changes) {
      const hasSucceeded =
        table === 'release' && object.state === 'deployed' && previous?.state === 'deploying';
      if (
        hasSucceeded &&
        [...store.all('service')].some(
          ({ updateStatus }) => updateStatus?.state.endsWith('completed') === false,
        )
      )
        violations.add('a release succeeded during an update');
      if (table !== 'service' || newest === undefined) continue;
      const { name } = object.spec ?? {};
      if (
        action === 'remove' &&
        newest.atomic &&
        newest.services.some((one) => one.action === 'update' && !one.applied)
      )
        violations.add('an atomic release removed a service before it had succeeded');
      if (action !== 'update' || object.specVersion === previous?.specVersion) continue;
      if (name === `${STACK}_migrate`) {
        if (newest.kind !== 'deploy') violations.add('a rollback ran the migration');
        if (runs.has(newest.id)) violations.add('a release ran the migration twice');
        runs.add(newest.id);
      }
      const isDeployed =
        newest.kind === 'deploy' &&
        isRunning(newest) &&
        object.spec?.task?.container?.env.length === 0;
      if (name === `${STACK}_web` && isDeployed && !hasMigrated(world))
        violations.add('web was updated before the migration had completed');
    }
    const ids = world
      .history()
      .flatMap(({ services }) =>
        services.flatMap((one) => [one.specId, one.baseSpecId, one.undoSpecId]),
      );
    if (ids.some((id) => id !== '' && !store.get('releaseSpec', id)))
      violations.add('a release has lost a spec');
  });
  cluster.onStep = () => {
    if (cluster.serving(world.service('web')?.id ?? '').length < 2)
      violations.add('web lost a replica');
  };
  return { world, violations };
}

function hasMigrated(world: World): boolean {
  const { id = '', specVersion } = world.service('migrate') ?? {};
  return world.cluster
    .tasks(id)
    .some((task) => task.specVersion === specVersion && task.status?.state === TaskState.COMPLETE);
}

/** Waits until no release is in progress, and checks that the specs and the tasks have the expected images. */
async function checkEnd(world: World, violations: Set<string>, expected: Record<string, string>) {
  try {
    await world.untilEnded();
  } catch {
    violations.add(`the release does not end: ${world.summary()}`);
  }
  await world.cluster.run(50);
  if (world.history()[0]?.state !== 'deployed')
    violations.add(`the stack is broken: ${world.summary()}`);
  const images = restorable(world.images());
  if (!sameValue(images, restorable(expected)))
    violations.add(`wrong specs: ${JSON.stringify(images)} after ${world.summary()}`);
  for (const [key, image] of Object.entries(images)) {
    const tasks = world.cluster.serving(world.service(key)?.id ?? '');
    if (tasks.length === 0 || tasks.some((task) => task.spec?.container?.image !== image))
      violations.add(`wrong tasks of ${key}`);
  }
}

/** Repeats a request until it has a known outcome, as a user would. */
async function insist(world: World, request: () => Promise<unknown>): Promise<void> {
  const newest = world.history()[0]?.number;
  for (let attempt = 1; world.history()[0]?.number === newest; attempt++) {
    try {
      await request();
      return;
    } catch (error) {
      const isFault = isShoalError(error, 'unavailable') || isShoalError(error, 'unknown-outcome');
      if (!isFault || attempt === 20) throw error;
    }
  }
}

/** Deploys version 2 atomically, with one fault at the write with the given index. Returns the number of writes too. */
export async function faultAt(index: number, fault: Fault, outcome: Outcome, code?: Code) {
  const { world, violations } = await observedWorld(1, code);
  const wanted = stackOf(2, outcome);
  let writes = 0;
  world.nextFault = () => (writes++ === index ? fault : undefined);
  await insist(world, () => world.submit(wanted, { needs, atomic: true }));
  await checkEnd(world, violations, imagesOf(outcome === 'good' ? wanted : stackOf(1)));
  await world.stop();
  return { violations: [...violations], writes };
}

/** Runs random releases, rollbacks and direct edits while writes fail and leaders change. Returns the violations. */
export async function runHistory(seed: number, code?: Code): Promise<string[]> {
  const { world, violations } = await observedWorld(seed, code);
  const random = new SeededRandom(seed);
  const pick = <T>(choices: readonly T[]) =>
    choices[Math.floor(random.next() * choices.length)] as T;
  const faulty = () => (random.next() < 0.2 ? pick(FAULTS) : undefined);
  let version = 1;
  for (let round = 0; round < 6 && violations.size === 0; round++) {
    world.nextFault = () => undefined;
    if (random.next() < 0.3) {
      await world.edit('worker', (live) => ({
        ...live,
        labels: { ...live.labels, round: `${round}` },
      }));
    }
    world.nextFault = faulty;
    const before = world.images();
    const good = world
      .history()
      .filter(({ state, kind }) => state === 'deployed' && kind === 'deploy');
    if (random.next() < 0.25) {
      const { number, services } = pick(good.length > 0 ? good : world.history().slice(0, 1));
      const specs = services.flatMap(
        ({ specId }) => world.store.get('releaseSpec', specId)?.service ?? [],
      );
      await insist(world, () => world.submitRollback(number));
      await checkEnd(world, violations, imagesOf(specs));
      continue;
    }
    // A release that supersedes an unfinished one returns to the state before both if it fails.
    if (random.next() < 0.4) {
      const superseded = stackOf(++version);
      await insist(world, () => world.submit(superseded, { needs, atomic: true }));
      await world.cluster.run(Math.floor(1500 * random.next()));
    }
    const outcome = pick(OUTCOMES);
    const wanted = stackOf(++version, outcome);
    await insist(world, () => world.submit(wanted, { needs, atomic: true }));
    await checkEnd(world, violations, outcome === 'good' ? imagesOf(wanted) : before);
  }
  world.nextFault = () => undefined;
  await world.cluster.run(500);
  if (world.history().length > 21) violations.add('the history is not trimmed');
  await world.stop();
  return [...violations];
}
