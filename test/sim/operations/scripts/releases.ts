// Histories of a stack with a database, a migration job, a web server and a worker, each depending on the one before.

import { isRunning } from '../../../../manager/model/services/releases.ts';
import { isShoalError } from '../../../../shared/errors.ts';
import { type ServiceSpec, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { STACK } from '../client.ts';
import { type Outcome, outcomeOf } from '../outcome.ts';
import { HEALTH_CHECK } from '../specs.ts';
import { type Code, type Observer, WRITE_FAULTS, type WriteFault } from '../world/environment.ts';
import { imagesOf, StackFixture, spec } from './stack.ts';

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

export const VERSIONS = ['bad migration', 'bad worker', 'good'] as const;
type Version = (typeof VERSIONS)[number];

/** The history keeps ten successful releases, ten others and the newest one. */
const MAX_HISTORY = 21;

/** Deploys version 2 atomically, with one fault at the write with the given index. Returns the number of writes too. */
export async function faultAt(
  index: number,
  fault: WriteFault,
  version: Version,
  code?: Code,
): Promise<Outcome & { writes: number }> {
  const stack = await StackFixture.start(1, code);
  let writes = 0;
  const outcome = await outcomeOf(stack.cluster, async () => {
    await deployFirst(stack);
    const wanted = stackOf(2, version);
    stack.cluster.faultOf = ({ author }) =>
      author === 'control' && writes++ === index ? fault : undefined;
    await insist(stack, () => stack.submit(wanted, { needs, atomic: true }));
    await checkEnd(stack, imagesOf(version === 'good' ? wanted : stackOf(1)));
  });
  return { ...outcome, writes };
}

/** Runs random releases, rollbacks and direct edits while writes fail and leaders change. */
export async function runReleaseHistory(seed: number, code?: Code): Promise<Outcome> {
  const stack = await StackFixture.start(seed, code);
  const { cluster: world } = stack;
  const { random } = world;
  let number = 1;
  const deploy = async (version?: Version) => {
    const wanted = stackOf(++number, version);
    await insist(stack, () => stack.submit(wanted, { needs, atomic: true }));
    // Pruning misses a service that the superseded release creates after the client has listed the stack.
    const kept = stack.history()[0]?.services.filter(({ action }) => action === 'keep') ?? [];
    return imagesOf([
      ...kept.flatMap(({ specId }) => world.store.get('releaseSpec', specId)?.service ?? []),
      ...wanted,
    ]);
  };
  world.faultOf = ({ author }) =>
    author === 'control' && world.fault(0.2) ? random.pick(WRITE_FAULTS) : undefined;
  return await outcomeOf(world, async () => {
    await deployFirst(stack);
    for (let round = 0; round < 6; round++) {
      world.hasFaults = false;
      if (random.chance(0.3))
        await stack.edit('worker', (live) => ({
          ...live,
          labels: { ...live.labels, round: `${round}` },
        }));
      world.hasFaults = true;
      const before = stack.images();
      if (random.chance(0.25)) {
        const good = stack
          .history()
          .filter(({ state, kind }) => state === 'deployed' && kind === 'deploy');
        const { number: to, services } = random.pick(good);
        const specs = services.flatMap(
          ({ specId }) => world.store.get('releaseSpec', specId)?.service ?? [],
        );
        await insist(stack, () => stack.submitRollback(to));
        await checkEnd(stack, imagesOf(specs));
        continue;
      }
      // A release that supersedes an unfinished one returns to the state before both if it fails.
      const earlier = random.chance(0.4)
        ? { images: await deploy(), id: stack.history()[0]?.id ?? '' }
        : undefined;
      if (earlier) await world.run(random.between(0, 1_500));
      const version = random.pick(VERSIONS);
      const wanted = await deploy(version);
      const hasFinished = earlier && world.store.get('release', earlier.id)?.state === 'deployed';
      await checkEnd(stack, version === 'good' ? wanted : hasFinished ? earlier.images : before);
    }
    world.hasFaults = false;
    await world.run(500);
    if (stack.history().length > MAX_HISTORY) world.fail('releases', 'the history is not trimmed');
  });
}

/** Each version also replaces one extra service with another. */
function stackOf(number: number, version: Version = 'good'): ServiceSpec[] {
  return [
    spec('db', `db:${number}`),
    spec('migrate', `${version === 'bad migration' ? 'bad-' : ''}job:${number}`),
    spec('web', `web:${number}`, { replicas: 2 }),
    // Without a health check, a slow commit can hide a crash for longer than the short monitor period of these specs.
    spec('worker', `${version === 'bad worker' ? 'bad' : 'worker'}:${number}`, {
      task: { container: { healthcheck: HEALTH_CHECK } },
    }),
    spec(`extra${number}`, 'extra'),
  ];
}

async function deployFirst(stack: StackFixture): Promise<void> {
  await stack.deploy(stackOf(1), { needs });
  stack.cluster.observers.push(releaseObserver(stack));
}

/** Checks the order of a release's changes, while nothing else changes the stack. */
function releaseObserver(stack: StackFixture): Observer {
  const { store } = stack.cluster;
  const fail = (detail: string) => stack.cluster.fail('releases', detail);
  const runs = new Set<string>();
  const hasMigrated = () => {
    const { specVersion } = stack.service('migrate') ?? {};
    return stack.client
      .tasks(`${STACK}_migrate`)
      .some(
        (task) => task.specVersion === specVersion && task.status?.state === TaskState.COMPLETE,
      );
  };
  return {
    committed({ changes }, { author }) {
      if (stack.ready('web').length < 2) fail('web lost a replica');
      if (author !== 'control') return;
      const history = stack.history();
      const [newest, ...earlier] = history;
      if (earlier.some(isRunning)) fail('two releases are in progress');
      for (const { table, action, object, previous } of changes) {
        const hasSucceeded =
          table === 'release' && object.state === 'deployed' && previous?.state === 'deploying';
        if (
          hasSucceeded &&
          [...store.all('service')].some(
            ({ updateStatus }) => updateStatus?.state.endsWith('completed') === false,
          )
        )
          fail('a release succeeded during an update');
        if (table !== 'service' || newest === undefined) continue;
        const { name } = object.spec ?? {};
        if (
          action === 'remove' &&
          newest.atomic &&
          newest.services.some((one) => one.action === 'update' && !one.applied)
        )
          fail('an atomic release removed a service before it had succeeded');
        if (action !== 'update' || object.specVersion === previous?.specVersion) continue;
        if (name === `${STACK}_migrate`) {
          if (newest.kind !== 'deploy') fail('a rollback ran the migration');
          if (runs.has(newest.id)) fail('a release ran the migration twice');
          runs.add(newest.id);
        }
        if (
          name === `${STACK}_web` &&
          newest.kind === 'deploy' &&
          isRunning(newest) &&
          !hasMigrated()
        )
          fail('web was updated before the migration had completed');
      }
      const ids = history.flatMap(({ services }) =>
        services.flatMap((one) => [one.specId, one.baseSpecId, one.undoSpecId]),
      );
      if (ids.some((id) => id !== '' && !store.get('releaseSpec', id)))
        fail('a release has lost a spec');
    },
  };
}

/** Waits until no release is in progress, and checks that the specs and the tasks have the expected images. */
async function checkEnd(
  stack: StackFixture,
  { migrate: _, ...expected }: Record<string, string>,
): Promise<void> {
  const fail = (detail: string) => stack.cluster.fail('releases', detail);
  await stack.untilEnded(120_000);
  await stack.cluster.run(50);
  if (stack.history()[0]?.state !== 'deployed') fail(`the stack is broken: ${stack.summary()}`);
  // A rollback does not change the job.
  const { migrate: __, ...images } = stack.images();
  if (!sameValue(images, expected))
    fail(`wrong specs: ${JSON.stringify(images)} after ${stack.summary()}`);
  for (const [key, image] of Object.entries(images)) {
    const tasks = stack.ready(key);
    if (tasks.length === 0 || tasks.some((task) => task.spec?.container?.image !== image))
      fail(`wrong tasks of ${key}`);
  }
}

/** Repeats a request until it has a known outcome, as a user would. */
async function insist(stack: StackFixture, request: () => Promise<unknown>): Promise<void> {
  const { cluster: world } = stack;
  const newest = stack.history()[0]?.number;
  for (let attempt = 1; ; attempt++) {
    await world.until('a leader', () => world.leader !== undefined);
    if (stack.history()[0]?.number !== newest) return;
    try {
      await request();
      return;
    } catch (error) {
      const isFault = isShoalError(error, 'unavailable') || isShoalError(error, 'unknown-outcome');
      if (!isFault || attempt === 20) throw error;
    }
  }
}
