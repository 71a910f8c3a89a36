import test, { type ExecutionContext } from 'ava';
import { recallState } from '../../../manager/autoscaler/trial/state.ts';
import { emptyCounts } from '../../../manager/integrations/traffic/counts.ts';
import type { QueueState, TrafficReader } from '../../../manager/integrations/traffic/types.ts';
import { samplingOf } from '../../../manager/model/services/scaling.ts';
import type { Writer } from '../../../manager/store/types.ts';
import { type AutoscaleMetric, CapacityState } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { RouteSample } from '../../../shared/gen/shoal/v1/ingress.ts';
import { lead, PUBLISHED, readyTasks, scaledService } from './leader-fixture.ts';

const LATENCY: AutoscaleMetric = { name: '', kind: { $case: 'latency', value: { targetNs: 2e8 } } };
const REQUESTS: AutoscaleMetric = {
  name: '',
  kind: { $case: 'requests', value: { perReplica: 10 } },
};

type Options = Readonly<{
  replicas?: number;
  isPublished?: boolean;
  writer?: (writer: Writer) => Writer;
}>;

function routedService(metric: AutoscaleMetric, { replicas = 1, isPublished }: Options = {}) {
  return scaledService({
    replicas,
    autoscale: { min: 0, metrics: [metric], cooldownToZeroNs: 10e9 },
    spec: {
      labels: { 'shoal.http.host': 'shop.example.com' },
      ...(isPublished && { endpoint: { ports: PUBLISHED.ports } }),
    },
    endpoint: { virtualIps: PUBLISHED.virtualIps },
  });
}

async function start(t: ExecutionContext, metric: AutoscaleMetric, options: Options = {}) {
  const service = routedService(metric, options);
  const tasks = readyTasks(service, options.replicas ?? 1);
  const proxies = { isReporting: true, requestsPerSecond: 0, concurrent: 0 };
  let queue: QueueState | undefined;
  const traffic: TrafficReader = {
    queue: () => queue,
    recent(_id, windowMs) {
      const requests = (proxies.requestsPerSecond * windowMs) / 1000;
      const counts = { ...emptyCounts(), requests, arrived: requests };
      return proxies.isReporting ? { ...proxies, windowMs, errorsPerSecond: 0, counts } : undefined;
    },
  };
  const leader = await lead(t, [service], tasks, { ...options, traffic });
  return {
    proxies,
    replicas: () => leader.replicas(service.id),
    knock: () => leader.knock(service.id),
    message: () => leader.stored(service.id)?.records.at(-1)?.message,
    /** Reports a queue in front of tasks that work at their capacity. */
    enqueue(state: Pick<QueueState, 'waiting' | 'arrivedPerSecond' | 'answeredPerSecond'>) {
      queue = { ...state, nodes: 1, windowMs: 1_000, isSaturated: true };
      const routes = [RouteSample.fromPartial({ serviceId: service.id, queue })];
      const samples = { samples: [], knocks: [], proxy: { windowMs: 1_000, routes } };
      leader.autoscaler.report({ nodes: [{ nodeId: 'n1', ageMs: 0, samples }] });
    },
    async pass(seconds: number, directRequests = 0) {
      for (let second = 0; second < seconds; second++) {
        leader.sample(tasks, { requests: directRequests });
        await leader.clock.advance(1_000);
      }
    },
    advance: (ms: number) => leader.clock.advance(ms),
  };
}

for (const [name, metric, isPublished] of [
  ['latency', LATENCY, false],
  ['requests counted per task', REQUESTS, true],
] as const) {
  test(`${name}: an open WebSocket or silent proxies prevent scaling to zero`, async (t) => {
    const { proxies, pass, replicas } = await start(t, metric, { isPublished });
    proxies.concurrent = 1;
    await pass(30);
    t.is(replicas(), 1);
    Object.assign(proxies, { concurrent: 0, isReporting: false });
    await pass(30);
    t.is(replicas(), 1);
    proxies.isReporting = true;
    await pass(12);
    t.is(replicas(), 0);
  });
}

test('clients that bypass the proxies prevent scaling to zero', async (t) => {
  const { pass, replicas } = await start(t, LATENCY, { isPublished: true });
  await pass(30, 1);
  t.is(replicas(), 1);
  await pass(30);
  t.is(replicas(), 0);
});

test('agents count requests only if clients can bypass the proxies', (t) => {
  for (const metric of [LATENCY, REQUESTS]) {
    t.like(samplingOf(routedService(metric)), { requests: false });
    t.like(samplingOf(routedService(metric, { isPublished: true })), { requests: true });
  }
});

test('requests come from the proxies if there is no other path to the service', async (t) => {
  const { proxies, pass, replicas } = await start(t, REQUESTS);
  proxies.requestsPerSecond = 35;
  await pass(2);
  t.is(replicas(), 4);
});

test('a held request wakes the service, and a request that the proxy answers does not', async (t) => {
  const { proxies, pass, replicas, knock, advance } = await start(t, LATENCY, { replicas: 0 });
  Object.assign(proxies, { requestsPerSecond: 5, concurrent: 0.001 });
  await pass(5);
  t.is(replicas(), 0);
  knock();
  await advance(20);
  t.is(replicas(), 1);
});

test('a queue causes a decision at once, whose count the default rate policies do not limit', async (t) => {
  const { proxies, pass, replicas, enqueue, advance, message } = await start(t, LATENCY);
  proxies.requestsPerSecond = 5;
  await pass(3);
  await advance(100);
  enqueue({ waiting: 700, arrivedPerSecond: 700, answeredPerSecond: 100 });
  await advance(20);
  t.is(replicas(), 9);
  t.regex(message() ?? '', /; 700\/s \/ 75 % \/ 110\/s per task = 9 tasks: 1 -> 9$/);
});

test('a request that is held while the service is being scaled to zero wakes it in the next round', async (t) => {
  let knock: () => void = () => undefined;
  let hasRaced = false;
  const writer = (inner: Writer): Writer => ({
    write(actions, signal) {
      // A change of the count consists of the service and the decision.
      if (actions.length === 2 && !hasRaced) {
        hasRaced = true;
        knock();
      }
      return inner.write(actions, signal);
    },
  });
  const started = await start(t, LATENCY, { writer });
  knock = started.knock;
  for (let second = 0; second < 15 && !hasRaced; second++) await started.pass(1);
  t.true(hasRaced);
  await started.advance(20);
  t.is(started.replicas(), 1);
});

test('after the clock steps back, a trial is dropped and the learned limit is kept', (t) => {
  const state = CapacityState.fromPartial({
    metric: 'latency',
    limitRate: 50,
    trial: { startedAtMs: 9_000 },
  });
  t.is(recallState({ metrics: [state] }, 'latency', 2, 9_000), state);
  t.like(recallState({ metrics: [state] }, 'latency', 2, 1_000), {
    limitRate: 50,
    trial: undefined,
  });
});
