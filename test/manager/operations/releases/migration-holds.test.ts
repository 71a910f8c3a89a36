// Tests which services wait for a migration, with the real runner and control plane on fake hosts.

import anyTest, { type TestFn } from 'ava';
import type { ReleaseNeed, ServiceSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import { StackFixture, spec } from '../../../sim/operations/scripts/stack.ts';
import type { SpecOptions } from '../../../sim/operations/specs.ts';

const test = anyTest as TestFn<StackFixture>;
test.beforeEach(async (t) => {
  t.context = await StackFixture.start();
});
test.afterEach.always((t) => t.deepEqual(t.context.cluster.violations, []));

/** Returns the reference that one build gets under a name. */
const built = (name: string, build: number) => `${name}@sha256:${String(build).repeat(64)}`;
const steps = (image = '', args = ['migrate']) => ({ preStart: { steps: [{ image, args }] } });
const FAILING = steps('bad');

/** Parses dependencies such as `web db healthy`. A question mark makes one optional. */
const needsOf = (...lines: readonly string[]): ReleaseNeed[] =>
  lines.map((line) => {
    const [service, on, until = 'started'] = line.replace('?', '').split(' ');
    return { service: `shop_${service}`, on: `shop_${on}`, until, isOptional: line.endsWith('?') };
  });

const site = (build: number, web: SpecOptions = steps()) => [
  spec('worker', built('worker', build)),
  spec('web', built('web', build), web),
  spec('proxy', `proxy:${build}`),
];
const runningImages = (world: StackFixture, key: string) =>
  world.ready(key).map((task) => task.spec?.container?.image);

test('a failing step keeps the new code from a worker, and the next deployment updates it', async (t) => {
  const world = t.context;
  await world.deploy(site(1));
  t.like(await world.deploy(site(2, FAILING)), { state: 'failed', failedService: 'shop_web' });
  t.like(world.images(), { worker: built('worker', 1), proxy: 'proxy:2' });
  t.like(await world.deploy(site(2, FAILING)), { state: 'failed' }, 'the steps are still open');
  t.deepEqual(runningImages(world, 'worker'), [built('worker', 1)]);
  t.like(await world.deploy(site(2)), { state: 'deployed' });
  t.deepEqual(runningImages(world, 'worker'), [built('worker', 2)]);
  t.like(await world.rollBack(), { state: 'deployed' });
  t.deepEqual(runningImages(world, 'worker'), [built('worker', 1)]);
});

test('a first deployment creates no worker after a failing step', async (t) => {
  t.like(await t.context.deploy(site(1, FAILING)), { state: 'failed' });
  t.is(t.context.service('worker'), undefined);
});

test('the rollback of a failing step leaves the worker untouched', async (t) => {
  const world = t.context;
  await world.deploy(site(1));
  const before = world.ready('worker').map(({ id }) => id);
  await world.deploy(site(2, FAILING), { atomic: true });
  t.deepEqual(world.summary(), ['1 deploy deployed', '2 deploy failed', '3 undo deployed']);
  t.deepEqual(
    world.ready('worker').map(({ id }) => id),
    before,
  );
});

test('a failing migration service keeps the new code from a worker', async (t) => {
  const world = t.context;
  const options = { needs: needsOf('web migrate completed') };
  const stack = (build: number, job: string) => [
    ...site(build, {}),
    spec('migrate', built(job, build)),
  ];
  t.like(await world.deploy(stack(1, 'job'), options), { state: 'deployed' });
  t.like(await world.deploy(stack(2, 'bad-job'), options), { failedService: 'shop_migrate' });
  t.like(world.images(), { worker: built('worker', 1), web: built('web', 1) });
});

test('a worker does not wait for an unchanged service whose steps have succeeded', async (t) => {
  const world = t.context;
  const web = spec('web', 'app:1', steps());
  await world.deploy([web, spec('worker', 'app:1')]);
  const changed = spec('worker', 'app:1', { task: { container: { env: ['QUEUE=mail'] } } });
  t.like(await world.deploy([changed], { keeps: true }), { state: 'deployed', needs: [] });
});

test('a service that takes over a route waits for its former owner, which is held', async (t) => {
  const world = t.context;
  const route = { labels: { 'shoal.http.host': 'shop.example.com' } };
  const stack = (tag: number, api: SpecOptions, front: SpecOptions) => [
    spec('web', `app:${tag}`, { preStart: { steps: [{ image: 'slow' }] } }),
    spec('api', `app:${tag}`, api),
    spec('front', 'front:1', front),
  ];
  await world.deploy(stack(1, route, {}).slice(1));
  await world.submit(stack(2, {}, route));
  t.deepEqual(world.history()[0]?.needs, needsOf('front api', 'api web'));
  await world.cluster.run(10_000);
  t.is(world.history()[0]?.state, 'deploying');
});

const app = (key: string, more: SpecOptions = {}) => spec(key, built(key, 1), more);
const job = (key: string) => spec(key, built('job', 1));
const POSTGRES = {
  task: {
    container: { mounts: [{ type: 'volume', source: 'data', target: '/var/lib/postgresql/data' }] },
  },
};

// biome-ignore format: one case per line
const CASES: readonly (readonly [string, ServiceSpec[], string[], string[]])[] = [
  ['the same tag', [spec('web', 'app', steps()), spec('worker', 'docker.io/library/app:latest')], [], ['worker web']],
  ['another tag', [spec('web', 'app:1', steps()), spec('worker', 'app:2')], [], []],
  ["a step's own image", [spec('web', 'front:1', steps('app:1')), spec('worker', 'app:1')], [], ['worker web']],
  ['an indirect dependency of the migration', [app('web', steps()), spec('proxy', 'proxy:1'), app('auth'), app('worker')], ['web proxy', 'proxy auth'], ['worker web']],
  ['a declared dependency on the migration', [app('web', steps()), app('worker')], ['worker web healthy'], []],
  ['two services with steps', [app('web', steps()), app('api', steps()), app('worker')], [], ['api web', 'worker web', 'worker api']],
  ['a job and steps', [app('web', steps()), job('migrate'), app('worker')], ['worker migrate completed'], ['web migrate completed', 'worker web']],
  ['two jobs', [job('seed'), job('migrate'), app('web')], ['web seed completed', 'web migrate completed'], []],
  ['a job that nothing awaits', [job('report'), app('web')], [], []],
  ['a worker that waits only for the start of the job', [job('migrate'), app('web'), app('worker')], ['web migrate completed', 'worker migrate'], ['worker migrate completed']],
  ['an optional job', [job('migrate'), app('web'), app('worker')], ['web migrate completed?'], ['worker migrate completed?']],
  ['a database with the image of a step', [app('web', steps('postgres:17')), spec('db', 'postgres:17', POSTGRES)], [], []],
  ['a new server that a step connects to', [app('web', steps('', ['load', 'http://search:9200'])), app('search'), app('load')], [], ['load web']],
  ['servers in other forms of an address', [app('web', steps('', ['x://u:p@One/db', 'HOST=shop_two', '-h', 'three', 'four', '80', '//five-a'])), ...['one', 'two', 'three', 'four', 'five'].map((key) => app(key))], [], ['five web']],
];

for (const [title, specs, declared, added] of CASES) {
  test(`a first deployment with ${title} completes`, async (t) => {
    const { state, needs } = await t.context.deploy(specs, { needs: needsOf(...declared) });
    t.deepEqual(needs, needsOf(...declared, ...added));
    t.is(state, 'deployed');
  });
}
