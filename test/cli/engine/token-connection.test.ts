// Connects to the dashboard's HTTPS server with tokens, backed by a host's real API.
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { TokenConnection, tokenOf } from '../../../cli/engine/io/token-connection.ts';
import { withPinnedRoot } from '../../../shared/access/api-token.ts';
import { SOCKET_CALLER } from '../../../shared/access/caller.ts';
import { fetchText, type HttpRequest, sendRequest } from '../../../shared/io/http-request.ts';
import {
  createKeyAndCsr,
  createRootCa,
  crossSign,
  rootDigest,
} from '../../../shared/pki/io/x509.ts';
import { openHostDashboard } from '../../support/dashboard.ts';
import { EngineHost } from '../../support/engine-host.ts';
import { issueIdentity } from '../../support/identity.ts';
import { SERVER_ROOT, signedByServerRoot } from '../../support/server-root.ts';

const UNPINNED = 'shoal-token-id-secret';
const TOKEN = withPinnedRoot(UNPINNED, rootDigest(SERVER_ROOT.certificatePem));
const ADMIN = { ...SOCKET_CALLER, way: 'token' } as const;

let host: EngineHost;
test.before(async () => {
  host = await EngineHost.start();
});
test.after.always(() => host?.close());

async function open(t: ExecutionContext) {
  const dashboard = await openHostDashboard(host);
  t.teardown(dashboard.close);
  const { people, port } = dashboard;
  for (const token of [TOKEN, UNPINNED]) people.tokens.set(token, ADMIN);
  const received: unknown[] = [];
  const identify = people.identify.bind(people);
  people.identify = (credential) => {
    received.push(credential);
    return identify(credential);
  };
  const server = { host: '127.0.0.1', port };
  return {
    ...dashboard,
    received,
    ping: async (token = TOKEN) =>
      (await (await TokenConnection.open('https://h1', server, token, t.log)).ping()).swarmState,
    /** Describes a request of another client, which trusts the dashboard's own certificate. */
    request: (path: string, headers: Record<string, string>): HttpRequest => ({
      ...{ ...server, path, headers, secure: true, agent: false },
      tls: { ca: SERVER_ROOT.certificatePem },
    }),
  };
}

test('a token reaches a manager whose certificate has a chain to the pinned root', async (t) => {
  const { ping, node } = await open(t);
  t.is(await ping(), 'active/manager');

  const second = createRootCa();
  const third = createRootCa();
  const identity = issueIdentity(third, 'n1');
  const links =
    crossSign(third.certificatePem, second) + crossSign(second.certificatePem, SERVER_ROOT);
  node.identity = { ...identity, certificatePem: identity.certificatePem + links };
  node.rootsPem = [third, second, SERVER_ROOT].map((root) => root.certificatePem).join('');
  t.is(await ping(), 'active/manager');
});

test('a token is not sent to a server that is no manager of its cluster', async (t) => {
  const { ping, node, received } = await open(t);
  const { keyPem, csrPem } = createKeyAndCsr();
  const other = createRootCa();
  const identities = [
    issueIdentity(SERVER_ROOT, 'n2', 'worker'),
    {
      ...node.identity,
      keyPem,
      certificatePem: signedByServerRoot(csrPem, ['swarm-manager', '127.0.0.1']),
    },
    issueIdentity(other, 'n3'),
    issueIdentity(SERVER_ROOT, 'n4', 'manager', 'c', { nowMs: Date.now() - 86_400_000 }),
  ];
  for (const identity of identities) {
    node.identity = identity;
    await t.throwsAsync(ping(), {
      message: /^cannot connect to the daemon at https:.*certificate/,
    });
  }
  node.rootsPem = other.certificatePem;
  await t.throwsAsync(ping(), {
    message: /does not have the root certificate that the token pins/,
  });
  await t.throwsAsync(ping(UNPINNED), { message: /does not pin the cluster's root/ });
  t.deepEqual(received, []);
});

test('the Engine API accepts tokens of any release, and never a session', async (t) => {
  const { request, people } = await open(t);
  const { secret } = await people.signIn({ kind: 'password', name: 'ann', password: 'ann' }, '');
  const cookie = `__Host-shoal-session=${secret}`;
  const status = async (path: string, headers: Record<string, string>) =>
    (await fetchText(request(path, headers), 1e6)).status;
  t.is(await status('/engine/v1.44/nodes', { authorization: `Bearer ${UNPINNED}` }), 200);
  t.is(await status('/api/nodes', { cookie, authorization: 'Bearer of-a-proxy' }), 200);
  t.is(await status('/api/nodes', { authorization: `Bearer ${TOKEN}` }), 401);
  for (const authorization of ['', `Bearer ${secret}`, 'Bearer shoal-token-id-wrong']) {
    t.is(await status('/engine/nodes', { cookie, authorization }), 401);
  }
});

test("BuildKit's upgrade needs the hosts permission, and closes when its token is removed", async (t) => {
  const { request, people } = await open(t);
  people.tokens.set(UNPINNED, { ...ADMIN, role: 'operator', mayUseHosts: false });
  const upgrade = (token: string) => {
    const headers = { connection: 'Upgrade', upgrade: 'h2c', authorization: `Bearer ${token}` };
    return sendRequest({
      ...request('/engine/v1.44/grpc', headers),
      method: 'POST',
      allowUpgrade: true,
    });
  };
  t.is((await upgrade('none')).status, 401);
  t.is((await upgrade(UNPINNED)).status, 403);
  const { upgraded, headers } = await upgrade(TOKEN);
  if (upgraded === undefined) return t.fail('no upgrade');
  t.is(headers.upgrade, 'h2c');
  const closed = once(upgraded.resume(), 'close');
  people.tokens.delete(TOKEN);
  await closed;
});

test('tokenOf() reads the environment or a file, and never quotes a value', (t) => {
  const file = join(host.folder, 'token');
  // Windows PowerShell redirects output as UTF-16.
  for (const encoding of ['utf8', 'utf16le'] as const) {
    writeFileSync(file, `\uFEFF${TOKEN}\r\n`, encoding);
    t.is(tokenOf({ SHOAL_TOKEN_FILE: file, SHOAL_TOKEN: '' }), TOKEN);
  }
  t.is(tokenOf({ SHOAL_TOKEN: `${TOKEN}\n` }), TOKEN);
  const wrong = [
    [{}, /set SHOAL_TOKEN or/],
    [{ SHOAL_TOKEN: '' }, /set SHOAL_TOKEN or/],
    [{ SHOAL_TOKEN: TOKEN, SHOAL_TOKEN_FILE: file }, /not both/],
    [{ SHOAL_TOKEN: TOKEN.slice(0, -1) }, /does not contain a token/],
    [{ SHOAL_TOKEN_FILE: TOKEN }, /ENOENT/],
  ] as const;
  for (const [env, message] of wrong) {
    t.notRegex(t.throws(() => tokenOf(env), { message }).message, /secret/);
  }
});
