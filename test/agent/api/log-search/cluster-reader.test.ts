import test, { type ExecutionContext } from 'ava';
import type { AccessQuery } from '../../../../agent/api/access-log/query.ts';
import type { AccessRecord } from '../../../../agent/api/access-log/records.ts';
import {
  ACCESS_LOG_ENDPOINT,
  ACCESS_LOG_KIND,
  type NodeAccessLog,
} from '../../../../agent/api/access-log/routes.ts';
import type { Call } from '../../../../agent/api/http/http.ts';
import {
  ClusterReader,
  type LogNode,
  type Targets,
} from '../../../../agent/api/log-search/cluster-reader.ts';
import { remoteLog } from '../../../../agent/api/log-search/node-route.ts';
import { aborted } from '../../../../shared/async/abort.ts';
import type { Clock } from '../../../../shared/clock.ts';
import { TaskContainer } from '../../../../shared/gen/shoal/v1/control.ts';
import { systemClock } from '../../../../shared/io/system.ts';
import { until } from '../../../support/until.ts';
import { loggingNode, queryOf } from '../access-log/fixture.ts';

/** Shortens the pauses of a follower, but not the timeout of a node. */
const QUICK: Clock = {
  now: () => systemClock.now(),
  monotonicMs: () => systemClock.monotonicMs(),
  after: (delayMs, fn) => systemClock.after(delayMs < 5_000 ? delayMs / 20 : delayMs, fn),
};

const nodeOf = (
  name: string,
  log: NodeAccessLog | undefined,
  isRequired = true,
): LogNode<AccessQuery, AccessRecord> => ({
  id: name,
  name,
  isRequired,
  log,
});

/** Starts a reader, and collects the paths and warnings that it returns. */
function start(
  t: ExecutionContext,
  targets: () => Targets<AccessQuery, AccessRecord>,
  query: Partial<AccessQuery>,
  clock = QUICK,
) {
  const stop = new AbortController();
  const reader = new ClusterReader(
    { kind: ACCESS_LOG_KIND, refresh: async () => targets(), clock },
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

test('nodes that are down, failing or silent are named', async (t) => {
  const failing = remoteLog<AccessQuery, AccessRecord>(
    ACCESS_LOG_ENDPOINT,
    { send: async () => ({ kind: 'empty', status: 500 }) },
    TaskContainer.create(),
    { api: 48 } as Call,
  );
  const silent: NodeAccessLog = {
    async *read(_query, signal) {
      yield [];
      await aborted(signal);
      return '';
    },
  };
  const nodes = [
    nodeOf('down', undefined),
    nodeOf('failing', failing),
    nodeOf('silent', silent),
    nodeOf('no-proxy', undefined, false),
  ];
  const impatient = { ...QUICK, after: (_delayMs: number, fn: () => void) => QUICK.after(1, fn) };
  const { seen, done } = start(t, () => ({ nodes, scope: {} }), {}, impatient);
  await done;
  t.deepEqual(seen.sort(), [
    'cannot read the access log of node down: the node is down',
    'cannot read the access log of node failing: the node responded with status 500',
    'cannot read the access log of node silent: no response within 10 s',
  ]);
});

test('a follower misses and repeats nothing while a node is unreachable', async (t) => {
  const node = loggingNode(t);
  let connection = new AbortController();
  const flaky: NodeAccessLog = {
    async *read(query, signal) {
      const { signal: broken } = connection;
      broken.throwIfAborted();
      yield* node.log.read(query, AbortSignal.any([signal, broken]));
      throw broken.reason;
    },
  };
  const breaking: NodeAccessLog = {
    read: (query, signal) => (query.follow ? flaky : node.log).read(query, signal),
  };
  node.request('/old');
  node.request('/0');
  const { seen, sees } = start(t, () => ({ nodes: [nodeOf('h2', breaking)], scope: {} }), {
    follow: true,
    tail: 1,
  });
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
  const careless: NodeAccessLog = {
    read: (query, signal) => log.read({ ...query, serviceIds: undefined }, signal),
  };
  let [serviceIds, refreshes] = [['a'], 0];
  const targets = () => {
    refreshes += 1;
    if (serviceIds.length === 0) throw new Error('the token was revoked');
    return { nodes: [nodeOf('h1', careless)], scope: { serviceIds } };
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
