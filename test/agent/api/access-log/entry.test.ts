import test from 'ava';
import { entryOf } from '../../../../agent/api/access-log/entry.ts';
import { KnownNames } from '../../../../agent/api/access-log/names.ts';
import { parseRequestLine } from '../../../../agent/network/proxy/haproxy/access-log.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { serviceOf } from '../../network/proxy/haproxy/updates.ts';
import { requestLine } from './fixture.ts';

const NAMES = { node: 'h1', service: () => undefined, task: () => undefined };

function entryFor(text: string) {
  const line = parseRequestLine(text.trimEnd());
  return line && entryOf(line, 'now', NAMES);
}

test('values and unusual names of query parameters are omitted', (t) => {
  for (const [query, expected] of [
    ['', undefined],
    ['a=v&items[0]=v', 'a=***&items[0]=***'],
    ['hunter2', '***'],
    ['hunter2=&hunter==&hunter==v', '***&***&***'],
    [`${'hunter2'.repeat(5)}=v`, '***'],
    ['a=v&=v&&b', 'a=***&***&***&***'],
  ] as const) {
    t.is(entryFor(requestLine(0, '/', { query }))?.Query, expected, query);
  }
});

test('a referer keeps only its scheme, host and path', (t) => {
  for (const [referer, expected] of [
    ['https://a.test/x#access_token=hunter2', 'https://a.test/x'],
    ['https://ann:hun@ter2@a.test/x;sid=hunter2/y', 'https://a.test/x;***/y'],
    ['https://a.test/@ann', 'https://a.test/@ann'],
    ['https://ann:hunter2', undefined],
    ['hunter2', undefined],
  ] as const) {
    t.is(entryFor(requestLine(0, '/', { referer }))?.Referer, expected, referer);
  }
});

test('an owner that is no service ID does not name a directory', (t) => {
  t.is(entryFor(requestLine(0, '/', { service: '../../etc' }))?.ServiceID, undefined);
});

test('the beginning of one line and the end of another are not an entry', (t) => {
  const [first, second] = [1, 2].map((n) => requestLine(n, '/', { atMs: 1_800_000_000_000 + n }));
  t.is(entryFor(`${first?.slice(0, 60)}${second?.slice(60)}`), undefined);
});

test('any bytes of a client, and any damage to a line, give printable ASCII', (t) => {
  const random = new SeededRandom(1);
  const bytes = (length: number) => Buffer.from(random.bytes(length)).toString('latin1');
  for (let round = 0; round < 2000; round++) {
    const sent = {
      query: bytes(20),
      referer: `http://${bytes(9)}/${bytes(9)}`,
      userAgent: bytes(20),
    };
    const line = requestLine(round, `/${bytes(30)}`, sent);
    t.regex(JSON.stringify(entryFor(line)), /^\{[ -[\]-~]*(\\\\[ -[\]-~]*)*\}$/);
    const at = (random.bytes(1)[0] ?? 0) % line.length;
    const damaged = entryFor(line.slice(0, at) + bytes(2) + line.slice(at + 2));
    t.regex(JSON.stringify(damaged ?? {}), /^[ -~]+$/);
  }
});

test('a request is not attributed to a task that received its address later', (t) => {
  const names = new KnownNames();
  const update = (taskId: string, nowMs: number) =>
    names.update(
      new Map([['s', { ...serviceOf([]), backends: new Map([[taskId, '10.0.0.2']]) }]]),
      nowMs,
    );
  update('old', 100);
  t.is(names.task('s', '10.0.0.2', 50), 'old');
  update('new', 200);
  update('new', 300);
  t.deepEqual(
    [150, 250].map((startMs) => names.task('s', '10.0.0.2', startMs)),
    [undefined, 'new'],
  );
});
