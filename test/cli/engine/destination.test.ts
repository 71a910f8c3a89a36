// Tests the selection of a daemon against the docker CLI, and TLS against a server that requires client certificates.
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import test, { type ExecutionContext } from 'ava';
import { isRemoteAddress, parseAddress } from '../../../cli/engine/io/address.ts';
import { Connector } from '../../../cli/engine/io/connector.ts';
import { useContext, writeContext } from '../../../cli/engine/io/contexts.ts';
import { type ConnectionFlags, destinationOf } from '../../../cli/engine/io/destination.ts';
import { Engine } from '../../../cli/engine/io/engine.ts';
import { certificatesOf } from '../../support/certificates.ts';
import { freePort } from '../../support/ports.ts';

const LOCAL = ['unix:///run/shoal/shoal.sock'];

function setUp(t: ExecutionContext) {
  const directory = mkdtempSync(join(tmpdir(), 'shoal-destination-'));
  t.teardown(() => rmSync(directory, { recursive: true }));
  const docker = (args: readonly string[], more = {}) => {
    const env = { PATH: process.env.PATH, DOCKER_CONFIG: directory, ...more };
    return execFileSync('docker', args, { env, encoding: 'utf8', stdio: 'pipe' }).trim();
  };
  const select = (flags: ConnectionFlags, env = {}, isHost = false) =>
    destinationOf(flags, { env, directory, isHost });
  return { directory, docker, select };
}

test('parseAddress() accepts the addresses of the docker CLI', (t) => {
  for (const [url, address, isRemote] of [
    ['unix:///a b.sock', { path: '/a b.sock' }, false],
    ['tcp://127.0.0.1:2375', { host: '127.0.0.1', port: 2375 }, false],
    ['tcp://[2001:db8::1]', { host: '2001:db8::1', port: undefined }, true],
    ['ssh://localhost/', { target: { host: 'localhost' }, socket: undefined }, true],
    ['ssh://ann@h1:22/run/a.sock', { target: { user: 'ann' }, socket: '/run/a.sock' }, true],
  ] as const) {
    t.like(parseAddress(url), address);
    t.is(isRemoteAddress(parseAddress(url)), isRemote, url);
  }
  for (const url of [
    '',
    'h1',
    'unix://a',
    'tcp://:1',
    'tcp://h1:99999',
    'ssh://-v',
    'ssh://h1/a b',
  ])
    t.throws(() => parseAddress(url), { message: /^invalid (daemon|SSH) address/ }, url);
});

test('flags, variables and the current context have the precedence of the docker CLI', async (t) => {
  const { directory, docker, select } = setUp(t);
  for (const name of ['flag', 'variable', 'current'])
    await writeContext(name, [`unix:///${name}`], directory);
  docker(['context', 'use', 'current']);
  const both = { DOCKER_HOST: 'unix:///host', DOCKER_CONTEXT: 'variable' };
  const cases: [ConnectionFlags, object][] = [
    [{}, {}],
    [{}, { DOCKER_HOST: '', DOCKER_CONTEXT: 'variable' }],
    [{}, both],
    [{ context: 'flag' }, both],
    [{ context: 'default' }, both],
    [{ host: 'unix:///given' }, both],
  ];
  for (const [flags, env] of cases) {
    const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
    const inspect = ['context', 'inspect', '--format', '{{.Endpoints.docker.Host}}'];
    t.deepEqual(select(flags, env).addresses, [docker([...args, ...inspect], env)]);
  }
  t.deepEqual(select({ context: 'default' }).addresses, LOCAL);
  t.throws(() => select({ host: 'unix:///a', context: 'flag' }), { message: /conflicting/ });
  t.throws(() => select({ context: 'other' }), { message: /"other" does not exist/ });
});

test("Shoal's current context overrides Docker's, but not the variables", async (t) => {
  const { directory, docker, select } = setUp(t);
  for (const name of ['desktop', 'prod'])
    docker(['context', 'create', name, '--docker', `host=unix:///${name}`]);
  docker(['context', 'use', 'desktop']);
  await useContext('prod', directory);
  for (const isHost of [false, true]) {
    t.is(select({}, {}, isHost).context, 'prod');
    t.is(select({}, { DOCKER_CONTEXT: 'desktop' }, isHost).context, 'desktop');
    t.deepEqual(select({}, { DOCKER_HOST: 'unix:///host' }, isHost).addresses, ['unix:///host']);
  }
  // A command that is meant for a removed context must not reach another daemon.
  docker(['context', 'rm', 'prod']);
  t.throws(() => select({}), { message: /"prod" does not exist/ });
  await useContext('default', directory);
  t.deepEqual(select({}).addresses, LOCAL);
});

test("on a host, Docker's current context applies only if Shoal wrote it", async (t) => {
  const { directory, docker, select } = setUp(t);
  docker(['context', 'create', 'rootless', '--docker', 'host=unix:///docker.sock']);
  docker(['context', 'use', 'rootless']);
  t.deepEqual(select({}, {}, true).addresses, LOCAL);
  t.deepEqual(select({}, { DOCKER_CONTEXT: 'rootless' }, true).addresses, ['unix:///docker.sock']);
  await writeContext('prod', ['ssh://h1', 'ssh://h2'], directory);
  docker(['context', 'use', 'prod']);
  t.deepEqual(select({}, {}, true).addresses, ['ssh://h1', 'ssh://h2']);
  writeFileSync(join(directory, 'config.json'), '{');
  t.deepEqual(select({}, {}, true).addresses, LOCAL);
  t.throws(() => select({}), { message: /not valid JSON/ });
});

test('TLS uses the files of the flags, of the variables and of a context', async (t) => {
  const { directory, docker, select } = setUp(t);
  const { authority, leaf } = certificatesOf('localhost');
  const files = { ca: authority.cert, ...leaf, other: certificatesOf('localhost').authority.cert };
  const certificates = mkdtempSync(join(directory, 'certificates-'));
  const file = (name: string) => join(certificates, `${name}.pem`);
  for (const [name, content] of Object.entries(files)) writeFileSync(file(name), content);
  const server = createServer({ ...leaf, ca: authority.cert, requestCert: true }, (_, response) =>
    response.setHeader('swarm', 'active/manager').end('"ok"'),
  );
  await once(server.listen(0, 'localhost'), 'listening');
  t.teardown(() => server.close().closeAllConnections());
  const host = `tcp://localhost:${(server.address() as AddressInfo).port}`;
  const engine = (flags: ConnectionFlags, env = {}) =>
    new Engine(new Connector(() => select(flags, env)));
  const get = (flags: ConnectionFlags, env = {}) => engine(flags, env).get('/info');
  const variables = { DOCKER_HOST: host, DOCKER_TLS_VERIFY: '1', DOCKER_CERT_PATH: certificates };
  const identity = { host, tlscert: file('cert'), tlskey: file('key') };

  t.is(await get({}, variables), 'ok');
  t.is(await get({ ...identity, tlsverify: true, tlscacert: file('ca') }), 'ok');
  t.is(await get({ ...identity, tls: true }), 'ok');
  const socket = await engine({}, variables).connect('/', { connection: 'close' });
  t.regex(await text(socket), /"ok"/);

  const endpoint = `host=${host},ca=${file('ca')},cert=${file('cert')},key=${file('key')}`;
  docker(['context', 'create', 'secure', '--docker', endpoint]);
  await writeContext('secure', [`tcp://127.0.0.1:${await freePort()}`, host], directory);
  t.is(await get({ context: 'secure' }), 'ok');

  await t.throwsAsync(get({ tlscacert: file('other') }, variables), { message: /TLS failed/ });
  await t.throwsAsync(get({ host, tls: true }), { message: /certificate/ });
  await t.throwsAsync(get({ host }), { message: /use --tlsverify/ });
  await t.throwsAsync(get(identity), { message: /require --tlsverify/ });
  await t.throwsAsync(get({ host, tlsverify: true }), { message: /ca\.pem/ });
});
