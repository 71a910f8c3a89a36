// Runs the traffic monitor and the rules together, with a proxy that reports every second and a site that can fail.
import test, { type ExecutionContext } from 'ava';
import { TrafficMonitor } from '../../../manager/integrations/traffic/monitor.ts';
import { listRoutes, withVisits } from '../../../manager/integrations/traffic/route-status.ts';
import { createAction, updateAction } from '../../../manager/store/tables.ts';
import { sleepOrAbort } from '../../../shared/clock.ts';
import type { RouteSample } from '../../../shared/gen/shoal/v1/ingress.ts';
import { OverlayReach, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { silentLog } from '../../../shared/log.ts';
import { problemOf } from '../../../shared/problems/problem.ts';
import { FEATURES } from '../../../shared/version-gates/table.ts';
import type { NodeGet } from '../../../shared/volumes/node-report.ts';
import {
  clusterFixture,
  networkFixture,
  nodeFixture,
  serviceFixture,
  taskOf,
} from '../../support/objects.ts';
import { trackProblems } from '../../support/problems.ts';
import { storeFixture } from '../../support/store.ts';
import { abandonedRequests, routeSample } from '../../support/traffic.ts';

type Requests = Partial<RouteSample>;
type SentProbe = { Path: string; Address: string; Headers: { Value: string }[] };

const FAILED = { requests: 1, errors: 1 };
const DOWN = /^route-down critical: the last requests to shop\.test\/ have all failed/;

async function site(t: ExecutionContext, options: Record<string, string> = {}, replicas = 1) {
  const labels = Object.fromEntries(
    Object.entries({ ...(!options.internal && { host: 'shop.test' }), ...options }).map(
      ([key, value]) => [`shoal.http.${key}`, value],
    ),
  );
  const mode = { $case: 'replicated', value: { replicas } } as const;
  const service = serviceFixture({ id: 'web', spec: { name: 'web', labels, mode } });
  const task = taskOf(service, {
    nodeId: 'h1',
    status: { state: TaskState.RUNNING, healthy: true },
    networks: [{ networkId: 'ingress', addresses: ['10.0.0.5/24'] }],
  });
  const fixture = await storeFixture({
    cluster: [clusterFixture()],
    node: [nodeFixture({ id: 'h1', description: { hostname: 'h1', features: [...FEATURES] } })],
    network: [networkFixture({ id: 'ingress', spec: { name: 'ingress', ingress: true } })],
    service: [service],
    task: replicas > 0 ? [task] : [],
  });
  const { store, clock, writer } = fixture;
  const app = {
    status: 500,
    delayMs: 0,
    probes: [] as SentProbe[],
    /** The tasks that the proxy avoids. */
    unresponsive: [] as string[],
    /** Without a result, the node returns only `status`. */
    page: (_probe: SentProbe): object | undefined => undefined,
  };
  const getFromNode: NodeGet = async (_node, target, signal) => {
    const sent = JSON.parse(new URLSearchParams(target.split('?')[1]).get('probe') ?? '');
    app.probes.push(sent);
    if (app.delayMs > 0) await sleepOrAbort(clock, app.delayMs, signal);
    return {
      status: 200,
      chunks: ReadableStream.from([JSON.stringify(app.page(sent) ?? { Status: app.status })]),
    };
  };
  const traffic = new TrafficMonitor({ store, clock, log: silentLog, getFromNode });
  const lead = () => {
    const term = new AbortController();
    const running = [traffic.run(term.signal), trackProblems({ ...fixture, traffic }, term.signal)];
    return () => {
      term.abort();
      return Promise.all(running);
    };
  };
  let resign = lead();
  t.teardown(() => resign());
  const problems = () =>
    [...store.sorted('alert')]
      .map(problemOf)
      .map(({ kind, severity, cause }) => `${kind} ${severity}: ${cause}`)
      .join('\n');
  /** Returns the problems after each second. */
  const run = async (seconds: number, each: (second: number) => Requests | false = () => false) => {
    const seen: string[] = [];
    for (let second = 0; second < seconds; second++) {
      const requests = each(second);
      const proxy = {
        windowMs: 1_000,
        routes: requests ? [routeSample(requests)] : [],
        unresponsive: { taskIds: app.unresponsive },
      };
      traffic.report({
        nodes: [{ nodeId: 'h1', ageMs: 0, samples: { samples: [], knocks: [], proxy } }],
      });
      await clock.advance(1_000);
      seen.push(problems());
    }
    return seen;
  };
  const elect = async () => {
    await resign();
    resign = lead();
  };
  const deploy = () => {
    const stored = store.get('service', 'web') ?? service;
    const specVersion = stored.specVersion + 1;
    return writer.write([updateAction('service', { ...stored, specVersion })]);
  };
  const probe = () =>
    withVisits(store, traffic, listRoutes(store, traffic), ['web'], new AbortController().signal);
  return { app, run, problems, elect, deploy, probe, store, writer, task, clock };
}

const distinct = (seen: readonly string[]) => seen.filter((one, at) => one !== seen[at - 1]);

test('with steady traffic, a failing site is critical within a minute, until a request succeeds', async (t) => {
  const { run, problems } = await site(t);
  await run(50, () => FAILED);
  t.regex(problems(), DOWN);
  t.regex(problems(), /and GET \/ gets status 500$/);
  t.is(distinct(await run(600, () => FAILED)).length, 1, 'route-errors does not repeat it');
  await run(10, () => ({ requests: 1 }));
  t.is(problems(), '');
});

test('the probes of a failing site keep their interval between the samples of idle proxies', async (t) => {
  const { app, run, clock } = await site(t);
  await run(50, () => FAILED);
  const before = app.probes.length;
  await clock.advance(30_000);
  t.is(app.probes.length - before, 3);
});

test('a task that a proxy avoids is a problem, also under a new leader, until the reports end', async (t) => {
  const { app, run, problems, elect, task } = await site(t);
  app.unresponsive = [task.id, 'unknown'];
  await run(3);
  const problem = problems();
  t.regex(problem, /^task-unresponsive warning: .* does not respond while others do: web\.1$/);
  await elect();
  t.deepEqual(distinct(await run(60)), [problem]);
  app.unresponsive = [];
  await run(20);
  t.is(problems(), '');
});

test('if a proxy has no paths to the tasks, the remedy names its node', async (t) => {
  const { run, store, writer } = await site(t);
  const description = {
    hostname: 'h3',
    features: [...FEATURES],
    overlayReach: OverlayReach.UNREACHABLE,
  };
  await writer.write([createAction('node', nodeFixture({ id: 'h3', description }))]);
  await run(50, () => FAILED);
  const down = [...store.all('alert')].map(problemOf).find(({ kind }) => kind === 'route-down');
  t.regex(down?.remedy ?? '', /^the proxy of h3 cannot reach the tasks/);
});

test('without traffic, the third visitor starts the problem, and a probe ends it', async (t) => {
  const { app, run, problems, elect } = await site(t, { path: '/', probe: '/health' });
  t.deepEqual(distinct(await run(1_200, (second) => second % 600 === 0 && FAILED)), ['']);
  t.deepEqual(app.probes, []);
  await run(50, (second) => second === 0 && FAILED);
  t.regex(problems(), DOWN);
  t.like(app.probes[0], { Path: '/health', Address: '10.0.0.5' });
  await elect();
  t.is(distinct(await run(120)).length, 1, 'a new leader keeps the problem');
  app.status = 404;
  await run(20);
  t.is(problems(), '');
  const probes = app.probes.length;
  await run(120);
  t.is(app.probes.length, probes, 'the probes end with the problem');
});

test('a probe that passes while visitors fail neither hides the problem nor makes it flap', async (t) => {
  for (const interval of [1, 40]) {
    const { app, run, problems, deploy } = await site(t);
    app.status = 200;
    const seen = distinct(await run(600, (second) => second % interval === 0 && FAILED));
    t.is(seen.length, 2, seen.join());
    t.regex(problems(), DOWN);
    await deploy();
    await run(20);
    t.is(problems(), '');
  }
});

test('a site that never responds is critical, but open streams are not', async (t) => {
  const { app, run, problems } = await site(t);
  app.status = 200;
  t.deepEqual(distinct(await run(120, () => ({ unanswered: 1 }))), ['']);
  app.status = 0;
  await run(59, () => ({ unanswered: 1 }));
  t.regex(problems(), /^route-down critical: .* gets no response within 10 s$/);
});

test('a site that responds only after its visitors have left is critical, until one is served', async (t) => {
  const { app, run, problems } = await site(t);
  Object.assign(app, { status: 200, delayMs: 6_000 });
  const overload = () => ({ unanswered: 30, abandoned: abandonedRequests(30, 2_000) });
  await run(50, overload);
  t.regex(problems(), /^route-down critical: .* a probe takes longer than the clients wait$/);
  t.is(distinct(await run(600, overload)).length, 1);
  await run(40, () => ({ requests: 30 }));
  t.is(problems(), '');
});

test('abandoned requests are a warning if the probe passes, or a few requests are served', async (t) => {
  for (const [requests, clients] of [
    [0, 1],
    [1, 30],
  ] as const) {
    const { app, run, problems } = await site(t);
    app.status = 200;
    const seen = await run(400, () => ({
      requests,
      abandoned: abandonedRequests(30, 2_000, clients),
    }));
    t.deepEqual(distinct(seen), [
      '',
      'route-errors warning: clients abandon nearly all requests to shop.test/ before the response',
    ]);
    await run(70, () => ({ requests: 30 }));
    t.is(problems(), '');
  }
});

test('a queue that rejects visitors is named within seconds, until it stops', async (t) => {
  const { app, run, problems } = await site(t);
  app.status = 200;
  const overload = (rejected: number) => () => ({
    requests: 200,
    errors: rejected,
    queue: { waiting: 20, rejected, isSaturated: true },
  });
  t.deepEqual(distinct(await run(60, overload(1))), ['']);
  await run(20, overload(100));
  t.regex(problems(), /^requests-rejected warning: the request queue of shop\.test\/ rejects/);
  await run(45, () => ({ requests: 100 }));
  t.is(problems(), '');
});

test('static files do not hide failing pages, and a few errors among them raise nothing', async (t) => {
  const { run, problems } = await site(t);
  await run(400, () => ({ requests: 1_000, staticFiles: 998, errors: 2 }));
  t.is(problems(), '');
  await run(400, () => ({ requests: 100, staticFiles: 96, errors: 4 }));
  t.regex(problems(), /^route-errors warning/);
});

test('long polls, visitors who leave early and one client among served ones raise nothing', async (t) => {
  for (const sample of [
    { unanswered: 5, abandoned: abandonedRequests(5, 30_000, 5) },
    { unanswered: 5, abandoned: abandonedRequests(5, 300, 5) },
    { requests: 1, unanswered: 100, abandoned: abandonedRequests(100, 2_000) },
  ]) {
    const { app, run } = await site(t);
    Object.assign(app, { status: 200, delayMs: 500 });
    t.deepEqual(distinct(await run(400, () => sample)), ['']);
  }
});

test('occasional errors, a short outage and zero replicas raise nothing', async (t) => {
  const healthy = await site(t);
  healthy.app.status = 200;
  const sometimes = (second: number) => ({ requests: 1, errors: Number(second % 120 < 3) });
  t.deepEqual(distinct(await healthy.run(600, sometimes)), ['']);
  t.deepEqual(
    distinct(await healthy.run(120, (second) => second < 2 && { requests: 5, errors: 5 })),
    [''],
  );
  const stopped = await site(t, {}, 0);
  t.deepEqual(distinct(await stopped.run(120, () => FAILED)), ['']);
  t.deepEqual(stopped.app.probes, []);
});

test('a route without probes is judged by its visitors alone', async (t) => {
  const { app, run, problems, probe } = await site(t, { probe: 'false' });
  await run(50, (second) => second < 3 && FAILED);
  t.regex(problems(), DOWN);
  t.is((await probe()).routes[0]?.probeError, undefined);
  await run(10, () => ({ requests: 1 }));
  t.is(problems(), '');
  t.deepEqual(app.probes, []);
});

test('a failed visit is a warning on every leader, until a probe succeeds', async (t) => {
  const { app, run, probe, elect, problems } = await site(t, {
    path: '/api/v1',
    'strip-prefix': '/api',
  });
  const [{ routes }] = await Promise.all([probe(), run(5)]);
  t.is(routes[0]?.probeError, 'GET /v1 gets status 500');
  t.is(app.probes.length, 3);
  await elect();
  t.deepEqual(distinct(await run(120)), [
    'route-visit-failed warning: shop.test/api/v1 does not work: GET /v1 gets status 500',
  ]);
  app.status = 200;
  await run(15);
  t.is(problems(), '');
  const probes = app.probes.length;
  await run(120);
  t.is(app.probes.length, probes, 'the probes end with the problem');
});

test('a status of 400 stays a problem while visitors get it too, and ends when one is served', async (t) => {
  const { app, run, probe, problems } = await site(t);
  app.status = 400;
  await probe();
  await run(120, () => ({ requests: 1, inconclusive: 1, unanswered: 1 }));
  t.is(problems(), 'route-visit-failed warning: shop.test does not work: GET / gets status 400');
  await run(30, (second) => second === 0 && { requests: 1 });
  t.is(problems(), '');
});

test('a visit of an internal route reports another protocol, but no rejected host name', async (t) => {
  const { app, run, probe, problems } = await site(t, { internal: 'true', port: '50051' });
  app.status = 400;
  t.like((await probe()).visits[0], { address: 'web:50051', status: 400, error: undefined });
  app.status = 502;
  await Promise.all([probe(), run(30)]);
  t.regex(problems(), /^route-visit-failed warning: web:50051 does not work: .*"protocol: grpc"/m);
});

test('a status of 401, 403 or 404 is only reported, and a stopped service is not visited', async (t) => {
  const { app, run, probe } = await site(t);
  for (app.status of [401, 403, 404]) {
    t.like((await probe()).visits[0], { status: app.status, error: undefined });
    t.deepEqual(distinct(await run(5)), ['']);
  }
  const stopped = await site(t, {}, 0);
  t.deepEqual([(await stopped.probe()).visits, stopped.app.probes], [[], []]);
});

test('a visit follows only the redirects within its route', async (t) => {
  const { app, probe } = await site(t, { path: '/shop', 'strip-prefix': '/shop' });
  const visit = async (Location: string) => {
    app.probes = [];
    app.page = ({ Path }) =>
      Path === '/' ? { Status: 302, Location } : { Status: 200, Title: 'Login' };
    const [{ status, path, location } = {}] = (await probe()).visits;
    return [status, path, location, app.probes.length];
  };
  t.deepEqual(await visit('/shop/login?token=1'), [200, '/login', '', 2]);
  t.is(app.probes[1]?.Path, '/login?token=1');
  for (const url of [
    'https://other.test/shop',
    'https://shop.test:8080/shop',
    'https://shop.test/shopping',
  ])
    t.deepEqual(await visit(`${url}?token=1`), [302, '/', url, 1]);
  t.deepEqual(await visit('http://['), [302, '/', '', 1]);
});

test('endless redirects fail a visit, but a redirect that sets a cookie does not', async (t) => {
  const { app, probe } = await site(t);
  const error = async () => (await probe()).visits[0]?.error;
  app.page = () => ({ Status: 301, Location: 'https://shop.test/' });
  t.is(await error(), 'GET / is in a redirect loop, with status 301 to https://shop.test/');
  app.page = ({ Path }) => ({ Status: 302, Location: `${Path}a/` });
  t.regex((await error()) ?? '', /redirect loop/);
  app.page = ({ Headers }) =>
    Headers[0]?.Value === 'seen=1'
      ? { Status: 200 }
      : { Status: 302, Location: '/', Cookies: ['seen=1'] };
  t.is(await error(), undefined);
});

test('a visit does not reveal the title of a restricted page', async (t) => {
  for (const [options, title] of [
    [{}, 'Shop'],
    [{ allow: '10.0.0.0/8' }, ''],
  ] as const) {
    const { app, probe } = await site(t, options);
    app.page = () => ({ Status: 200, Title: 'Shop' });
    t.is((await probe()).visits[0]?.title, title);
  }
});
