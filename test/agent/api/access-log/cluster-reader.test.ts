import test, { type ExecutionContext } from 'ava';
import {
  ClusterReader,
  type LogNode,
  type Targets,
} from '../../../../agent/api/access-log/cluster-reader.ts';
import { type NodeLog, remoteLog } from '../../../../agent/api/access-log/node-route.ts';
import type { AccessQuery } from '../../../../agent/api/access-log/query.ts';
import type { Call } from '../../../../agent/api/http/http.ts';
import { aborted } from '../../../../shared/async/abort.ts';
import type { Clock } from '../../../../shared/clock.ts';
import { TaskContainer } from '../../../../shared/gen/shoal/v1/control.ts';
import { systemClock } from '../../../../shared/io/system.ts';
import { until } from '../../../support/until.ts';
import { loggingNode, queryOf } from './fixture.ts';

/** Shortens the pauses of a follower, but not the timeout of a node. */
const QUICK: Clock = {
  now: () => systemClock.now(),
  monotonicMs: () => systemClock.monotonicMs(),
  after: (delayMs, fn) => systemClock.after(delayMs < 5_000 ? delayMs / 20 : delayMs, fn),
};

const nodeOf = (name: string, log: NodeLog | undefined, isProxy = true): LogNode => ({
  id: name,
  name,
  isProxy,
  log,
});

/** Starts a reader, and collects the paths and warnings that it returns. */
function start(
  t: ExecutionContext,
  targets: () => Targets,
  query: Partial<AccessQuery>,
  clock = QUICK,
) {
  const stop = new AbortController();
  const reader = new ClusterReader(
    { refresh: async () => targets(), clock },
    queryOf(query),
    targets(),
  );
  const seen: string[] = [];
  const done = (async () => {
    for await (const lines of reader.read(stop.signal)) {
      seen.push(
        ...lines.map((line) => ('Warning' in line ? line.Warning : `${line.Node}${line.Path}`)),
      );
    }
  })().then(
    () => undefined,
    (error: unknown) => error,
  );
  t.teardown(async () => {
    stop.abort();
    await done;
  });
  return {
    seen,
    done,
    sees: (text: string) => until(text, async () => seen.some((each) => each.includes(text))),
  };
}

test('nodes that are down, too old or silent are named', async (t) => {
  const old = remoteLog(
    { send: async () => ({ kind: 'empty', status: 404 }) },
    TaskContainer.create(),
    { api: 48 } as Call,
  );
  const silent: NodeLog = {
    async *read(_query, signal) {
      yield [];
      await aborted(signal);
      return '';
    },
  };
  const nodes = [
    nodeOf('down', undefined),
    nodeOf('old', old),
    nodeOf('silent', silent),
    nodeOf('no-proxy', undefined, false),
  ];
  const impatient = { ...QUICK, after: (_delayMs: number, fn: () => void) => QUICK.after(1, fn) };
  const { seen, done } = start(t, () => ({ nodes, serviceIds: undefined }), {}, impatient);
  await done;
  t.deepEqual(seen.sort(), [
    'cannot read the access log of node down: the node is down',
    'cannot read the access log of node old: the node runs an older version of Shoal: upgrade it',
    'cannot read the access log of node silent: no response within 10 s',
  ]);
});

test('a follower misses and repeats nothing while a node is unreachable', async (t) => {
  const node = loggingNode(t);
  let connection = new AbortController();
  const flaky: NodeLog = {
    async *read(query, signal) {
      const { signal: broken } = connection;
      broken.throwIfAborted();
      yield* node.log.read(query, AbortSignal.any([signal, broken]));
      throw broken.reason;
    },
  };
  const breaking: NodeLog = {
    read: (query, signal) => (query.follow ? flaky : node.log).read(query, signal),
  };
  node.request('/old');
  node.request('/0');
  const { seen, sees } = start(
    t,
    () => ({ nodes: [nodeOf('h2', breaking)], serviceIds: undefined }),
    { follow: true, tail: 1 },
  );
  await sees('/0');
  node.request('/1');
  await sees('/1');
  connection.abort(new Error('reset'));
  await sees('reset');
  await node.restart(() => node.request('/2'));
  connection = new AbortController();
  await sees('/2');
  t.deepEqual(seen, [
    ...['h2/0', 'h2/1', 'cannot read the access log of node h2: reset'],
    ...['the access log of node h2 is available again', 'h2/2'],
  ]);
});

test("a follower's scope is that of the current services, whatever a node sends", async (t) => {
  const { log, request } = loggingNode(t);
  const careless: NodeLog = {
    read: (query, signal) => log.read({ ...query, serviceIds: undefined }, signal),
  };
  let [serviceIds, refreshes] = [['a'], 0];
  const targets = () => {
    refreshes += 1;
    if (serviceIds.length === 0) throw new Error('the token was revoked');
    return { nodes: [nodeOf('h1', careless)], serviceIds };
  };
  const requests = (round: number) => {
    request(`/unrouted${round}`);
    for (const service of ['a', 'b']) request(`/${service}${round}`, { service });
  };
  requests(1);
  const { seen, sees, done } = start(t, targets, { follow: true });
  await sees('/a1');
  [serviceIds, refreshes] = [['b'], 0];
  await until('the new scope', async () => refreshes > 1);
  requests(2);
  await sees('/b2');
  serviceIds = [];
  t.like(await done, { message: 'the token was revoked' });
  t.deepEqual(seen, ['h1/a1', 'h1/b2']);
});
