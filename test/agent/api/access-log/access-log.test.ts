import {
  appendFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
} from 'node:fs';
import test from 'ava';
import { DropCounter } from '../../../../agent/api/access-log/drop-counter.ts';
import { AccessStore } from '../../../../agent/api/access-log/io/store.ts';
import type { AccessQuery } from '../../../../agent/api/access-log/query.ts';
import { type AccessRecord, isDrop } from '../../../../agent/api/access-log/records.ts';
import type { NodeAccessLog } from '../../../../agent/api/access-log/routes.ts';
import { timeText } from '../../../../agent/api/log-search/order.ts';
import { LogForwarders } from '../../../../agent/containers/log-drivers/forwarders.ts';
import { systemClock, systemRandom } from '../../../../shared/io/system.ts';
import { silentLog } from '../../../../shared/log.ts';
import { until } from '../../../support/until.ts';
import {
  LOGGING,
  loggingNode,
  queryOf,
  readAll,
  requestLine,
  temporaryDirectory,
} from './fixture.ts';

const summary = (record: AccessRecord) => (isDrop(record) ? record.Dropped : record.Path);
const paths = async (log: NodeAccessLog, query?: Partial<AccessQuery>) =>
  (await readAll(log, query)).map(summary);

test('lines are read once, across rotations of the spool and restarts', async (t) => {
  const node = loggingNode(t);
  node.request('/0');
  t.deepEqual(await paths(node.log), ['/0']);
  const split = requestLine(1, '/1');
  appendFileSync(node.spool, split.slice(0, 50));
  t.deepEqual(await paths(node.log), ['/0']);
  await node.restart(() => {
    renameSync(node.spool, `${node.spool}.1`);
    appendFileSync(node.spool, split.slice(50));
    node.lose(1);
    node.request('/2');
  });
  t.deepEqual(await paths(node.log), ['/0', '/1', '/2']);
  await node.restart(() => node.request('/3'));
  t.deepEqual(await paths(node.log), ['/0', '/1', '/2', '/3']);
});

test('lines that were lost during a restart are counted', async (t) => {
  const node = loggingNode(t);
  node.request('/first', { service: 'web' });
  await readAll(node.log);
  await node.restart(() => {
    node.lose(40);
    node.request('/last', { service: 'web' });
  });
  t.deepEqual(await paths(node.log, { serviceIds: ['web'] }), ['/first', '/last', 40]);
});

test('lines that arrive out of order or with one number are not counted as lost', (t) => {
  const counter = new DropCounter();
  const period = (...numbers: number[]) => {
    for (const number of numbers) counter.note('a', number);
    return counter.take(true);
  };
  t.deepEqual([period(0, 2), period(1, 3, 3, 5), period(9), period(), period()], [0, 0, 0, 3, 0]);
});

test('lines that cannot be stored are reported, and other services are unaffected', async (t) => {
  const { log, directory, request } = loggingNode(t);
  await readAll(log);
  mkdirSync(`${directory}/access-log/services/web/log`, { recursive: true });
  request('/lost', { service: 'web' });
  request('/kept', { service: 'api' });
  t.deepEqual(await paths(log), ['/kept', 1]);
});

test('a follower receives the stored and then the new lines, each once', async (t) => {
  const { log, request } = loggingNode(t);
  const stop = new AbortController();
  t.teardown(() => stop.abort());
  request('/0');
  const seen: AccessRecord[] = [];
  for await (const records of log.read(queryOf({ follow: true }), stop.signal)) {
    seen.push(...records);
    if (seen.length === 3) break;
    if (records.length > 0) request(`/${seen.length}`, { atMs: Date.now() - 1000 });
  }
  t.deepEqual(seen.map(summary), ['/0', '/1', '/2']);
  t.deepEqual(await paths(log, { after: seen[1]?.Time ?? '' }), ['/2']);
});

test('a log driver receives the entries, and a stalled one delays nothing', async (t) => {
  const sent: string[] = [];
  const receiver = Promise.withResolvers<void>();
  const forwarders = new LogForwarders({
    destination: ({ logOptions }) => ({
      encode: ({ data }) => [
        Buffer.from(`${logOptions?.tag} ${JSON.parse(Buffer.from(data).toString()).Path}`),
      ],
      transport: {
        send: (packets) => receiver.promise.then(() => void sent.push(...packets.map(String))),
      },
    }),
    clock: systemClock,
    random: systemRandom,
    log: silentLog,
  });
  const defaults = { logDriver: 'syslog', logOptions: { tag: 'of-the-host' } };
  const { log, directory, request } = loggingNode(t, { forwarders, defaults });
  t.teardown(() => forwarders.close());
  log.update({ settings: { ...LOGGING, accessLogDriver: 'syslog' }, services: new Map() });
  for (const count of [1, 2]) {
    request(`/${count}`);
    t.is((await readAll(log)).length, count);
  }
  receiver.resolve();
  await until('both entries', async () => sent.length === 2);
  t.deepEqual(sent, ['of-the-host /1', 'of-the-host /2']);
  await log.remove();
  t.false(existsSync(`${directory}/access-log`));
});

const entryAt = (time: number, ServiceID: string) => ({
  Time: timeText(BigInt(time)),
  Node: 'h1',
  ServiceID,
  Path: `/${time}`,
  Status: time % 10 === 0 ? 500 : 200,
});

async function stored(store: AccessStore, query: Partial<AccessQuery>) {
  return (await Array.fromAsync(store.read(queryOf({ until: '9999', ...query }))))
    .flat()
    .map(summary);
}

test('a busy service stays within the limit without erasing the log of a quiet one', async (t) => {
  const directory = temporaryDirectory(t);
  const limits = { totalBytes: 400_000, minFileBytes: 1000, logs: 10 };
  const store = await AccessStore.open(directory, limits);
  await store.append([entryAt(1, 'quiet')], () => t.fail());
  for (let time = 100; time < 10_000; time += 100) {
    await store.append(
      Array.from({ length: 100 }, (_, n) => entryAt(time + n, n % 7 ? 'busy' : 'other')),
      () => t.fail(),
    );
  }
  const sizes = readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => statSync(`${parentPath}/${name}`).size);
  t.true(sizes.reduce((a, b) => a + b) <= limits.totalBytes);

  t.is((await stored(store, { follow: true, after: timeText(100n) }))[0], 0);
  t.is((await stored(store, { follow: true, after: timeText(9900n) }))[0], '/9901');

  const reopened = await AccessStore.open(directory, limits);
  t.deepEqual(await stored(reopened, { serviceIds: ['quiet'] }), ['/1']);
  const all = await stored(reopened, {});
  t.deepEqual(
    all.slice(-800),
    Array.from({ length: 800 }, (_, n) => `/${9200 + n}`),
  );
  for (const tail of [1, 7, 900, 10_000])
    t.deepEqual(await stored(reopened, { tail }), all.slice(-tail));
  t.deepEqual(await stored(reopened, { tail: 2, filters: { status: ['5xx'] } }), [
    '/9980',
    '/9990',
  ]);
  t.deepEqual(await stored(reopened, { after: timeText(9500n), until: timeText(9502n) }), [
    '/9501',
    '/9502',
  ]);
});

test('the log that was written least recently is removed when there are too many', async (t) => {
  const directory = temporaryDirectory(t);
  const store = await AccessStore.open(directory, { totalBytes: 1e6, minFileBytes: 1e3, logs: 2 });
  await store.append([entryAt(1, 'a'), entryAt(2, 'b'), entryAt(3, 'a'), entryAt(4, 'c')], () =>
    t.fail(),
  );
  t.deepEqual(readdirSync(directory).sort(), ['a', 'c']);
});

test('a line that a crash cut off does not damage the next one', async (t) => {
  const directory = temporaryDirectory(t);
  await (await AccessStore.open(directory)).append([entryAt(1, 'a')], () => t.fail());
  appendFileSync(`${directory}/a/log`, `${timeText(2n)} stdout F {"Time":`);
  const store = await AccessStore.open(directory);
  await store.append([entryAt(3, 'a')], () => t.fail());
  t.deepEqual(await stored(store, {}), ['/1', '/3']);
});

test('the log continues after its directory was deleted', async (t) => {
  const { log, directory, request } = loggingNode(t);
  request('/0');
  await readAll(log);
  rmSync(`${directory}/access-log`, { recursive: true });
  request('/1');
  await readAll(log);
  request('/2');
  t.true((await paths(log)).includes('/2'));
});
