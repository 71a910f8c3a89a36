// Tests the daily check for newer images, from the leader's loop through a node's route to a fake registry.
import { Readable } from 'node:stream';
import test, { type ExecutionContext } from 'ava';
import { engineDispatch } from '../../../agent/api/engine/dispatch.ts';
import { nodeTagDigestRoutes } from '../../../agent/api/engine/images/tag-digest.ts';
import type { Images } from '../../../agent/image/types.ts';
import { Engine } from '../../../cli/engine/io/engine.ts';
import { updateAction } from '../../../manager/store/tables.ts';
import { SOCKET_CALLER } from '../../../shared/access/caller.ts';
import { Node, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { systemRandom } from '../../../shared/io/system.ts';
import { STACK_IMAGE_LABEL, STACK_LABEL } from '../../../shared/labels/names.ts';
import type { NodeGet } from '../../../shared/volumes/node-report.ts';
import { EngineHost } from '../../support/engine-host.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { trackProblems } from '../../support/problems.ts';
import { until } from '../../support/until.ts';

const HOUR_MS = 3_600_000;
const [OLD = '', NEW = '', BUILT = ''] = ['a', 'b', 'c'].map(
  (digit) => `sha256:${digit.repeat(64)}`,
);

async function start(t: ExecutionContext, images: Record<string, string>) {
  const host = await EngineHost.start();
  const engine = new Engine(`unix://${host.socketPath}`);
  const { store, writer } = host;
  const login = Buffer.from('{"username": "ci", "password": "t0ken"}').toString('base64url');
  engine.useLogins(async (image) => (image.startsWith('registry.example/') ? login : undefined));
  for (const [name, entry] of Object.entries(images)) {
    const [Image = '', inFile = Image.split('@')[0]] = entry.split(' ');
    const Labels = { [STACK_LABEL]: 'shop', [STACK_IMAGE_LABEL]: inFile };
    await engine.post('/services/create', {
      Name: `shop_${name}`,
      Labels,
      TaskTemplate: { ContainerSpec: { Image } },
    });
  }
  await until(
    'the tasks',
    async () =>
      [...store.all('task')].filter(({ status }) => status?.state === TaskState.RUNNING).length ===
      Object.keys(images).length,
  );

  const registry = { tags: new Map<string, string>(), requests: [] as string[] };
  const newerDigest: Images['newerDigest'] = async (tag, running, auth) => {
    registry.requests.push(auth ? `${tag} as ${auth.username}` : tag);
    const digest = registry.tags.get(tag);
    if (digest === undefined) throw new Error('the registry is down');
    return digest === running ? undefined : digest;
  };
  const dispatch = engineDispatch(
    nodeTagDigestRoutes({ named: async () => undefined, newerDigest }),
  );
  const getFromNode: NodeGet = async (
    _node,
    target,
    signal,
    method = 'GET',
    body = () => Readable.from([]),
  ) => {
    const headers = { 'transfer-encoding': 'chunked' };
    const { reply } = await dispatch({
      caller: SOCKET_CALLER,
      method,
      target,
      headers,
      body,
      signal,
      hold: () => undefined,
    });
    const chunks = async function* () {
      if (reply.kind === 'json') yield JSON.stringify(reply.body);
    };
    return { status: 'status' in reply ? reply.status : 0, chunks: chunks() };
  };
  const clock = new ManualClock(Date.now());
  let term = new AbortController();
  const loops: Promise<void>[] = [];
  const newLeader = () => {
    term.abort();
    term = new AbortController();
    loops.push(trackProblems({ ...host, clock, random: systemRandom, getFromNode }, term.signal));
  };
  newLeader();
  t.teardown(async () => {
    term.abort();
    await Promise.allSettled(loops);
    await host.close();
  });
  const advice = () =>
    [...store.all('alert')]
      .filter(({ kind }) => kind.startsWith('image-'))
      .map(({ kind, message }) => `${kind}: ${message}`);
  const expect = async (...wanted: string[]) => {
    await until(`the advice "${wanted}"`, async () => {
      await clock.advance(11_000);
      return advice().join() === wanted.join();
    });
  };
  return { store, writer, engine, clock, registry, newLeader, advice, expect };
}

test('a moved tag gives one piece of advice per stack, after an hour and then once a day', async (t) => {
  const { clock, registry, newLeader, advice, expect } = await start(t, {
    web: `registry.example/web:1@${OLD}`,
    db: `db@${OLD}`,
    dump: `db@${OLD}`,
  });
  registry.tags.set('registry.example/web:1', OLD).set('db', NEW);
  await clock.advance(HOUR_MS - 60_000);
  t.deepEqual(registry.requests, []);
  await clock.advance(60_000);
  await expect('image-newer: a newer image exists for db');
  await clock.advance(23 * HOUR_MS);
  t.deepEqual(registry.requests.toSorted(), ['db', 'registry.example/web:1 as ci']);

  registry.tags.delete('registry.example/web:1');
  await clock.advance(HOUR_MS);
  const failure = 'cannot check for a newer image of registry.example/web:1: the registry is down';
  await expect(`image-newer: a newer image exists for db, and Shoal ${failure}`);
  registry.tags.set('db', OLD);
  await clock.advance(24 * HOUR_MS);
  await expect(`image-unchecked: ${failure}`);

  newLeader();
  await clock.advance(HOUR_MS / 2);
  t.deepEqual(advice(), [`image-unchecked: ${failure}`]);
  registry.tags.set('registry.example/web:1', OLD);
  await clock.advance(HOUR_MS / 2);
  await expect();
});

test('an image that the file names by tag and digest is checked, and the remedy changes the file', async (t) => {
  const { store, clock, registry, expect } = await start(t, {
    db: `db:1@${OLD} db:1@${OLD}`,
    web: `web:1@${OLD}`,
  });
  registry.tags.set('db:1', NEW).set('web:1', NEW);
  await clock.advance(HOUR_MS);
  await expect('image-newer: a newer image exists for db:1, web:1');
  const { details } = [...store.all('alert')].find(({ kind }) => kind === 'image-newer') ?? {};
  t.is(
    details?.remedy,
    `name the new image in the Compose file, as in db:1@${NEW}, and deploy the project again with --pull always. Back up a database first`,
  );
});

test('built images and digests without a tag cause no request', async (t) => {
  const { store, writer, clock, registry, advice } = await start(t, {
    built: `shop-web:0123456789ab@${OLD}`,
    loaded: `web:1@${BUILT}`,
    fixed: `db@${OLD} db@${OLD}`,
  });
  const [node = Node.create()] = store.all('node');
  const description = { ...node.description, images: { unpublished: [BUILT] } };
  await writer.write([updateAction('node', Node.fromPartial({ ...node, description }))]);
  await clock.advance(50 * HOUR_MS);
  t.deepEqual([registry.requests, advice()], [[], []]);
});

test('the checks can be turned off, and a Docker client does not turn them on again', async (t) => {
  const { engine, clock, registry } = await start(t, { db: `db:1@${OLD}` });
  for (const ImageChecks of [{ Enabled: false }, undefined]) {
    const { Version, Spec } = await engine.get<{ Version: { Index: number }; Spec: object }>(
      '/swarm',
    );
    await engine.post(`/swarm/update?version=${Version.Index}`, { ...Spec, ImageChecks });
  }
  await clock.advance(50 * HOUR_MS);
  t.deepEqual(registry.requests, []);
});
