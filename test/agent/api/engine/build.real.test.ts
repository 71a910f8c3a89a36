// Tests `POST /build` with a fake builder, covering what the docker CLI and the SDKs send and receive.
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { createServer } from 'node:http2';
import { join } from 'node:path';
import type { Duplex } from 'node:stream';
import anyTest, { type TestFn } from 'ava';
import { grpcFrame } from '../../../../agent/api/buildkit/grpc-frames.ts';
import { BuildError } from '../../../../agent/builder/errors.ts';
import type { BuildEvent } from '../../../../agent/builder/types.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { StatusResponse } from '../../../../shared/gen/buildkit/control.ts';
import { CredentialsResponse } from '../../../../shared/gen/buildkit/session.ts';
import { EngineHost } from '../../../support/engine-host.ts';
import { http } from '../../../support/engine-http.ts';
import { BUILT_ID } from '../../../support/fake-builder.ts';

const test = anyTest as TestFn;
let host: EngineHost;
let folder: string;
test.before(async () => {
  host = await EngineHost.start();
  folder = join(host.folder, 'app');
  mkdirSync(join(folder, 'src'), { recursive: true });
  writeFileSync(join(folder, 'Dockerfile'), 'FROM busybox\nRUN make\n');
  writeFileSync(join(folder, '.dockerignore'), 'secret\n');
  writeFileSync(join(folder, 'secret'), 'x');
  writeFileSync(join(folder, 'src/main'), 'main');
});
test.after.always(() => host?.close());
test.beforeEach(() => {
  host.builder.work = async () => undefined;
});

const from = (onEvent: (event: BuildEvent) => void) =>
  onEvent({
    kind: 'vertex',
    vertex: {
      id: BUILT_ID,
      inputs: [],
      name: 'x',
      startedMs: 1,
      completedMs: 2,
      instruction: { number: 1, count: 2, text: 'FROM busybox', result: BUILT_ID },
    },
  });
const failed = (exitCode: number) =>
  new BuildError('invalid-argument', 'process "/bin/sh -c make" did not complete', {
    exitCode,
    command: '/bin/sh -c make',
    source: { name: 'Dockerfile', content: '', firstLine: 2, lastLine: 2 },
  });
/** Returns the leftover contexts. It polls, because contexts are removed after the client has its response. */
async function contextsLeft(): Promise<string[]> {
  for (let turn = 0; turn < 500; turn++) {
    const left = readdirSync(join(host.folder, 'contexts'));
    if (left.length === 0) return left;
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
  return readdirSync(join(host.folder, 'contexts'));
}
const tar = (...files: string[]) => execFileSync('tar', ['-C', folder, '-cf', '-', ...files]);
const lines = (body: string) =>
  body
    .trim()
    .split('\r\n')
    .map((line) => JSON.parse(line));

test.serial('docker build uploads a directory and produces a tagged image', async (t) => {
  let main = '';
  host.builder.work = async ({ context }, onEvent, signal) => {
    const files = (await context?.directory(['.'], signal)) ?? '';
    main = readFileSync(join(files, 'src/main'), 'utf8');
    t.false(existsSync(join(files, 'secret')));
    from(onEvent);
  };
  const args = ['build', '-t', 'web:1', '-t', 'web', '--build-arg', 'A=1', folder];
  const { code, stdout, stderr } = await host.docker(args);
  t.is(code, 0, stderr);
  t.is(main, 'main');
  t.regex(stdout, /Step 1\/2 : FROM busybox\n ---> abababababab\n/);
  t.regex(
    stdout,
    /Successfully built abababababab\nSuccessfully tagged web:1\nSuccessfully tagged web:latest\n$/,
  );
  const request = host.builder.requests.at(-1);
  t.deepEqual(request?.args, { A: '1' });
  t.is(request?.ignore, 'secret\n');
  t.is(Buffer.from(request?.dockerfile.content ?? []).toString(), 'FROM busybox\nRUN make\n');
  t.deepEqual(host.builder.stored.at(-1), ['web:1', 'web:latest']);
  t.is(host.builder.open, 0);
  t.deepEqual(await contextsLeft(), []);
});

test.serial('a Dockerfile can be sent without a context or from outside the context', async (t) => {
  const alone = await host.docker(['build', '-q', '-'], { input: 'FROM scratch\n' });
  t.deepEqual(alone, { code: 0, stdout: `${BUILT_ID}\n`, stderr: alone.stderr });
  writeFileSync(join(host.folder, 'other'), 'FROM other\n');
  const outside = await host.docker(['build', '-f', join(host.folder, 'other'), folder]);
  t.is(outside.code, 0, outside.stderr);
  const request = host.builder.requests.at(-1);
  t.is(Buffer.from(request?.dockerfile.content ?? []).toString(), 'FROM other\n');
});

test.serial('docker build exits with the code of the failed command', async (t) => {
  host.builder.work = async (_request, onEvent) => {
    from(onEvent);
    throw failed(3);
  };
  for (const args of [['build'], ['build', '-q']]) {
    const { code, stderr } = await host.docker([...args, folder]);
    t.is(code, 3);
    t.regex(stderr, /The command '\/bin\/sh -c make' returned a non-zero code: 3/);
  }
  t.deepEqual(await contextsLeft(), []);
});

test.serial('docker build reports the file and line of a Dockerfile error', async (t) => {
  host.builder.work = async () => {
    throw new BuildError('invalid-argument', '"/x": not found', { source: failed(1).source });
  };
  t.regex((await host.docker(['build', folder])).stderr, /"\/x": not found \(Dockerfile:2\)/);
});

test.serial('build errors before the first step return an HTTP error status', async (t) => {
  const post = (query: string, body: Uint8Array) =>
    http(host.socketPath, 'POST', `/build?${query}`, { body });
  host.builder.work = async () => {
    throw new ShoalError(
      'invalid-argument',
      'dockerfile parse error on line 2: unknown instruction: BLAH',
    );
  };
  const wrong = await post('', tar('.'));
  t.is(wrong.status, 400);
  t.regex(wrong.body, /dockerfile parse error on line 2: unknown instruction: BLAH/);
  for (const [query, body, reason] of [
    ['dockerfile=none', tar('.'), /Cannot locate specified Dockerfile: none/],
    ['dockerfile=../../../../../etc/passwd', tar('.'), /Cannot locate specified Dockerfile/],
    ['dockerfile=src', tar('.'), /src is not a file/],
    ['', Buffer.alloc(0), /Cannot locate specified Dockerfile: Dockerfile/],
    ['', Buffer.from('this is not an archive'.repeat(100)), /invalid tar header/],
    ['remote=/etc', Buffer.alloc(0), /neither a git repository nor/],
  ] as const) {
    const { status, body: answer } = await post(query, body);
    t.is(status, 400, answer);
    t.regex(answer, reason);
  }
  t.deepEqual(await contextsLeft(), []);
});

test.serial('a remote Dockerfile is built without a context', async (t) => {
  const { body } = await http(
    host.socketPath,
    'POST',
    '/build?remote=http%3A%2F%2Ffiles.example%2FD',
  );
  t.deepEqual(lines(body).slice(0, 2), [
    { aux: { ID: BUILT_ID } },
    { stream: 'Successfully built abababababab\n' },
  ]);
  const request = host.builder.requests.at(-1);
  t.is(request?.context, undefined);
  t.is(Buffer.from(request?.dockerfile.content ?? []).toString(), 'http://files.example/D');
});

test.serial('a build receives per-registry credentials from the request', async (t) => {
  const config = {
    'https://index.docker.io/v1/': { username: 'joe', password: 'x' },
    'reg.example:5000': { auth: Buffer.from('ann:y').toString('base64') },
  };
  const headers = {
    'X-Registry-Config': Buffer.from(JSON.stringify(config)).toString('base64url'),
  };
  await http(host.socketPath, 'POST', '/build', { body: tar('Dockerfile'), headers });
  const client = host.builder.requests.at(-1)?.client;
  const { signal } = new AbortController();
  t.is((await client?.credentials('docker.io', signal))?.username, 'joe');
  t.is((await client?.credentials('reg.example:5000', signal))?.password, 'y');
  t.is(await client?.credentials('other.example', signal), undefined);
});

test.serial('a build stops when its client disconnects or cancels it', async (t) => {
  const { socketPath } = host;
  const body = tar('.');
  for (const way of ['leave', 'cancel']) {
    const reason = new Promise((resolve) => {
      host.builder.work = (_request, onEvent, signal) =>
        new Promise((_, reject) => {
          signal.addEventListener('abort', () => {
            resolve(String(signal.reason));
            reject(signal.reason);
          });
          from(onEvent);
        });
    });
    const until = (text: string) => way === 'leave' && text.includes('Step 1/2');
    const onHead = () => {
      if (way === 'cancel') http(socketPath, 'POST', '/build/cancel?id=b1').catch(t.fail);
    };
    const answer = await http(socketPath, 'POST', '/build?buildid=b1', { body, until, onHead });
    t.regex(
      String(await reason),
      way === 'leave' ? /client disconnected/ : /the build was cancelled/,
    );
    t.is(answer.body.includes('the build was cancelled'), way === 'cancel');
  }
  t.is((await http(socketPath, 'POST', '/build/cancel?id=b1')).status, 200, 'it is over');
  t.is((await http(socketPath, 'POST', '/build/cancel')).status, 400);
});

test.serial('clients of builder version 2 receive structured progress to render', async (t) => {
  host.builder.work = async (_request, onEvent) => from(onEvent);
  const { body } = await http(host.socketPath, 'POST', '/build?version=2&t=web', {
    body: tar('.'),
  });
  const [first, ...rest] = lines(body);
  t.is(first.id, 'moby.buildkit.trace');
  const { vertexes } = StatusResponse.decode(Buffer.from(first.aux, 'base64'));
  t.deepEqual(
    vertexes.map(({ digest, name }) => [digest, name]),
    [[BUILT_ID, 'x']],
  );
  t.deepEqual(rest, [{ id: 'moby.image.id', aux: { ID: BUILT_ID } }]);

  host.builder.work = async () => {
    throw new ShoalError('invalid-argument', 'dockerfile parse error on line 1');
  };
  const wrong = await http(host.socketPath, 'POST', '/build?version=2', { body: tar('.') });
  t.is(wrong.status, 400);
});

test.serial('a build receives credentials through a session that dockerode opens', async (t) => {
  // dockerode sends a body without a length, and ends it before it starts HTTP/2.
  const headers = { Connection: 'Upgrade', Upgrade: 'h2c', 'X-Docker-Expose-Session-Uuid': 's1' };
  const opened = request({
    socketPath: host.socketPath,
    method: 'POST',
    path: '/session',
    headers,
  });
  const client = createServer().on('stream', (stream) => {
    stream.respond({ 'content-type': 'application/grpc' }, { waitForTrailers: true });
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
    const answer = CredentialsResponse.encode({ username: 'joe', secret: 'x' }).finish();
    stream.end(grpcFrame(answer));
  });
  const socket = await new Promise<Duplex>((resolve) => {
    opened.on('upgrade', (_, upgraded, head) => {
      upgraded.unshift(head);
      client.emit('connection', upgraded);
      resolve(upgraded);
    });
    opened.end();
  });
  t.teardown(() => socket.destroy());
  let user: string | undefined;
  host.builder.work = async (asked, _onEvent, signal) => {
    user = (await asked.client.credentials('reg.example', signal))?.username;
  };
  const { body } = await http(host.socketPath, 'POST', '/build?version=2&session=s1', {
    body: tar('.'),
  });
  t.is(user, 'joe', body);
});

test.serial('the build cache can be listed and pruned', async (t) => {
  host.builder.cache = [
    {
      id: 'abc',
      parents: ['parent'],
      kind: 'regular',
      description: 'RUN make',
      isInUse: false,
      isShared: false,
      sizeBytes: 5_000_000,
      createdMs: Date.now() - 60_000,
      lastUsedMs: undefined,
      useCount: 0,
    },
  ];
  const df = await host.docker(['system', 'df', '-v', '--format', '{{json .BuildCache}}']);
  t.regex(df.stdout, /"Description":"RUN make"/, df.stderr);
  const pruned = await host.docker(['builder', 'prune', '-af', '--filter', 'until=1h']);
  t.regex(pruned.stdout, /abc[\s\S]*space: 5MB/, pruned.stderr);
  const request = host.builder.prunes.at(-1);
  t.true(request?.all);
  t.true((request?.unusedSinceMs ?? 0) > 0);
});
