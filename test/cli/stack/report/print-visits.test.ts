import { PassThrough } from 'node:stream';
import test from 'ava';
import type { Engine } from '../../../../cli/engine/io/engine.ts';
import { GivenAdvice } from '../../../../cli/stack/report/io/given-advice.ts';
import { printVisits } from '../../../../cli/stack/report/io/print-visits.ts';
import type { ServiceJson } from '../../../../shared/docker/api/swarm.ts';
import { errorJson } from '../../../support/status-json.ts';

const ContainerSpec = { TTY: true };
const WEB = {
  ID: 'web',
  UpdatedAt: '2026-01-01T00:00:10Z',
  Spec: { Name: 'shop_web', TaskTemplate: { ContainerSpec } },
  Endpoint: { Ports: [{ PublishedPort: 8080 }] },
} as unknown as ServiceJson;
const VISIT = { ServiceID: 'web', PublishedPort: 8080, TaskID: 't', Time: WEB.UpdatedAt };

const failedAt = (Timestamp: string) => ({
  ID: 't',
  Spec: { ContainerSpec },
  Status: { State: 'failed', Timestamp, ...errorJson('task: non-zero exit (3)') },
});

/** Without `tasks`, a request for the tasks fails. */
function warningsOf(
  routes: object,
  tasks?: readonly object[],
  advice = new GivenAdvice(false),
): Promise<string[]> {
  const get = async (path: string) => {
    if (path.startsWith('/routes')) return { Routes: [], ...routes };
    if (path.startsWith('/problems')) return { Problems: [] };
    if (tasks === undefined) throw new Error(`unexpected request: ${path}`);
    return tasks;
  };
  const stream = async () =>
    Object.assign(new PassThrough().end('no settings\n'), { setTimeout: () => undefined });
  const engine = { get, stream } as unknown as Engine;
  const base = { httpsPort: 443, nodeAddress: '10.0.0.1' };
  return printVisits(engine, [WEB], base, { advice, isVerbose: false });
}

test('printVisits() shows the crash of a task whose port or route does not respond', async (t) => {
  const route = { ServiceID: 'web', ReadyBackends: 0, DesiredBackends: 1 };
  for (const routes of [{ Visits: [VISIT] }, { Routes: [route] }]) {
    t.deepEqual(await warningsOf(routes, [failedAt('2026-01-01T00:00:20Z')]), [
      'shop_web does not respond, and a task has failed: task: non-zero exit (3)\nLast log lines:\n  no settings',
    ]);
    t.deepEqual(await warningsOf(routes, [failedAt('2026-01-01T00:00:00Z')]), []);
  }
});

test('printVisits() reads no tasks if the site responds or is scaled to zero', async (t) => {
  const Routes = [{ ServiceID: 'web', ReadyBackends: 0, DesiredBackends: 0 }];
  t.deepEqual(await warningsOf({ Routes, Visits: [{ ...VISIT, Status: 200 }] }), []);
});

test('printVisits() names the label for a port that rejects the address of a node', async (t) => {
  const [warning = ''] = await warningsOf({
    Visits: [{ ...VISIT, Status: 400, Error: 'GET / gets status 400' }],
  });
  t.regex(
    warning,
    /^http:\/\/10\.0\.0\.1:8080 does not work at that address: .*unknown.*shoal\.port-probe=false.*\n.*\n {2}no settings$/,
  );
});

test('printVisits() repeats the log lines of a failure, except for a rejected address', async (t) => {
  for (const [Status, expected] of [
    [400, [3, 1]],
    [500, [3, 3]],
  ] as const) {
    const advice = new GivenAdvice(false);
    const routes = { Visits: [{ ...VISIT, Status, Error: `GET / gets status ${Status}` }] };
    const lines = async () => (await warningsOf(routes, undefined, advice))[0]?.split('\n').length;
    t.deepEqual([await lines(), await lines()], expected);
  }
});
