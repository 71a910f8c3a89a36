import { createHash } from 'node:crypto';
import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import test, { type ExecutionContext } from 'ava';
import { openSource } from '../../../../cli/backup/io/backup-source.ts';
import { backupStoreOpener } from '../../../../manager/operations/backups/io/open-store.ts';
import { uploadParts } from '../../../../manager/operations/backups/multipart.ts';
import { EMPTY_HASH, signed } from '../../../../shared/aws/io/signature.ts';
import { backupTarget } from '../../../../shared/backups/backup-target.ts';
import type { Clock } from '../../../../shared/clock.ts';
import { BackupSchedule } from '../../../../shared/gen/shoal/v1/objects.ts';
import { systemClock } from '../../../../shared/io/system.ts';
import { secretFixture } from '../../../support/objects.ts';
import { partialFake } from '../../../support/partial-fake.ts';
import { storeFixture } from '../../../support/store.ts';

const never = new AbortController().signal;
const KEYS = {
  id: 'AKIAIOSFODNN7EXAMPLE',
  secret: 'wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY',
  sessionToken: '',
};

/** The example GET Bucket (List Objects) from "Examples: Signature Calculations" in the AWS documentation. */
test('signed() produces the signature in the AWS example', async (t) => {
  const request = {
    service: 's3',
    method: 'GET',
    host: 'examplebucket.s3.amazonaws.com',
    path: '/',
    query: { 'max-keys': '2', prefix: 'J' },
    bodyHash: EMPTY_HASH,
    atMs: Date.UTC(2013, 4, 24),
  };
  const { target, headers } = await signed(request, 'us-east-1', KEYS);
  t.is(target, '/?max-keys=2&prefix=J');
  t.regex(
    headers.authorization ?? '',
    /34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7$/,
  );
});

test('signed() keeps every character and dot segment of a key', async (t) => {
  const request = {
    service: 's3',
    method: 'GET',
    host: 's3.test',
    path: '/b/a b+c%2F/../é(1)*.bak',
    query: { prefix: 'a b+/é', uploads: '' },
    bodyHash: EMPTY_HASH,
    atMs: 0,
  };
  const { target, headers } = await signed(request, 'us-east-1', { ...KEYS, sessionToken: 't' });
  t.is(target, '/b/a%20b%2Bc%252F/../%C3%A9%281%29%2A.bak?prefix=a%20b%2B%2F%C3%A9&uploads=');
  t.regex(
    headers.authorization ?? '',
    /169eb95421877e19c71e87faa6ae484657a588a54ac83b38f59b452afd749e70$/,
  );
});

/** `reset` closes the connection before the request is executed, `lost` after that, and `cut` within the body. */
type Fault = Readonly<{
  operation: string;
  result: 'reset' | 'lost' | 'cut' | readonly [status: number, code: string];
}>;

/** Starts a fake S3 server with one bucket. It lists one key per page and accepts only signed requests. */
async function s3Server(t: ExecutionContext) {
  const objects = new Map<string, Buffer>();
  const hostedRequests: string[] = [];
  /** The parts of the unfinished multipart uploads, by key. */
  const uploads = new Map<string, Buffer[]>();
  const behavior = {
    conditions: 'supported' as 'supported' | 'ignored' | 'rejected',
    canList: true,
    /** Each is applied once to the next request of its operation. */
    faults: [] as Fault[],
  };
  const server = createServer(async (request, response) => {
    const body = await buffer(request);
    const url = new URL(request.url ?? '', 'http://s3');
    const time = String(request.headers['x-amz-date']);
    const md5 = createHash('md5').update(body).digest('base64');
    const { 'if-none-match': condition, range } = request.headers;
    const expected = await signed(
      {
        service: 's3',
        method: request.method ?? '',
        host: request.headers.host ?? '',
        path: decodeURIComponent(url.pathname),
        query: Object.fromEntries(url.searchParams),
        headers: {
          ...((request.method === 'PUT' || body.length > 0) && { 'content-md5': md5 }),
          ...(range && { range }),
          ...(condition && { 'if-none-match': condition }),
        },
        bodyHash: createHash('sha256').update(body).digest('hex'),
        atMs: Date.parse(time.replace(/^(....)(..)(..T..)(..)/, '$1-$2-$3:$4:')),
      },
      'eu-1',
      KEYS,
    );
    const refuse = (status: number, code: string, message: string) =>
      response
        .writeHead(status)
        .end(`<Error><Code>${code}</Code><Message>${message}</Message></Error>`);
    if (request.headers.authorization !== expected.headers.authorization) {
      refuse(403, 'SignatureDoesNotMatch', `not with ${KEYS.secret}`);
      return;
    }
    const hosted = /^(.*)\.localhost:/.exec(request.headers.host ?? '')?.slice(1) ?? [];
    const [bucket, ...rest] = [...hosted, ...decodeURIComponent(url.pathname).split('/').slice(1)];
    if (hosted.length > 0) hostedRequests.push(`${request.method} ${url.pathname}`);
    const key = rest.join('/');
    const operation = [request.method, ...url.searchParams.keys()].slice(0, 2).join(' ');
    const at = behavior.faults.findIndex((one) => one.operation === operation);
    const fault = at === -1 ? undefined : behavior.faults.splice(at, 1)[0]?.result;
    if (fault === 'reset' || fault === 'lost') request.socket.destroy();
    if (fault === 'reset') return;
    if (typeof fault === 'object') refuse(...fault, '');
    else if (bucket !== 'shoal')
      refuse(404, 'NoSuchBucket', 'The bucket &quot;x&quot; does not exist');
    else if (condition && behavior.conditions === 'rejected') refuse(501, 'NotImplemented', '');
    else if (condition && behavior.conditions === 'supported' && objects.has(key))
      refuse(412, 'PreconditionFailed', '');
    else if (url.searchParams.has('list-type') && !behavior.canList)
      refuse(403, 'AccessDenied', '');
    else if (url.searchParams.has('uploads'))
      response.end(uploads.set(key, []) && '<R><UploadId>a+b</UploadId></R>');
    else if (url.searchParams.get('uploadId') === 'a+b') {
      const sent = uploads.get(key) ?? [];
      if (request.method === 'PUT') {
        sent[Number(url.searchParams.get('partNumber')) - 1] = body;
        response.setHeader('etag', `"${sent.length}"`).end();
      } else if (request.method === 'DELETE') response.end(String(uploads.delete(key)));
      else if (!uploads.has(key)) refuse(404, 'NoSuchUpload', '');
      else if (key === 'late-error' || !body.includes(`<ETag>"${sent.length}"</ETag>`))
        refuse(200, 'InternalError', '');
      else if (sent.slice(0, -1).some(({ length }) => length < 5 << 20))
        refuse(400, 'EntityTooSmall', '');
      else {
        objects.set(key, Buffer.concat(sent));
        uploads.delete(key);
        response.end('<CompleteMultipartUploadResult/>');
      }
    } else if (request.method === 'GET' && objects.has(key)) {
      const data = objects.get(key)?.subarray(Number.parseInt(range?.slice(6) ?? '0', 10)) ?? body;
      response.writeHead(range ? 206 : 200, { 'content-length': data.length });
      if (fault === 'cut') response.write(data.subarray(0, 1), () => request.socket.end());
      else response.end(data);
    } else if (request.method === 'PUT') response.end(objects.set(key, body) && '');
    else if (key === 'locked') refuse(403, 'AccessDenied', 'object protected by object lock');
    else if (key === 'denied') refuse(403, 'AccessDenied', 'Access Denied');
    else if (key === 'missing') refuse(404, 'NoSuchKey', 'The specified key does not exist.');
    else if (request.method === 'DELETE') {
      objects.delete(key);
      response.writeHead(204).end();
    } else {
      const prefix = url.searchParams.get('prefix') ?? '';
      const found = [...objects.keys()].filter((name) => name.startsWith(prefix)).sort();
      const page = Number(url.searchParams.get('continuation-token') ?? 0);
      const next =
        page + 1 < found.length ? `<NextContinuationToken>${page + 1}</NextContinuationToken>` : '';
      const name = found[page]?.replaceAll('&', '&amp;');
      response.end(
        `<ListBucketResult>${name ? `<Contents><Key>${name}</Key><Size>${objects.get(found[page] ?? '')?.length}</Size></Contents>` : ''}${next}</ListBucketResult>`,
      );
    }
  });
  server.on('checkContinue', (request, response) => {
    // Like MinIO, reject the request without reading its body.
    if (request.url?.endsWith('/taken')) response.writeHead(412).end();
    else {
      response.writeContinue();
      server.emit('request', request, response);
    }
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  t.teardown(() => server.close());
  return {
    behavior,
    objects,
    uploads,
    hostedRequests,
    endpoint: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
  };
}

async function* parts(...texts: string[]): AsyncGenerator<Uint8Array> {
  for (const text of texts) yield Buffer.from(text);
}

async function setUp(t: ExecutionContext) {
  const server = await s3Server(t);
  const folder = await mkdtemp(join(tmpdir(), 'shoal-s3-'));
  t.teardown(() => rm(folder, { recursive: true }));
  const secret = (name: string, text: string) =>
    secretFixture({ spec: { name, data: Buffer.from(text) } });
  const profile = (name: string, key: string) =>
    `[${name}]\naws_access_key_id=${KEYS.id}\naws_secret_access_key=${key}\n`;
  const { store } = await storeFixture({
    secret: [
      secret('keys', `${KEYS.id}:${KEYS.secret}\n`),
      secret('wrong', 'AKID:other'),
      secret('file', profile('default', 'other') + profile('work', KEYS.secret)),
    ],
  });
  const delaysMs: number[] = [];
  const clock = partialFake<Clock>({
    now: Date.now,
    monotonicMs: () => performance.now(),
    after(delayMs, run) {
      delaysMs.push(delayMs);
      return systemClock.after(0, run);
    },
  });
  const opener = backupStoreOpener(store, clock, folder);
  const open = (target: string, credentialsSecret = 'keys', more: Partial<BackupSchedule> = {}) => {
    const given = { target, credentialsSecret, endpoint: server.endpoint, region: 'eu-1', ...more };
    const schedule = BackupSchedule.fromPartial(given);
    return opener(backupTarget(schedule), schedule);
  };
  return { ...server, folder, open, delaysMs };
}

test('an S3 store addresses its bucket by host name, with the keys of a profile', async (t) => {
  const { open, endpoint, hostedRequests } = await setUp(t);
  const files = open('s3://shoal/dir', 'file', {
    endpoint: endpoint.replace('127.0.0.1', 'localhost'),
    virtualHosted: true,
    credentialsProfile: 'work',
  });
  await files.put('one', parts('x'), never);
  t.deepEqual(await files.list('', never), [{ name: 'one', bytes: 1 }]);
  t.is(await files.remove('one', never), 'removed');
  t.deepEqual(hostedRequests, ['GET /', 'PUT /dir/one', 'GET /', 'DELETE /dir/one']);
});

test('an S3 store sends a large file only after the server has accepted the request', async (t) => {
  const { open, objects } = await setUp(t);
  const [files, large] = [open('s3://shoal'), 'x'.repeat(100_000)];
  await t.throwsAsync(files.put('taken', parts(large), never), { code: 'already-exists' });
  await files.put('free', parts(large), never);
  t.is(objects.get('free')?.toString(), large);
});

test('an S3 store reports a locked backup and a denied deletion as refusals', async (t) => {
  const files = (await setUp(t)).open('s3://shoal');
  t.is(await files.remove('locked', never), 'locked');
  t.is(await files.remove('missing', never), 'removed');
  t.is(await files.remove('denied', never), 'locked');
});

test('an S3 store uploads, lists and removes backups, and reports the reason for a failure', async (t) => {
  const { objects, folder, open } = await setUp(t);
  const files = open("s3://shoal/of a&b's");
  t.is(await files.put('one', parts('first ', 'part'), never), 10);
  await files.put('two', parts(), never);
  await files.put('other', parts('x'), never);
  t.is(objects.get("of a&b's/one")?.toString(), 'first part');
  t.deepEqual(await files.list('o', never), [
    { name: 'one', bytes: 10 },
    { name: 'other', bytes: 1 },
  ]);
  await files.remove('one', never);
  t.deepEqual(
    (await files.list('', never)).map(({ name }) => name),
    ['other', 'two'],
  );

  const wrong = await t.throwsAsync(open('s3://shoal', 'wrong').put('x', parts('x'), never));
  t.regex(wrong?.message ?? '', /status 403 \(SignatureDoesNotMatch/);
  await t.throwsAsync(open('s3://elsewhere').list('', never), {
    message: /NoSuchBucket: The bucket "x"/,
  });
  await t.throwsAsync(open('s3://shoal', 'gone').list('', never), {
    message: /secret gone not found/,
  });
  async function* broken(): AsyncGenerator<Uint8Array> {
    yield Buffer.from('half');
    throw new Error('the state went away');
  }
  await t.throwsAsync(files.put('half', broken(), never), { message: /went away/ });
  t.false(objects.has("of a&b's/half"));
  t.deepEqual(await readdir(folder), [], 'nothing is left on the host');
});

test('a stream is uploaded in parts, and the CLI lists and reads it', async (t) => {
  const { open, folder, endpoint, uploads, behavior } = await setUp(t);
  const texts = ['a'.repeat(26 << 20), 'b'.repeat(25 << 20), 'c'];
  t.is(await open('s3://shoal/dir').putStream('shoal-v@h', parts(...texts), never), (51 << 20) + 1);
  t.deepEqual([await readdir(folder), uploads.size], [[], 0]);
  const stored = await open('s3://shoal/dir').read('shoal-v@h', never);
  t.true((await buffer(stored)).toString() === texts.join(''));
  await t.throwsAsync(open('s3://shoal').read('missing', never), { message: /NoSuchKey/ });
  const credentialsFile = join(folder, 'keys');
  await writeFile(credentialsFile, `${KEYS.id}:${KEYS.secret}`);
  const options = {
    target: 's3://shoal/dir',
    endpoint,
    region: 'eu-1',
    virtualHosted: false,
    credentialsProfile: '',
    credentialsFile,
    caFile: undefined,
    passphrase: async () => '',
  };
  const source = await openSource(options);
  behavior.faults.push(
    { operation: 'GET list-type', result: [503, 'SlowDown'] },
    { operation: 'GET', result: 'cut' },
  );
  t.deepEqual(await source.list(), ['shoal-v@h']);
  t.true((await buffer(await source.read('shoal-v@h'))).toString() === texts.join(''));
  const denied = await t.throwsAsync((await openSource({ ...options, region: 'other' })).list(), {
    message: /403/,
  });
  t.false(denied.message.includes(KEYS.secret));
});

test('a failed multipart upload is aborted and leaves no object', async (t) => {
  const { open, objects, uploads } = await setUp(t);
  async function* broken(): AsyncGenerator<Uint8Array> {
    yield Buffer.alloc(9 << 20);
    throw new Error('the node is gone');
  }
  await t.throwsAsync(open('s3://shoal').putStream('v', broken(), never), {
    message: 'the node is gone',
  });
  await t.throwsAsync(open('s3://shoal').putStream('late-error', parts('a'), never), {
    message: /InternalError/,
  });
  t.deepEqual([objects.size, uploads.size], [0, 0]);
});

test('all parts of an upload except the last have the same size', async (t) => {
  const sizesOf = (count: number) =>
    Array.fromAsync(uploadParts(Readable.from([Buffer.alloc(count)]), 3), (part) => part.length);
  t.deepEqual(await sizesOf(29_999), [...Array(9_999).fill(3), 2]);
  t.is((await sizesOf(30_000)).length, 10_000);
  await t.throwsAsync(sizesOf(30_001), { message: /exceeds the 10000 parts/ });
  const { value } = await uploadParts(Readable.from([Buffer.alloc(64 << 20)])).next();
  t.true(value.length * 10_000 >= 484 * 2 ** 30);
});

const OPERATIONS = [
  'PUT',
  'GET list-type',
  'POST uploads',
  'PUT partNumber',
  'POST uploadId',
  'GET',
  'DELETE',
];
const TRANSIENT: Fault['result'][] = [
  'reset',
  'lost',
  [500, 'InternalError'],
  [502, ''],
  [503, 'SlowDown'],
  [429, 'TooManyRequests'],
  [400, 'RequestTimeout'],
  [409, 'ConditionalRequestConflict'],
];
for (const result of TRANSIENT) {
  test(`an S3 store retries each operation after the failure ${result}`, async (t) => {
    const { open, behavior, objects } = await setUp(t);
    const files = open('s3://shoal');
    behavior.faults = OPERATIONS.map((operation) => ({ operation, result }));
    await files.put('one', parts('first'), never);
    await files.putStream('two', parts('second'), never);
    t.is((await buffer(await files.read('two', never))).toString(), 'second');
    await files.remove('one', never);
    t.deepEqual([[...objects.keys()], behavior.faults], [['two'], []]);
  });
}

test('an S3 store retries a completion that fails after the status 200, and resumes a download', async (t) => {
  const { open, behavior } = await setUp(t);
  const files = open('s3://shoal');
  behavior.faults = [
    { operation: 'POST uploadId', result: [200, 'InternalError'] },
    ...Array<Fault>(7).fill({ operation: 'GET', result: 'cut' }),
  ];
  await files.putStream('v', parts('0123456789'), never);
  t.is((await buffer(await files.read('v', never))).toString(), '0123456789');
  t.deepEqual(behavior.faults, []);
});

test('an S3 store gives up after five attempts, and does not retry a permanent failure', async (t) => {
  const { open, behavior, delaysMs } = await setUp(t);
  await t.throwsAsync(open('s3://shoal', 'wrong').list('', never), { message: /403/ });
  t.deepEqual(delaysMs, []);
  behavior.faults = Array(5).fill({ operation: 'GET list-type', result: [503, 'SlowDown'] });
  await t.throwsAsync(open('s3://shoal').list('', never), { message: /503 \(SlowDown/ });
  t.deepEqual(delaysMs, [500, 1_000, 2_000, 4_000]);
});

test("a repeated upload does not take another writer's object for its own", async (t) => {
  const { open, behavior, objects } = await setUp(t);
  objects.set('v', Buffer.from('their'));
  Object.assign(behavior, { canList: false, faults: [{ operation: 'PUT', result: 'reset' }] });
  await t.throwsAsync(open('s3://shoal').put('v', parts('yours'), never), {
    code: 'already-exists',
  });
  behavior.faults = [
    { operation: 'PUT', result: 'lost' },
    { operation: 'GET', result: [403, 'AccessDenied'] },
  ];
  await t.throwsAsync(open('s3://shoal').put('w', parts('yours'), never), {
    code: 'unknown-outcome',
  });
});

for (const behavior of [
  { conditions: 'supported', canList: false },
  { conditions: 'ignored', canList: true },
  { conditions: 'rejected', canList: true },
] as const) {
  test(`an S3 store never replaces a backup if conditional writes are ${behavior.conditions}`, async (t) => {
    const the = await setUp(t);
    Object.assign(the.behavior, behavior);
    const files = the.open('s3://shoal');
    for (const method of ['putStream', 'put'] as const) {
      await files[method](method, parts('first'), never);
      await t.throwsAsync(files[method](method, parts('second'), never), {
        code: 'already-exists',
      });
      t.is(the.objects.get(method)?.toString(), 'first');
    }
    t.is(the.uploads.size, 0);
  });
}
