import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { get, type IncomingMessage } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import test, { type ExecutionContext } from 'ava';
import { engineDispatch } from '../../../../../agent/api/engine/dispatch.ts';
import { EngineServer } from '../../../../../agent/api/engine/io/server.ts';
import { elementsText, jsonList } from '../../../../../agent/api/engine/lists/json-list.ts';
import type { Call } from '../../../../../agent/api/http/http.ts';
import { ShoalError } from '../../../../../shared/errors.ts';
import { silentLog } from '../../../../../shared/log.ts';

const LARGE = 'x'.repeat(200_000);

/** Serves the parts as a list, and returns a function that requests it. */
async function serve(t: ExecutionContext, parts: () => AsyncIterable<readonly unknown[]>) {
  const directory = await mkdtemp(join(tmpdir(), 'shoal-list-'));
  const socketPath = join(directory, 'api.sock');
  const list = (call: Call) => {
    call.reads.note(7);
    return jsonList(parts(), elementsText);
  };
  const dispatch = engineDispatch([['GET /tasks', list]]);
  // The budget fits one stalled list, but not two.
  const server = new EngineServer(dispatch, {
    socketPath,
    log: silentLog,
    mostHeldBytes: 2_500_000,
  });
  await server.listen();
  t.teardown(async () => {
    await server.close();
    await rm(directory, { recursive: true });
  });
  return async () => {
    const [response] = await once(get({ socketPath, path: '/tasks', agent: false }), 'response');
    return response as IncomingMessage;
  };
}

async function* partsOf(parts: readonly unknown[][], error?: Error) {
  yield* parts;
  if (error !== undefined) throw error;
}

/** Returns endless parts, and a promise that resolves when one of their readers has stopped. */
function endless() {
  const { promise, resolve } = Promise.withResolvers<void>();
  async function* parts() {
    try {
      for (;;) yield [LARGE];
    } finally {
      resolve();
    }
  }
  return { parts, stopped: promise };
}

for (const [title, parts, isStreamed] of [
  ['an empty list', [], false],
  ['a short list', [[], [1, 'é'], [], [{ a: [] }]], false],
  ['a long list', [[LARGE], [LARGE, 1], [LARGE], [], [2], [LARGE]], true],
] satisfies [string, unknown[][], boolean][]) {
  test(`${title} is one JSON array with the index of the read`, async (t) => {
    const response = await (await serve(t, () => partsOf(parts)))();
    t.is(await text(response), `${JSON.stringify(parts.flat())}\n`);
    t.is(response.headers['shoal-index'], '7');
    t.is(response.headers['content-type'], 'application/json');
    t.is(response.headers['content-length'] === undefined, isStreamed);
  });
}

test('an early failure is an error response', async (t) => {
  const request = await serve(t, () => partsOf([[1]], new ShoalError('unavailable', 'no leader')));
  const response = await request();
  t.is(response.statusCode, 503);
  t.deepEqual(JSON.parse(await text(response)), { message: 'no leader' });
});

test('a late failure aborts the response before the closing bracket', async (t) => {
  const request = await serve(t, () => partsOf([[LARGE], [LARGE], [LARGE]], new Error('lost')));
  const response = await request();
  let body = '';
  await t.throwsAsync(
    async () => {
      for await (const chunk of response) body += chunk;
    },
    { code: 'ECONNRESET' },
  );
  t.false(body.includes(']'));
});

test('a list is read at the pace of the client, and stops when the client leaves', async (t) => {
  const { parts, stopped } = endless();
  const response = await (await serve(t, parts))();
  response.destroy();
  await t.notThrowsAsync(stopped);
});

test('the memory of a stalled list is estimated from its largest part so far', async (t) => {
  const small = Array.from({ length: 12 }, () => ['x'.repeat(50_000)]);
  const reply = await jsonList(partsOf([...small, ['x'.repeat(1_000_000)], [1]]), elementsText);
  if (reply.kind !== 'stream') throw new Error('expected a streamed list');
  t.is(reply.heldBytes?.(), 1 << 20);
  await Array.fromAsync(reply.chunks);
  t.is(reply.heldBytes?.(), 8 * 1_000_002);
});

test('a stalled list is closed when the buffer budget is exceeded', async (t) => {
  const { parts, stopped } = endless();
  const request = await serve(t, parts);
  const responses = [await request(), await request()];
  for (const response of responses) response.on('error', () => undefined);
  await t.notThrowsAsync(stopped);
  for (const response of responses) response.destroy();
});
