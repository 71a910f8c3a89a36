import test from 'ava';
import { AssignmentSet, valueOfKind } from '../../../../agent/cluster/task/assignment-set.ts';
import { changesForStatus } from '../../../../agent/cluster/task/own-endpoints.ts';
import { completions, savedRoutesProblem } from '../../../../agent/cluster/task/saved-items.ts';
import { planRoute } from '../../../../agent/network/proxy/haproxy/route-entries.ts';
import { type AssignmentChange, Assignments } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import { HttpIngressSettings, ServiceRoutes } from '../../../../shared/gen/shoal/v1/ingress.ts';
import { TaskState, TaskStatus } from '../../../../shared/gen/shoal/v1/objects.ts';
import { certificate, message, routes } from '../proxy/items.ts';
import { wanted } from './runner-set-up.ts';

const common = { hosts: ['a.test'], port: 80 };
const header = (value: string) => [{ name: 'x', value }];
const LIST = [
  { ...common, name: 'open', responseHeaders: header('public') },
  { ...common, name: 'login', basicAuth: { secret: 'users', hashes: { ann: 'hidden' } } },
  { ...common, name: 'token', requestHeaders: header('hidden') },
  { ...common, name: 'office', allow: ['10.0.0.0/8'], responseHeaders: header('hidden') },
];
const summary = (revision: number, expiredHosts: string[] = []) => ({
  revision,
  stoppedTaskIds: [],
  expiredHosts,
});

function afterReboot(...changes: AssignmentChange[]): AssignmentSet {
  const [before, after] = [new AssignmentSet(), new AssignmentSet()];
  before.apply(message(5, changes, true));
  after.apply(Assignments.decode(Assignments.encode(before.forDisk()).finish()));
  return after;
}

const routesIn = (set: AssignmentSet) =>
  valueOfKind('routes', set.item('routes/a')) ?? ServiceRoutes.create();

test('routes are saved without credentials, and those that lack one get no backend', (t) => {
  const value = HttpIngressSettings.fromPartial({ accessLogOptions: { token: 'hidden' } });
  const settings = { key: 'proxy/settings', item: { item: { $case: 'proxy' as const, value } } };
  const set = afterReboot(routes('a', true, LIST), certificate('a.test', 'hidden'), settings);
  t.false(JSON.stringify([...set.items()]).includes('hidden'));
  // A second reboot must not make the routes look complete.
  const service = {
    routes: routesIn(afterReboot(...set.items())),
    backends: new Map([['a1', '10.0.0.1']]),
  };
  const plans = service.routes.routes.map((one) => planRoute('a', service, one, String, String));
  t.deepEqual(
    plans.map(({ tasks, isGuarded, isHolding }) => [tasks.size, isGuarded, isHolding]),
    [
      [1, false, false],
      [0, true, false],
      [0, false, false],
      [0, true, false],
    ],
  );
  t.deepEqual(service.routes.routes[0]?.responseHeaders, header('public'));
  t.regex(savedRoutesProblem(set.items(), undefined) ?? '', /wait for a leader/);
});

test('an older replica completes only unchanged routes, and a newer one replaces them', (t) => {
  const completed = (revision: number, ...changes: AssignmentChange[]) => {
    const set = afterReboot(routes('a', false, LIST));
    set.apply(message(5, completions(set, { summary: summary(revision), changes })));
    return set;
  };
  const [same, open] = [routes('a', false, LIST), routes('a', false, LIST.slice(0, 1))];
  t.like(routesIn(completed(4, same)), {
    withheld: undefined,
    routes: { 1: { basicAuth: { hashes: { ann: 'hidden' } } } },
  });
  t.deepEqual(routesIn(completed(4, open)).withheld, { names: ['login', 'token', 'office'] });
  t.is(routesIn(completed(5, open)).routes.length, 1);
  t.is(completed(5).item('routes/a'), undefined);
  t.truthy(completed(4, certificate('a.test')).item('certificate/a.test'));
});

test('an HTTPS route without its certificate, and an expired certificate, are reported', (t) => {
  const items = (redirect: boolean) => [routes('a', false, [{ ...common, redirect }])];
  t.regex(savedRoutesProblem(items(false), undefined) ?? '', /only over HTTP/);
  t.is(savedRoutesProblem(items(false), summary(5)), undefined);
  t.regex(savedRoutesProblem(items(true), undefined) ?? '', /wait for a leader/);
  t.is(savedRoutesProblem(items(true), summary(5)), undefined);
  t.regex(savedRoutesProblem(items(true), summary(5, ['a.test'])) ?? '', /a\.test has expired/);
});

test("a local task's closed ports decide whether it serves its routes", (t) => {
  const set = afterReboot(routes('a', false, [common]));
  const listed = (ports: number[]) => {
    const fields = { state: TaskState.RUNNING, healthy: true, closedPorts: { ports } };
    const serviceLabels = { 'shoal.http.host': 'a.test', 'shoal.http.port': '80' };
    const task = wanted({ serviceId: 'a', serviceLabels });
    set.apply(message(5, changesForStatus(set, task, TaskStatus.fromPartial(fields))));
    return routesIn(set).notListening?.taskIds;
  };
  t.deepEqual([listed([80]), listed([])], [['task'], []]);
});
