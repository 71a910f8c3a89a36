// Authentication, throttling and conditional requests of the registry client, against a registry in this process.
import type { ServerResponse } from 'node:http';
import { text } from 'node:stream/consumers';
import test, { type ExecutionContext } from 'ava';
import { registryAuth } from '../../../agent/api/engine/images/registry-auth.ts';
import { PushRepository } from '../../../agent/image/io/push-repository.ts';
import { Repository, type StoredDocuments } from '../../../agent/image/io/registry.ts';
import type { RegistryOptions } from '../../../agent/image/io/registry-host.ts';
import { withRetries } from '../../../agent/image/io/retrying.ts';
import type { Clock } from '../../../shared/clock.ts';
import { parseReference } from '../../../shared/docker/reference.ts';
import { systemClock } from '../../../shared/io/system.ts';
import { FakeRegistry, refuse } from '../../support/fake-registry.ts';

const soon = () => AbortSignal.timeout(60_000);

async function start(t: ExecutionContext) {
  const registry = await new FakeRegistry().start();
  t.teardown(() => registry.stop());
  const { digest } = registry.image('1', []);
  const reference = parseReference(`${registry.host}/web:1`);
  const open = (login?: object, options: RegistryOptions = {}, stored?: StoredDocuments) =>
    new Repository(reference, decoded(login), options, stored);
  return { registry, digest, reference, open };
}

const decoded = (login: object = {}) =>
  registryAuth(Buffer.from(JSON.stringify(login)).toString('base64url'));

function challenge(response: ServerResponse, ...offers: string[]): true {
  response.setHeader('www-authenticate', offers);
  return refuse(response, 401, 'UNAUTHORIZED', 'authentication required');
}

/** Makes the registry require the bearer token `good`. `grant` decides on a request to the token server by its form. */
function requireToken(
  registry: FakeRegistry,
  grant: (form: URLSearchParams) => number,
  ...offers: string[]
) {
  registry.fault = (request, response) => {
    if (request.url?.startsWith('/token')) {
      text(request).then((body) =>
        response.writeHead(grant(new URLSearchParams(body))).end('{"access_token":"good"}'),
      );
      return true;
    }
    if (request.headers.authorization === 'Bearer good') return false;
    return challenge(response, ...offers, `Bearer realm="${registry.url}/token"`);
  };
}

/** Records each delay and skips it. */
function throttlingOf(delays: number[], lines: string[] = []): RegistryOptions {
  const clock: Clock = Object.create(systemClock, {
    after: {
      value: (delayMs: number, run: () => void) => {
        delays.push(delayMs);
        return systemClock.after(0, run);
      },
    },
  });
  return { throttling: { clock, onProgress: ({ status }) => lines.push(status) } };
}

test('an anonymous pull uses the Bearer challenge that follows a Basic one', async (t) => {
  const { registry, digest, open } = await start(t);
  requireToken(registry, () => 200, 'Basic realm="x"');
  t.is((await open().top(soon())).descriptor.digest, digest);
});

test('Basic is used when it is offered and the token server fails', async (t) => {
  const { registry, digest, open } = await start(t);
  requireToken(registry, () => 500, 'Basic realm="x"');
  const { fault } = registry;
  registry.fault = (request, response) =>
    (request.url?.startsWith('/token') ||
      request.headers.authorization !== `Basic ${btoa('u:p')}`) &&
    fault(request, response);
  t.is((await open({ username: 'u', password: 'p' }).top(soon())).descriptor.digest, digest);
});

test('registry tokens, identity tokens and OAuth2 passwords authenticate pulls and pushes', async (t) => {
  const { registry, digest, reference, open } = await start(t);
  requireToken(registry, (form) => {
    if (form.size === 0) return 405;
    return form.get('refresh_token') === 'refresh' || form.get('password') === 'p' ? 200 : 400;
  });
  for (const login of [
    { registrytoken: 'good' },
    { IdentityToken: 'refresh' },
    { username: 'u', password: 'p' },
  ]) {
    const { descriptor, bytes } = await open(login).top(soon());
    t.is(descriptor.digest, digest);
    const target = await PushRepository.open(reference, [], decoded(login), {});
    await target.putManifest('copy', descriptor.mediaType, bytes, soon());
    t.true(registry.manifests.delete('copy'));
  }
  for (const login of [{ registrytoken: 'expired' }, { identitytoken: 'expired' }]) {
    await t.throwsAsync(open(login).top(soon()), { message: /^pull access denied/ });
  }
  await t.throwsAsync(open({ registrytoken: 'a\nb' }).top(soon()), { code: 'invalid-argument' });
});

test('a login is not sent to another registry, a mirror or the target of a redirect', async (t) => {
  const { registry, open } = await start(t);
  const other = await start(t);
  const received: string[] = [];
  other.registry.fault = (request, response) => {
    if (request.headers.authorization) received.push(request.headers.authorization);
    return challenge(response, `Bearer realm="${other.registry.url}/token"`, 'Basic realm="x"');
  };
  const login = { username: 'u', password: 'p', serveraddress: registry.host };
  await t.throwsAsync(other.open(login).top(soon()), { code: 'unauthenticated' });
  await open(login, { mirrors: { [registry.host]: [other.registry.url] } }).top(soon());
  registry.fault = (request, response) => {
    response.writeHead(307, { location: `${other.registry.url}${request.url}` }).end();
    return true;
  };
  await t.throwsAsync(open(login).top(soon()), { code: 'unauthenticated' });
  t.deepEqual(received, []);
});

test('a stored manifest is checked with HEAD, and downloaded if HEAD gives no digest', async (t) => {
  const { registry, digest, open } = await start(t);
  const copies = new Map(registry.manifests);
  const check = async (head?: (response: ServerResponse) => void) => {
    const methods: string[] = [];
    registry.fault = ({ method = '' }, response) => {
      methods.push(method);
      if (method !== 'HEAD' || head === undefined) return false;
      head(response);
      return true;
    };
    const top = await open({}, {}, async (wanted) => copies.get(wanted)?.body).top(soon());
    return [top.descriptor.digest, ...methods];
  };
  t.deepEqual(await check(), [digest, 'HEAD']);
  t.deepEqual(await check((response) => response.writeHead(405).end()), [digest, 'HEAD', 'GET']);
  t.deepEqual(await check((response) => response.end()), [digest, 'HEAD', 'GET']);
  const moved = registry.image('1', [], { Cmd: ['new'] });
  t.deepEqual(await check(), [moved.digest, 'HEAD', 'GET']);
});

test('Retry-After is honored and reported', async (t) => {
  const { registry, digest, open } = await start(t);
  const [delays, lines]: [number[], string[]] = [[], []];
  const dated = {
    date: 'Sun, 06 Nov 1994 08:49:30 GMT',
    'retry-after': 'Sun, 06 Nov 1994 08:49:37 GMT',
  };
  registry.fault = (_, response) =>
    delays.length === 0
      ? refuse(response, 429, 'TOOMANYREQUESTS', '', { 'retry-after': '30' })
      : delays.length === 1 && refuse(response, 503, 'UNAVAILABLE', '', dated);
  t.is((await open({}, throttlingOf(delays, lines)).top(soon())).descriptor.digest, digest);
  t.deepEqual(delays, [30_000, 7_000]);
  t.is(lines[0], `${registry.host} responded with status 429, retrying in 30 s`);
});

test('waiting for Retry-After is bounded and can be cancelled', async (t) => {
  const { registry, open } = await start(t);
  for (const [seconds, waits] of [
    ['3600', 0],
    ['50', 2],
    ['0', 5],
  ] as const) {
    let requests = 0;
    registry.fault = (_, response) => {
      requests += 1;
      return refuse(response, 429, 'TOOMANYREQUESTS', 'quota', { 'retry-after': seconds });
    };
    const repository = open({}, throttlingOf([]));
    const message = `toomanyrequests: quota (Retry-After: ${seconds})`;
    await t.throwsAsync(
      withRetries(() => repository.top(soon()), soon()),
      { message },
    );
    t.is(requests, waits + 1);
  }
  const stop = new AbortController();
  const throttling = { clock: systemClock, onProgress: () => stop.abort(new Error('cancelled')) };
  await t.throwsAsync(open({}, { throttling }).top(stop.signal), { message: 'cancelled' });
});

test('tags come from a mirror, page by page, or from the registry if the mirror has none', async (t) => {
  const { registry, open } = await start(t);
  const mirror = (await start(t)).registry;
  for (const tag of ['2', '3']) mirror.image(tag, []);
  const tags = () =>
    open({}, { mirrors: { [registry.host]: ['http://127.0.0.1:1', mirror.url] } }).tags(soon());
  t.deepEqual(await tags(), ['1', '2', '3']);
  t.deepEqual(registry.log, []);
  mirror.manifests.clear();
  t.deepEqual(await tags(), ['1']);
});

test('a tag is confirmed only if it has the digest that the registry just served', async (t) => {
  const { registry, digest, reference } = await start(t);
  const repository = new Repository({ ...reference, digest }, undefined, {});
  t.false(await repository.confirmsTag(soon()));
  await repository.top(soon());
  t.true(await repository.confirmsTag(soon()));
  registry.image('1', [], { Cmd: ['new'] });
  t.false(await repository.confirmsTag(soon()));
});
