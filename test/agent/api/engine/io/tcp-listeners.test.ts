// Tests the engine's server over TCP with Node's built-in clients.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { request } from 'node:https';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type ConnectionOptions, connect as connectTls, type TLSSocket } from 'node:tls';
import test, { type ExecutionContext } from 'ava';
import type { Dispatch } from '../../../../../agent/api/engine/dispatch.ts';
import {
  EngineServer,
  type EngineServerOptions,
} from '../../../../../agent/api/engine/io/server.ts';
import { checkTcpHosts } from '../../../../../agent/api/engine/io/tcp-listeners.ts';
import { reloadBeforeHandshake } from '../../../../../agent/api/engine/io/tls-credentials.ts';
import type { Duplex } from '../../../../../agent/api/http/http.ts';
import { type Caller, SOCKET_CALLER } from '../../../../../shared/access/caller.ts';
import { ShoalError } from '../../../../../shared/errors.ts';
import { silentLog } from '../../../../../shared/log.ts';
import { type Certificates, certificatesOf } from '../../../../support/certificates.ts';
import { freePort } from '../../../../support/ports.ts';

const ours = certificatesOf('localhost');
const foreign = certificatesOf('localhost');

/** Writes certificates to files, which is how shoald receives them. */
function tlsFiles(t: ExecutionContext, { authority, leaf }: Certificates = ours) {
  const folder = mkdtempSync(join(tmpdir(), 'shoal-tcp-'));
  t.teardown(() => rmSync(folder, { recursive: true }));
  const files = {
    ca: join(folder, 'ca.pem'),
    cert: join(folder, 'cert.pem'),
    key: join(folder, 'key.pem'),
  };
  writeFileSync(files.ca, authority.cert);
  writeFileSync(files.cert, leaf.cert);
  writeFileSync(files.key, leaf.key);
  return { folder, files };
}

/**
 * Starts a server that responds with "fine". On an upgraded connection it echoes the input, and sends "end" after the
 * client half-closes.
 */
async function serve(
  t: ExecutionContext,
  options: Partial<EngineServerOptions> = {},
  address = '127.0.0.1',
) {
  const { folder, files } = tlsFiles(t);
  const port = await freePort();
  const asked: string[] = [];
  const dispatch: Dispatch = async ({ target }) => {
    asked.push(target);
    if (target !== '/echo') {
      const body = target === '/large' ? 'x'.repeat(8 << 20) : 'fine';
      return { reply: { kind: 'text', status: 200, contentType: 'text/plain', body } };
    }
    const run = async ({ input, write }: Duplex) => {
      for await (const data of input()) await write(data);
      await write(Buffer.from('end'));
    };
    return { reply: { kind: 'hijack', contentType: 'x', run } };
  };
  const server = new EngineServer(dispatch, {
    socketPath: join(folder, 'shoal.sock'),
    tcpHosts: [{ address, port, tls: files }],
    log: silentLog,
    ...options,
  });
  await server.listen();
  t.teardown(() => server.close());
  return { port, files, asked };
}

const client = ({ authority, leaf }: Certificates): ConnectionOptions => ({
  ca: authority.cert,
  cert: leaf.cert,
  key: leaf.key,
  servername: 'localhost',
});

function get(port: number, options: ConnectionOptions, host = '127.0.0.1'): Promise<string> {
  return new Promise((resolve, reject) => {
    const asked = request(
      { host, port, path: '/_ping', agent: false, ...options },
      async (response) => {
        let body = '';
        for await (const chunk of response) body += chunk;
        resolve(body);
      },
    );
    asked.once('error', reject);
    asked.end();
  });
}

/** Node's TLS client accepts `allowHalfOpen`, although its types omit the option. */
type ClientOptions = ConnectionOptions & { allowHalfOpen?: boolean };

async function secured(port: number, options: ClientOptions = client(ours)): Promise<TLSSocket> {
  const socket = connectTls(port, '127.0.0.1', options);
  await new Promise((resolve) => socket.once('secureConnect', resolve));
  return socket;
}

const requestFor = (path: string) => `GET ${path} HTTP/1.1\r\nHost: d\r\n\r\n`;

test('a client with a certificate from the CA is served, also over IPv6', async (t) => {
  const { port } = await serve(t);
  t.is(await get(port, client(ours)), 'fine');
  const six = await serve(t, {}, '::1');
  t.is(await get(six.port, client(ours), '::1'), 'fine');
});

test('clients without a valid certificate never reach the HTTP server', async (t) => {
  const { port, asked } = await serve(t);
  const { ca, servername } = client(ours);
  const refused: readonly [ConnectionOptions, RegExp][] = [
    [{ ca, servername }, /certificate.required/i],
    [{ ...client(foreign), ca }, /unknown.ca|ECONNRESET|socket hang up/i],
    [
      { ...client(ours), cert: ours.expired.cert },
      /certificate.expired|ECONNRESET|socket hang up/i,
    ],
    [
      { ...client(ours), maxVersion: 'TLSv1.1', minVersion: 'TLSv1' },
      /version|unsupported|no.protocols/i,
    ],
  ];
  for (const [options, message] of refused) {
    await t.throwsAsync(get(port, options), { message });
  }
  t.deepEqual(asked, []);
});

test('a client can half-close a hijacked TCP connection', async (t) => {
  const { port } = await serve(t);
  for (const maxVersion of ['TLSv1.2', 'TLSv1.3'] as const) {
    const socket = await secured(port, { ...client(ours), maxVersion, allowHalfOpen: true });
    socket.end(
      'POST /echo HTTP/1.1\r\nHost: d\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\nhello ',
    );
    let text = '';
    for await (const chunk of socket) text += chunk;
    t.regex(text, /^HTTP\/1.1 101 .*\r\n\r\nhello end$/s);
  }
});

test('new connections use a renewed certificate once both it and its key are replaced', async (t) => {
  const { port, files } = await serve(t);
  const before = await secured(port);
  writeFileSync(files.cert, foreign.leaf.cert);
  t.is(await get(port, client(ours)), 'fine');
  writeFileSync(files.key, foreign.leaf.key);
  writeFileSync(files.ca, foreign.authority.cert);
  t.is(await get(port, client(foreign)), 'fine');
  await t.throwsAsync(get(port, client(ours)));
  before.write(requestFor('/'));
  const [answer] = await new Promise<Buffer[]>((resolve) =>
    before.once('data', (data) => resolve([data])),
  );
  t.regex(String(answer), /^HTTP\/1.1 200/);
  before.destroy();
});

test('TCP connections count toward the same connection limit', async (t) => {
  const { port } = await serve(t, { maxConnections: 1 });
  const socket = await secured(port);
  socket.write('POST /echo HTTP/1.1\r\nHost: d\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n');
  await new Promise((resolve) => socket.once('data', resolve));
  const refused = await secured(port);
  refused.write(requestFor('/info'));
  const answer = await new Promise((resolve) => refused.once('data', resolve));
  t.regex(String(answer), /^HTTP\/1.1 503 .*too many API connections \(the limit is 1\)/s);
  socket.destroy();
  refused.destroy();
});

test('closed connections do not count toward the connection limit', async (t) => {
  const { port } = await serve(t, { maxConnections: 1 });
  const { ca, servername } = client(ours);
  for (let i = 0; i < 300; i++) {
    if (i % 3 === 0) await get(port, client(ours));
    else if (i % 3 === 1) await t.throwsAsync(get(port, { ca, servername }));
    else
      await new Promise((resolve) =>
        connect(port, '127.0.0.1').once('connect', resolve).end().resume(),
      );
  }
  t.is(await get(port, client(ours)), 'fine');
});

test('unread responses on TCP connections are also bounded', async (t) => {
  const { port } = await serve(t, { mostHeldBytes: 1 });
  const stalled = await secured(port);
  stalled.write(requestFor('/large'));
  await new Promise((resolve) => stalled.once('readable', resolve));
  t.is(await get(port, client(ours)), 'fine');
  await new Promise((resolve) => stalled.once('close', resolve).resume());
  t.true(stalled.destroyed);
});

test('non-TLS bytes close only their own connection', async (t) => {
  const { port } = await serve(t);
  const raw = connect(port, '127.0.0.1');
  raw.on('error', () => undefined);
  raw.write('GET / HTTP/1.1\r\n\r\n');
  await new Promise((resolve) => raw.once('close', resolve).resume());
  // Send invalid bytes in the middle of an established TLS connection.
  const under = connect(port, '127.0.0.1');
  const socket = connectTls({ socket: under, ...client(ours) });
  socket.on('error', () => undefined);
  await new Promise((resolve) => socket.once('secureConnect', resolve));
  under.write('x'.repeat(1_000));
  await new Promise((resolve) => socket.once('close', resolve).resume());
  t.is(await get(port, client(ours)), 'fine');
});

test('plain TCP is served when it is configured', async (t) => {
  const port = await freePort();
  await serve(t, { tcpHosts: [{ address: '127.0.0.1', port, tls: undefined }] });
  t.is(await (await fetch(`http://127.0.0.1:${port}/_ping`)).text(), 'fine');
});

test('an unusable TLS file is reported by name before anything is served', async (t) => {
  const { folder, files } = tlsFiles(t);
  const port = await freePort();
  const empty = join(folder, 'empty');
  writeFileSync(empty, '');
  const other = join(folder, 'other');
  writeFileSync(other, foreign.leaf.key);
  const check = (changed: Partial<typeof files>) =>
    checkTcpHosts([{ address: '127.0.0.1', port, tls: { ...files, ...changed } }], silentLog);
  await check({});
  const cases: readonly [Partial<typeof files>, string | RegExp][] = [
    [{ key: '/missing' }, 'cannot read /missing: no such file'],
    [{ key: other }, `the certificate ${files.cert} does not match the key ${other}`],
    [{ ca: empty }, /empty does not contain a valid PEM certificate/],
    [{ key: files.cert }, /cert.pem does not contain a valid PEM private key/],
  ];
  for (const [changed, message] of cases) {
    await t.throwsAsync(check(changed), { code: 'failed-precondition', message });
  }
});

test('the error for a TCP port in use names the port', async (t) => {
  const taken = createServer((socket: Socket) => socket.destroy());
  await new Promise<void>((resolve) => taken.listen(0, '127.0.0.1', resolve));
  t.teardown(() => taken.close());
  const { port } = taken.address() as AddressInfo;
  await t.throwsAsync(checkTcpHosts([{ address: '127.0.0.1', port, tls: undefined }], silentLog), {
    message: `cannot serve the API on tcp://127.0.0.1:${port}: the port is already in use`,
  });
});

test('clients are identified by certificate name, and building requires host access', async (t) => {
  const found: string[] = [];
  const served: string[] = [];
  const ann: Caller = { ...SOCKET_CALLER, name: 'ann', role: 'viewer', mayUseHosts: false };
  const { port } = await serve(t, {
    identify: ({ certificateName, address }, authorization) => {
      found.push(`${certificateName} ${address} ${authorization}`);
      if (authorization === 'Bearer wrong')
        throw new ShoalError('unauthenticated', 'unknown token');
      return authorization === undefined ? ann : SOCKET_CALLER;
    },
    http2: {
      serves: (path) => path === '/grpc',
      close: async () => undefined,
      accept: (path, _headers, socket) => {
        served.push(path ?? 'by HTTP/2 alone');
        socket.destroy();
      },
    },
  });
  const options = client(ours);
  t.is(await get(port, options), 'fine');
  t.deepEqual(found, ['leaf 127.0.0.1 undefined']);
  const ask = (head: string) =>
    new Promise<string>((resolve, reject) => {
      let answer = '';
      const socket = connectTls({ host: '127.0.0.1', port, ...options }, () => socket.write(head));
      socket.on('data', (chunk) => {
        answer += chunk;
        socket.end();
      });
      socket.once('error', reject);
      socket.once('close', () => resolve(answer));
    });
  const upgrade = (more: string) =>
    ask(`POST /grpc HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n${more}\r\n`);
  t.regex(await upgrade(''), /^HTTP\/1.1 200 /); // Handled as an ordinary request, which `dispatch` authorizes.
  t.regex(await upgrade('Authorization: Bearer wrong\r\n'), /^HTTP\/1.1 401 /);
  t.is(await ask('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'), '');
  t.deepEqual(served, []);
  t.regex(await upgrade('Authorization: Bearer right\r\n'), /^HTTP\/1.1 101 /);
  t.deepEqual(served, ['/grpc']);
});

test('no request runs on a connection that closes during authentication', async (t) => {
  const identifying = Promise.withResolvers<void>();
  const identified = Promise.withResolvers<void>();
  const { port, asked } = await serve(t, {
    identify: async (_client, authorization) => {
      if (authorization === 'Bearer slow') {
        identifying.resolve();
        await identified.promise;
      }
      return SOCKET_CALLER;
    },
  });
  const toServer = connect(port, '127.0.0.1');
  const between = createServer((fromClient) => {
    fromClient
      .on('error', () => undefined)
      .pipe(toServer)
      .pipe(fromClient);
  });
  await new Promise<void>((resolve) => between.listen(0, '127.0.0.1', resolve));
  const socket = await secured((between.address() as AddressInfo).port);
  between.close();
  socket.on('error', () => undefined);
  socket.write(
    'POST /echo HTTP/1.1\r\nHost: d\r\nAuthorization: Bearer slow\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n',
  );
  await identifying.promise;
  const broken = new Promise((resolve) => toServer.once('close', resolve));
  toServer.on('error', () => undefined).write('this is no TLS');
  await broken;
  identified.resolve();
  t.is(await get(port, client(ours)), 'fine');
  t.deepEqual(asked, ['/_ping']);
});

test('connections continue while one reload of the certificates hangs', async (t) => {
  let reloads = 0;
  // A path through the root of a process counts as one that can hang.
  const reload = reloadBeforeHandshake(
    ['/proc/self/root/key.pem'],
    () => new Promise(() => reloads++),
  );
  await Promise.all([reload(), reload()]);
  await reload();
  t.is(reloads, 1);
});
