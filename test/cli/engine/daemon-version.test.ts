import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { withVersionCheck } from '../../../agent/api/engine/client-version.ts';
import type { RawRequest } from '../../../agent/api/engine/dispatch.ts';
import { json } from '../../../agent/api/http/http.ts';
import { Connector } from '../../../cli/engine/io/connector.ts';
import { recordGreeting } from '../../../cli/engine/io/daemon-version.ts';
import { Engine } from '../../../cli/engine/io/engine.ts';
import { findMarker, markerLine } from '../../../cli/engine/relay-protocol.ts';
import { VERSION_HEADER } from '../../../shared/docker/api/identity.ts';
import { UPGRADE_WAYS } from '../../../shared/upgrade-path.ts';
import { PREVIOUS_RELEASE, SHOAL_VERSION } from '../../../shared/version.ts';
import { partialFake } from '../../support/partial-fake.ts';

const OLD = 'Shoal 0.0.1';

/** Starts a daemon with a platform name, which accepts every request. */
async function daemon(t: ExecutionContext, Name: string, headers: Record<string, string> = {}) {
  const directory = mkdtempSync(join(tmpdir(), 'shoal-version-'));
  const requests: string[] = [];
  const server = createServer(({ method, url = '' }, response) => {
    requests.push(`${method} ${url.replace(/^\/v1\.\d+/, '')}`);
    response.writeHead(200, { server: 'Docker/28.5.2 (linux)', ...headers });
    response.end(JSON.stringify({ Platform: { Name } }));
  });
  await once(server.listen(join(directory, 'sock')), 'listening');
  t.teardown(() => {
    server.close().closeAllConnections();
    rmSync(directory, { recursive: true });
  });
  const connector = new Connector(() => ({ addresses: [`unix://${directory}/sock`] }));
  return { connector, engine: new Engine(connector), requests };
}

test('a daemon that names its version gets no additional request', async (t) => {
  const { engine, requests } = await daemon(t, '', { [VERSION_HEADER]: SHOAL_VERSION });
  await engine.post('/a');
  await engine.post('/b');
  t.deepEqual(requests, ['POST /a', 'POST /b']);
});

for (const name of [`Shoal ${PREVIOUS_RELEASE}`, 'Docker Engine - Community']) {
  test(`${name} is asked for its version once, and is accepted`, async (t) => {
    const { engine, requests } = await daemon(t, name);
    await engine.get('/a');
    await engine.post('/b');
    t.deepEqual(requests, ['GET /a', 'GET /version', 'POST /b']);
  });
}

test('the source of a migration is not asked for its version', async (t) => {
  const { connector, requests } = await daemon(t, OLD);
  await new Engine(connector, false, '').get('/a');
  t.deepEqual(requests, ['GET /a']);
});

test('a daemon that is too old is refused, except for the list of versions', async (t) => {
  const { engine, requests } = await daemon(t, OLD);
  await engine.get('/cluster/maintenance');
  const { message } = await t.throwsAsync(engine.get('/nodes'));
  t.regex(message, /runs Shoal 0\.0\.1, but this client requires/);
  t.true(message.endsWith(UPGRADE_WAYS));
  await t.throwsAsync(engine.post('/a'), { message });
  t.false(requests.includes('POST /a'));
});

test('a first write is refused after a greeting, and is reported without one', async (t) => {
  const greeted = await daemon(t, OLD);
  recordGreeting(await greeted.connector.connection(), { swarmState: '', identity: undefined });
  await t.throwsAsync(greeted.engine.post('/a'), { message: /runs Shoal 0\.0\.1/ });
  t.deepEqual(greeted.requests, ['GET /version']);
  const { engine } = await daemon(t, OLD);
  await t.throwsAsync(engine.post('/a'), { message: /has already accepted a change/ });
});

test("the relay's greeting includes the daemon's version", (t) => {
  const identity = { cluster: 'c', nodeId: 'n', managerIds: ['n'] };
  const greeting = { swarmState: 'active/manager', identity, version: SHOAL_VERSION };
  t.deepEqual(findMarker(markerLine(greeting))?.greeting, greeting);
});

test('a daemon refuses only a client that names a version which is too old', async (t) => {
  const dispatch = withVersionCheck(async () => ({ reply: json('served') }));
  const replyTo = async (headers: RawRequest['headers']) =>
    (await dispatch(partialFake<RawRequest>({ headers }))).reply;
  t.deepEqual(await replyTo({}), json('served'));
  t.like(await replyTo({ [VERSION_HEADER]: PREVIOUS_RELEASE }), {
    body: 'served',
    headers: { [VERSION_HEADER]: SHOAL_VERSION },
  });
  t.like(await replyTo({ [VERSION_HEADER]: '0.0.1' }), { status: 400 });
});
