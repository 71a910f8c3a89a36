import test from 'ava';
import { EngineError } from '../../../../cli/engine/io/engine.ts';
import type { ServiceSpecJson } from '../../../../shared/docker/api/service-spec.ts';
import { parsePullPolicy } from '../../../../shared/project/compose/pull-policy.ts';
import { readStack } from '../../../../shared/project/compose/stack.ts';
import {
  ImageChooser,
  type ImageRules,
  withChosenImage,
} from '../../../../shared/project/resolve/image-choice.ts';
import { ImageLookups } from '../../../../shared/project/resolve/image-lookups.ts';
import { skippedInputsOf } from '../../../../shared/project/resolve/skipped-inputs.ts';

const [OLD, NEW, ON_NODE] = ['a', 'b', 'c'].map((digit) => `sha256:${digit.repeat(64)}`);
const DAY_MS = 86_400_000;
const NOW_MS = 100 * DAY_MS;
const DATA = { volumes: ['rows:/data'] };

function specOf(name: string, service: object): ServiceSpecJson {
  const file = { services: { [name]: service }, volumes: { rows: {}, other: {} } };
  return readStack(file, 'app').services[0] as ServiceSpecJson;
}

function running(name: string, service: Record<string, unknown>, digest = OLD, pulledAtMs = 0) {
  return withChosenImage(specOf(name, service), {
    image: {
      name: `${service.image}@${digest}`,
      platforms: [{ architecture: 'arm64', os: 'linux' }],
    },
    ...(pulledAtMs > 0 && { pulledAt: new Date(pulledAtMs).toISOString() }),
  });
}

type World = Readonly<{
  rules?: ImageRules;
  live?: readonly ServiceSpecJson[];
  isLocal?: boolean;
  /** Whether the deployment creates the service or replaces its tasks. */
  startsTasks?: boolean;
  isUnreachable?: boolean;
  /** The lookups that fail. */
  failing?: readonly string[];
  volumes?: readonly string[];
}>;

/** Chooses the image of the service `db`, after its tag has moved from OLD to NEW. */
async function choose(service: Record<string, unknown>, world: World = {}) {
  const { rules, live = [running('db', service)], isLocal = false, volumes = [] } = world;
  const lookups: string[] = [];
  const get = async (path: string) => {
    if (path.endsWith('/volumes')) return { Volumes: volumes };
    const lookup = /lookup=(\w+)/.exec(path)?.[1] ?? 'pull';
    lookups.push(lookup);
    if (world.isUnreachable || world.failing?.includes(lookup))
      throw new EngineError(500, 'no answer');
    return { Descriptor: { digest: lookup === 'nodes' ? ON_NODE : NEW }, Local: isLocal };
  };
  const chooser = new ImageChooser(
    new ImageLookups({ get: get as never }),
    { nowMs: NOW_MS, ...rules },
    live,
  );
  const choice = await chooser.choose(specOf('db', service), parsePullPolicy(service.pull_policy));
  const { heldBy, problem, pulledAt, image } = choice;
  const starting = new Set(world.startsTasks ? ['db'] : []);
  const result = skippedInputsOf({ images: new Map([['db', choice]]) }, starting)[0]?.result;
  return { digest: image.name.split('@')[1], heldBy, problem, pulledAt, lookups, image, result };
}

const MYSQL = { image: 'mysql', ...DATA };
const WEB = { image: 'acme/web:1' };

for (const [title, service, world, digest, heldBy] of [
  ['an official image with data', MYSQL, {}, OLD, 'data'],
  ['its long name', { ...MYSQL, image: 'docker.io/library/mysql:8' }, {}, OLD, 'data'],
  ['data in a bind', { image: 'ghost', volumes: ['/srv/blog:/blog'] }, {}, OLD, 'data'],
  ['data in an unmounted VOLUME', { image: 'ghost' }, { volumes: ['/blog'] }, OLD, 'data'],
  ['a database without a volume', { image: 'redis:8' }, {}, OLD, 'data'],
  ['an official image without data', { image: 'nginx' }, {}, NEW],
  ['a read-only volume', { image: 'nginx', volumes: ['rows:/www:ro'] }, {}, NEW],
  ['a VOLUME in a tmpfs', { image: 'redis:7', tmpfs: '/data' }, { volumes: ['/data'] }, NEW],
  ["a user's image with data", { ...WEB, ...DATA }, {}, NEW],
  ['a database in another registry', { ...MYSQL, image: 'example.com/db/mysql' }, {}, OLD, 'data'],
  ['another registry', { ...MYSQL, image: 'example.com/library/ghost' }, {}, NEW],
  ['a local build with a short name', { image: 'shop', ...DATA }, { isLocal: true }, NEW],
  ['a changed reference', MYSQL, { live: [running('db', { ...MYSQL, image: 'mysql:8' })] }, NEW],
  ['pull_policy: always', { ...MYSQL, pull_policy: 'always' }, {}, NEW],
  ['pull_policy: missing', { ...WEB, pull_policy: 'missing' }, {}, OLD, 'policy'],
  ['pull_policy: if_not_present', { ...WEB, pull_policy: 'if_not_present' }, {}, OLD, 'policy'],
  ['a local build with missing', { ...WEB, pull_policy: 'missing' }, { isLocal: true }, NEW],
  ['pull_policy: never', { ...WEB, pull_policy: 'never' }, {}, OLD],
  ['pull_policy: build', { ...WEB, pull_policy: 'build' }, {}, OLD],
  ['a local build with never', { ...WEB, pull_policy: 'never' }, { isLocal: true }, ON_NODE],
  ['a new service with never', { ...WEB, pull_policy: 'never' }, { live: [] }, ON_NODE],
  ['--pull always', { ...MYSQL, pull_policy: 'never' }, { rules: { pull: 'always' } }, NEW],
  ['--pull missing', WEB, { rules: { pull: 'missing' } }, OLD, 'policy'],
  ['--resolve-image changed', WEB, { rules: { resolve: 'changed' } }, OLD],
  ['--resolve-image never', WEB, { rules: { resolve: 'never' }, live: [] }, undefined],
] satisfies [string, Record<string, unknown>, World, string | undefined, string?][]) {
  test(`after a tag has moved, the digest is chosen for ${title}`, async (t) => {
    const chosen = await choose(service, world);
    t.deepEqual([chosen.digest, chosen.heldBy], [digest, heldBy]);
    if (digest === OLD) t.false(chosen.lookups.includes('pull'));
  });
}

test('an unchanged tag costs no pull, and the policy never asks no registry', async (t) => {
  t.deepEqual((await choose(WEB, { live: [running('db', WEB, NEW)] })).lookups, ['digest']);
  const never = { ...WEB, pull_policy: 'never' };
  t.deepEqual((await choose(never)).lookups, ['nodes']);
  await t.throwsAsync(choose(never, { live: [], isUnreachable: true }), {
    message: /^app_db: the pull policy does not allow a pull: no answer/,
  });
});

test('an unreachable registry is reported only if the service would have been updated', async (t) => {
  t.like(await choose(WEB, { isUnreachable: true }), { digest: OLD, problem: 'no answer' });
  t.like(await choose(MYSQL, { isUnreachable: true }), { digest: OLD, problem: undefined });
});

const [LIMITED, DOWN] = [['pull'], ['pull', 'digest']];
const ALWAYS = { pull: 'always' } as const;
const STARTING = { failing: DOWN, startsTasks: true };
const UNPINNED = { ...STARTING, live: [specOf('db', WEB)] };
const TYPO = { ...MYSQL, image: 'mysqll' };
const replacing = (service: Record<string, unknown>): World => ({
  isUnreachable: true,
  live: [running('db', service)],
});

for (const [title, service, world, result] of [
  ['a moved tag at the pull limit', WEB, { failing: LIMITED }, 'not-applied'],
  ['a registry that is down', WEB, { failing: DOWN }, 'unchecked'],
  ['new tasks without a registry', WEB, STARTING, 'not-applied'],
  ['those tasks and --pull missing', WEB, { ...STARTING, rules: { pull: 'missing' } }],
  ['those tasks of a database', MYSQL, STARTING],
  ['those tasks without a digest', WEB, UNPINNED, 'not-applied'],
  ['those tasks if they must pull the tag', WEB, { ...UNPINNED, isUnreachable: true }, 'unchecked'],
  ['--pull always without a registry', WEB, { failing: DOWN, rules: ALWAYS }, 'not-applied'],
  [
    '--pull missing at the pull limit',
    WEB,
    { failing: LIMITED, rules: { pull: 'missing' } },
    'held',
  ],
  ['a database at the pull limit', MYSQL, { failing: LIMITED }, 'held'],
  ['a new service with a copy on a node', WEB, { ...STARTING, live: [] }, 'not-applied'],
  ['that copy and --pull missing', WEB, { ...STARTING, live: [], rules: { pull: 'missing' } }],
  ['that copy and --pull always', WEB, { failing: DOWN, live: [], rules: ALWAYS }, 'not-applied'],
  ['an image that its tasks must pull', WEB, { isUnreachable: true, live: [], rules: ALWAYS }],
  ['a mistyped image of a database', TYPO, replacing(MYSQL), 'not-applied'],
  ['that image and --pull missing', TYPO, { ...replacing(MYSQL), rules: { pull: 'missing' } }],
  ['that image in a stopped database', TYPO, replacing({ ...MYSQL, deploy: { replicas: 0 } })],
  ['that image in a job', TYPO, replacing({ ...MYSQL, deploy: { mode: 'replicated-job' } })],
  ['a mistyped image of a service without data', { image: 'acme/wbe:1' }, replacing(WEB)],
] satisfies [string, Record<string, unknown>, World, string?][]) {
  test(`the result of the image is ${result ?? 'left to the release'} for ${title}`, async (t) => {
    t.is<unknown, unknown>((await choose(service, world)).result, result);
  });
}

test('a renamed service gets the digest and the platforms of the service whose data it mounts', async (t) => {
  const live = [
    running('second', { image: 'mysql', volumes: ['other:/data'] }, ON_NODE),
    running('former', MYSQL),
  ];
  for (const rules of [{}, { resolve: 'changed' }, { resolve: 'never' }] as const) {
    t.deepEqual((await choose(MYSQL, { live, rules })).image, {
      name: `mysql@${OLD}`,
      platforms: [{ architecture: 'arm64', os: 'linux' }],
    });
  }
});

test('a service without data stays on the digest of a service with data and the same tag', async (t) => {
  const [cron, app] = [{ image: 'nextcloud' }, running('app', { image: 'nextcloud', ...DATA })];
  for (const live of [[app], [running('db', cron), app]])
    t.is((await choose(cron, { live })).digest, OLD);
});

test('a service with data that was never pinned keeps its spec', async (t) => {
  t.is((await choose(MYSQL, { live: [specOf('db', MYSQL)] })).image.name, 'mysql:latest');
});

test('a policy with an interval pulls once the service has had its digest for that long', async (t) => {
  const pulledAt = new Date(NOW_MS).toISOString();
  for (const [pull_policy, everyMs] of Object.entries({
    daily: DAY_MS,
    weekly: 7 * DAY_MS,
    every_1w2d12h30m: 9.5 * DAY_MS + 1_800_000,
  })) {
    const service = { ...MYSQL, pull_policy };
    const after = (ms: number) =>
      choose(service, { live: [running('db', service, OLD, NOW_MS - ms)] });
    t.like(await after(everyMs - 1), { digest: OLD, pulledAt: undefined });
    t.like(await after(everyMs), { digest: NEW, pulledAt });
    t.like(await choose(service, { live: [] }), { digest: NEW, pulledAt });
    t.like(await choose(service, { live: [running('db', service, NEW)] }), { pulledAt: undefined });
  }
  for (const text of ['every_', 'every_1', 'every_1y', 'sometimes', undefined])
    t.is(parsePullPolicy(text), undefined);
});
