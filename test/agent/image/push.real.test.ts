// Tests pushes from a private containerd to Docker's registry and to an in-process registry with fault injection.
import { randomBytes } from 'node:crypto';
import anyTest, { type TestFn } from 'ava';
import type { ContainerdImages } from '../../../agent/image/images.ts';
import type { ImageProgress } from '../../../agent/image/types.ts';
import { isShoalError } from '../../../shared/errors.ts';
import { soon } from '../../support/container-host.ts';
import { TestContainerd } from '../../support/containerd.ts';
import { startDockerRegistry } from '../../support/docker-registry.ts';
import { FakeRegistry, layer, refuse } from '../../support/fake-registry.ts';

const test = anyTest as TestFn;
let daemon: TestContainerd;
let source: FakeRegistry;
let registry: FakeRegistry;
let images: ContainerdImages;
test.before(async () => {
  daemon = await TestContainerd.start();
  images = daemon.images();
});
test.beforeEach(async () => {
  source = await new FakeRegistry().start();
  registry = await new FakeRegistry().start();
});
test.afterEach.always(async () => {
  await source.stop();
  await registry.stop();
});
test.after.always('nothing is left', async (t) => {
  if (daemon !== undefined) t.deepEqual(await daemon.stop(), []);
});

const quiet = () => ({ onProgress: () => undefined, signal: soon() });
const refused = async (run: Promise<unknown>) => {
  const error = await run.then(
    () => undefined,
    (thrown: unknown) => thrown,
  );
  return isShoalError(error) ? `${error.code}: ${error.message}` : String(error);
};
/** Creates a local image, tags it for `registry` and returns the tag. */
async function imageFor(name: string, ...texts: string[]): Promise<string> {
  source.image('1', await Promise.all(texts.map((text, at) => layer(`f${at}`, text))));
  const from = `${source.host}/${name}`;
  await images.pull(`${from}:1`, quiet());
  const target = `${registry.host}/${name}:1`;
  await images.tag(`${from}:1`, target);
  return target;
}
const big = () => randomBytes(3 << 20).toString('base64');

test.serial("an image pushed to Docker's registry server runs on another host", async (t) => {
  const { host, stop } = await startDockerRegistry();
  t.teardown(stop);
  const { digest } = source.image('1', [await layer('a', big()), await layer('b', 'two')]);
  await images.pull(`${source.host}/web:1`, quiet());
  const name = `${host}/team/web`;
  await images.tag(`${source.host}/web:1`, `${name}:1`);
  const statuses = async (reference: string) => {
    const told: ImageProgress[] = [];
    const options = { ...quiet(), onProgress: (line: ImageProgress) => told.push(line) };
    t.is((await images.push(reference, options)).digest, digest);
    return told.map(({ status }) => status).filter((status) => status !== 'Pushing');
  };
  t.deepEqual((await statuses(`${name}:1`)).sort(), ['Preparing', 'Preparing', 'Pushed', 'Pushed']);
  t.true((await images.get(`${name}:1`)).repoDigests.includes(`${name}@${digest}`));
  t.deepEqual((await statuses(`${name}:1`)).slice(2), [
    'Layer already exists',
    'Layer already exists',
  ]);
  await images.tag(`${name}:1`, `${host}/copy:2`);
  t.deepEqual((await statuses(`${host}/copy:2`)).slice(2), [
    'Mounted from team/web',
    'Mounted from team/web',
  ]);
  const other = await TestContainerd.start();
  t.teardown(() => other.stop());
  const there = await other.images().pull(`${host}/copy:2`, quiet());
  t.is(there.id, (await images.get(`${name}:1`)).id);
});

test.serial("a local image is pushed compressed and then has the registry's digest", async (t) => {
  const { host, stop } = await startDockerRegistry();
  t.teardown(stop);
  const { tar } = await layer('plain', 'as it is');
  const options = { reference: `${host}/plain:1`, message: '', config: {}, signal: soon() };
  const made = await images.import(
    (async function* () {
      yield tar;
    })(),
    options,
  );
  const { digest } = await images.push(`${host}/plain:1`, quiet());
  t.not(digest, made.targetDigest);
  const now = await images.get(`${host}/plain:1`);
  t.deepEqual([now.id, now.targetDigest], [made.id, digest]);
  t.is((await images.push(`${host}/plain:1`, quiet())).digest, digest);
  t.is((await images.resolve(`${host}/plain:1`, undefined, soon())).digest, digest);
});

test.serial('an interrupted upload resumes at its offset', async (t) => {
  const name = await imageFor('broken', big());
  const ranges: (string | undefined)[] = [];
  registry.fault = (request) => {
    if (request.method !== 'PATCH') return false;
    ranges.push(request.headers['content-range']);
    if (ranges.length === 1) {
      let bytes = 0;
      request.on('data', (part: Buffer) => {
        bytes += part.length;
        if (bytes > 1 << 20) request.socket.destroy();
      });
    }
    return false;
  };
  await images.push(name, quiet());
  t.is(ranges.length, 2);
  t.is(ranges[0], undefined);
  t.regex(ranges[1] ?? '', /^[1-9]\d+-\d+$/);
});

test.serial('an upload restarts from the beginning if the registry has lost it', async (t) => {
  const name = await imageFor('forgotten', big());
  let broken = 0;
  registry.fault = (request) => {
    if (request.method !== 'PATCH' || broken > 0) return false;
    broken += 1;
    request.once('data', () => {
      registry.uploads.clear();
      request.socket.destroy();
    });
    return false;
  };
  const { digest } = await images.push(name, quiet());
  t.true(registry.manifests.has(digest));
});

test.serial('a push requests one token for pull and push with the credentials', async (t) => {
  const name = await imageFor('private', 'x', 'y');
  const asked: string[] = [];
  registry.fault = (request, response) => {
    const { authorization = '' } = request.headers;
    if (request.url?.startsWith('/token')) {
      asked.push(new URL(request.url, registry.url).searchParams.getAll('scope').join(' '));
      const isJoe = authorization === `Basic ${Buffer.from('joe:secret').toString('base64')}`;
      response.end(JSON.stringify({ token: isJoe ? 'write' : 'read' }));
      return true;
    }
    const challenge = `Bearer realm="${registry.url}/token",service="reg",scope="repository:private:pull"`;
    if (authorization === 'Bearer write') return false;
    if (authorization === 'Bearer read') {
      if (request.method === 'HEAD') return false;
      return refuse(response, 401, 'UNAUTHORIZED', 'authentication required', {
        'www-authenticate': `${challenge},error="insufficient_scope"`,
      });
    }
    return refuse(response, 401, 'UNAUTHORIZED', 'authentication required', {
      'www-authenticate': challenge,
    });
  };
  t.is(
    await refused(images.push(name, quiet())),
    'permission-denied: denied: requested access to the resource is denied',
  );
  asked.length = 0;
  const auth = { username: 'joe', password: 'secret', identityToken: '' };
  await images.push(name, { ...quiet(), auth });
  t.deepEqual(asked, ['repository:private:pull,push']);
});

test.serial(
  "a rejected push reports the registry's message and cancels the other layers",
  async (t) => {
    const name = await imageFor('refused', 'small', big());
    registry.fault = (request, response) =>
      request.method !== 'HEAD' && refuse(response, 401, 'UNAUTHORIZED', 'authentication required');
    t.is(
      await refused(images.push(name, quiet())),
      'unauthenticated: unauthorized: authentication required',
    );
    registry.fault = (request, response) =>
      request.method === 'PATCH' && refuse(response, 413, 'SIZE_INVALID', 'too large');
    t.is(await refused(images.push(name, quiet())), 'invalid-argument: size invalid: too large');
    t.is(
      await refused(images.push(`${registry.host}/refused:2`, quiet())),
      `not-found: tag does not exist: ${registry.host}/refused:2`,
    );
  },
);

test.serial('a push can be cancelled', async (t) => {
  const name = await imageFor('slow', big());
  const giveUp = new AbortController();
  registry.fault = (request) => {
    if (request.method !== 'PATCH') return false;
    request.once('data', () => giveUp.abort(new Error('enough')));
    return false;
  };
  await t.throwsAsync(images.push(name, { ...quiet(), signal: giveUp.signal }), {
    message: 'enough',
  });
  t.is(registry.manifests.size, 0);
});

test.serial(
  'pushing an incomplete index pushes only the image that is available locally',
  async (t) => {
    const own = source.image('own', [await layer('p', 'own')]);
    const arm = source.image('arm', [await layer('p', 'arm64')]);
    const index = source.index('multi', [
      { ...own, platform: { os: 'linux', architecture: 'amd64' } },
      { ...arm, platform: { os: 'linux', architecture: 'arm64' } },
    ]);
    const from = `${source.host}/multi:multi`;
    const target = `${registry.host}/multi:1`;
    await images.pull(from, { ...quiet(), platform: 'linux/amd64' });
    await images.tag(from, target);
    const part = await images.push(target, quiet());
    t.deepEqual([part.digest, part.partOf?.digest], [own.digest, index.digest]);
    await images.pull(from, { ...quiet(), platform: 'linux/arm64' });
    const whole = await images.push(target, quiet());
    t.deepEqual([whole.digest, whole.partOf], [index.digest, undefined]);
    t.true(registry.manifests.has(arm.digest));
  },
);

test.serial('a push never goes to a mirror', async (t) => {
  const name = await imageFor('mirrored', 'x');
  const mirror = await new FakeRegistry().start();
  t.teardown(() => mirror.stop());
  const { digest } = await daemon
    .images({ mirrors: { [registry.host]: [mirror.url] } })
    .push(name, quiet());
  t.true(registry.manifests.has(digest));
  t.deepEqual(mirror.log, []);
});
