// Uses canned replies from Redis 5 to 7. redis.real.test.ts tests against a real Redis 7.0.
import test from 'ava';
import {
  backlogOf,
  elementsOf,
  MAX_COUNT,
  masterOf,
  movedTo,
} from '../../../../manager/autoscaler/sources/redis.ts';
import type { RedisCall } from '../../../../manager/integrations/outbound/io/redis.ts';

/** Returns a fake server that replies by command name and records the requests. An unexpected command throws. */
function server(replies: Readonly<Record<string, unknown>>): { call: RedisCall; asked: string[] } {
  const asked: string[] = [];
  const call: RedisCall = async (command, ...args) => {
    asked.push([command, ...args].join(' '));
    if (!(command in replies)) throw new Error(`unexpected ${command}`);
    return replies[command];
  };
  return { call, asked };
}

for (const [type, command] of [
  ['list', 'LLEN'],
  ['zset', 'ZCARD'],
  ['set', 'SCARD'],
  ['hash', 'HLEN'],
] as const) {
  test(`the elements of a ${type} are counted by ${command}`, async (t) => {
    const { call, asked } = server({ TYPE: type, [command]: 12 });
    t.is(await elementsOf(call, 'jobs'), 12);
    t.deepEqual(asked, ['TYPE jobs', `${command} jobs`]);
  });
}

test('a missing key has no elements', async (t) => {
  t.is(await elementsOf(server({ TYPE: 'none' }).call, 'jobs'), 0);
});

for (const type of ['string', 'stream', 'ReJSON-RL']) {
  test(`reading the length of a ${type} is an error`, async (t) => {
    await t.throwsAsync(() => elementsOf(server({ TYPE: type }).call, 'jobs'), {
      code: 'failed-precondition',
      message: new RegExp(`key jobs is a ${type}`),
    });
  });
}

test('the backlog of a stream without a group is its length', async (t) => {
  t.is((await backlogOf(server({ TYPE: 'stream', XLEN: 9 }).call, 's', '')).value, 9);
});

test('a missing stream has no backlog, and a key of another type is an error', async (t) => {
  t.is((await backlogOf(server({ TYPE: 'none' }).call, 's', 'g')).value, 0);
  await t.throwsAsync(() => backlogOf(server({ TYPE: 'list' }).call, 's', 'g'), {
    message: /key s is a list, not a stream/,
  });
});

const group = (name: string, fields: Readonly<Record<string, unknown>>) => [
  ...['name', name, 'consumers', 1],
  ...Object.entries(fields).flat(),
];

test('the backlog of a group is its lag plus its unacknowledged entries', async (t) => {
  const { call } = server({
    TYPE: 'stream',
    XINFO: [
      group('other', { pending: 100, 'last-delivered-id': '1-0', 'entries-read': 1, lag: 100 }),
      group('g', { pending: 3, 'last-delivered-id': '5-0', 'entries-read': 5, lag: 4 }),
    ],
    XRANGE: [6, 7, 8, 9],
  });
  t.is((await backlogOf(call, 's', 'g')).value, 7);
});

test('the whole stream is the backlog while the group does not exist', async (t) => {
  t.is((await backlogOf(server({ TYPE: 'stream', XINFO: [], XLEN: 8 }).call, 's', 'g')).value, 8);
});

for (const [title, fields] of [
  ['older than 7.0', { pending: 2, 'last-delivered-id': '5-1' }],
  ['that cannot report it', { pending: 2, 'last-delivered-id': '5-1', lag: null }],
] as const) {
  test(`the lag of a server ${title} is counted, from the entry after the last delivered`, async (t) => {
    const { call, asked } = server({
      TYPE: 'stream',
      XINFO: [group('g', fields)],
      XRANGE: [1, 2, 3],
    });
    t.is((await backlogOf(call, 's', 'g')).value, 5);
    t.is(asked.at(-1), `XRANGE s 5-2 + COUNT ${MAX_COUNT}`);
  });
}

test('the entry after the last sequence of a millisecond is the first of the next', async (t) => {
  const { call, asked } = server({
    TYPE: 'stream',
    XINFO: [group('g', { pending: 0, 'last-delivered-id': '5-18446744073709551615' })],
    XRANGE: [],
  });
  t.is((await backlogOf(call, 's', 'g')).value, 0);
  t.regex(asked.at(-1) ?? '', /^XRANGE s 6-0 /);
});

for (const [title, replies] of [
  ['groups that are not an array', { TYPE: 'stream', XINFO: 'x' }],
  ['a group without pending entries', { TYPE: 'stream', XINFO: [group('g', {})] }],
  ['a non-numeric length', { TYPE: 'list', LLEN: 'many', XINFO: 1 }],
] as const) {
  test(`a reply with ${title} is an error, not 0`, async (t) => {
    const { call } = server(replies);
    const ask = replies.TYPE === 'list' ? elementsOf(call, 's') : backlogOf(call, 's', 'g');
    await t.throwsAsync(ask, { message: /unexpected response to Redis command/ });
  });
}

test('the location of a key is parsed from a cluster redirect, but not from other errors', (t) => {
  t.deepEqual(movedTo('MOVED 3999 127.0.0.1:6381'), { host: '127.0.0.1', port: 6381 });
  t.deepEqual(movedTo('MOVED 3999 ::1:6381'), { host: '::1', port: 6381 });
  t.deepEqual(movedTo('MOVED 3999 :6381'), { host: '', port: 6381 }, 'it does not know its own');
  t.is(movedTo('ASK 3999 127.0.0.1:6381'), undefined);
  t.is(movedTo('CLUSTERDOWN Hash slot not served'), undefined);
});

test('an unknown master name or a server that is not a Sentinel is an error', async (t) => {
  const { call } = server({ SENTINEL: ['10.0.0.1', '6379'] });
  t.deepEqual(await masterOf(call, 'db'), { host: '10.0.0.1', port: 6379 });
  await t.throwsAsync(masterOf(server({ SENTINEL: null }).call, 'db'), {
    message: /no master named db/,
  });
  await t.throwsAsync(masterOf(server({ SENTINEL: 'OK' }).call, 'db'), {
    message: /unexpected response/,
  });
});

test('a stream or a consumer group that does not exist is reported', async (t) => {
  const absent = async (replies: Parameters<typeof server>[0], group: string) =>
    (await backlogOf(server(replies).call, 's', group)).absent;
  t.deepEqual(await absent({ TYPE: 'none' }, 'g'), ['stream s', 'consumer group g']);
  t.deepEqual(await absent({ TYPE: 'stream', XINFO: [], XLEN: 0 }, 'g'), ['consumer group g']);
  t.deepEqual(await absent({ TYPE: 'stream', XLEN: 0 }, ''), []);
});
