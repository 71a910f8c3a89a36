import test from 'ava';
import { accessLogRoutes } from '../../../../agent/api/access-log/routes.ts';
import { blobRoutes } from '../../../../agent/api/binds/blob-routes.ts';
import { bindFileRoutes } from '../../../../agent/api/binds/file-routes.ts';
import { bindSourceRoutes } from '../../../../agent/api/binds/source-routes.ts';
import { diskUsageRoutes } from '../../../../agent/api/disk-usage/routes.ts';
import type { EngineDeps } from '../../../../agent/api/engine/deps.ts';
import { engineDispatch, type RawRequest } from '../../../../agent/api/engine/dispatch.ts';
import { checkRoute, UNRESTRICTED_ROUTES } from '../../../../agent/api/engine/permissions.ts';
import { engineRoutes } from '../../../../agent/api/engine/routes/all.ts';
import { empty } from '../../../../agent/api/http/http.ts';
import { maintenanceRoutes } from '../../../../agent/api/maintenance/routes.ts';
import { recommendationRoutes } from '../../../../agent/api/recommend/routes.ts';
import { volumeRoutesOfNodes } from '../../../../agent/api/relay/volume-routes.ts';
import { taskLogRoutes } from '../../../../agent/api/task-logs/routes.ts';
import { replicationRoutes } from '../../../../agent/api/volumes/replication-route.ts';
import { type Caller, SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import { isShoalError } from '../../../../shared/errors.ts';

const ROUTES = [
  ...engineRoutes({} as EngineDeps),
  ...recommendationRoutes({} as never),
  ...bindSourceRoutes({} as never),
  ...bindFileRoutes({} as never),
  ...accessLogRoutes({} as never),
  ...taskLogRoutes({} as never),
  ...diskUsageRoutes({} as never),
  ...volumeRoutesOfNodes(engineRoutes({} as EngineDeps), {} as never),
  ...replicationRoutes({} as never),
  ...blobRoutes({} as never),
  ...maintenanceRoutes({} as never),
].map(([pattern]) => pattern);
const caller = (rest: Partial<Caller>): Caller => ({
  ...SOCKET_CALLER,
  name: 'ann',
  way: 'certificate',
  mayUseHosts: false,
  ...rest,
});

function isOpen(by: Caller, route: string): boolean {
  try {
    checkRoute(by, route);
    return true;
  } catch (error) {
    if (isShoalError(error, 'permission-denied')) return false;
    throw error;
  }
}

test('every unrestricted route exists in the route table', (t) => {
  t.deepEqual(
    [...UNRESTRICTED_ROUTES].filter((route) => !ROUTES.includes(route)),
    [],
  );
});

test('checkRoute() denies routes that reach the host to callers without host access', (t) => {
  const reachesHost =
    /^\w+ \/(nodes\/\{node\}\/volumes\/\{name\}\/|containers|exec|images|build|commit|volumes\/(prune|\{name\}\/(state|archive))|system|session|grpc|doctor|metrics|cluster\/(backup|restore)|swarm\/(init|join|leave|unlock$)|networks\/(prune|\{id\}\/))/;
  const confinedToScope = [
    'GET /containers/{id}/hidden-files',
    'GET /containers/{id}/written-files',
    'GET /images/{name*}/files',
  ];
  for (const role of ['viewer', 'operator'] as const) {
    const open = ROUTES.filter((route) => isOpen(caller({ role }), route));
    t.true(open.length > 40);
    t.deepEqual(
      open.filter((route) => reachesHost.test(route)).sort(),
      role === 'operator' ? confinedToScope : [],
    );
  }
});

test('checkRoute() names what exec in an own service requires', (t) => {
  t.throws(() => checkRoute(caller({ role: 'operator' }), 'POST /containers/{id}/exec'), {
    message: /"hosts" permission\. .*your own services\. .*--use-hosts/,
  });
});

test('checkRoute() allows all routes for administrators and callers with host access', (t) => {
  for (const by of [
    SOCKET_CALLER,
    caller({ role: 'admin' }),
    caller({ role: 'viewer', mayUseHosts: true }),
  ]) {
    t.deepEqual(
      ROUTES.filter((route) => !isOpen(by, route)),
      [],
    );
  }
});

test('checkRoute() allows registry queries for operators but not for viewers', (t) => {
  const routes = ['GET /distribution/{name*}/json', 'POST /auth'];
  t.deepEqual(
    routes.map((route) => isOpen(caller({ role: 'operator' }), route)),
    [true, true],
  );
  t.deepEqual(
    routes.map((route) => isOpen(caller({ role: 'viewer' }), route)),
    [false, false],
  );
});

test('a denied request returns 403 with the missing permission, and its handler never runs', async (t) => {
  let runs = 0;
  const dispatch = engineDispatch([
    [
      'POST /containers/create',
      () => {
        runs += 1;
        return empty();
      },
    ],
  ]);
  const request: RawRequest = {
    caller: caller({ role: 'operator' }),
    method: 'POST',
    target: '/v1.47/containers/create',
    headers: {},
    body: async function* () {
      t.fail('the body is read');
      yield* [];
    },
    signal: new AbortController().signal,
    hold: () => undefined,
  };
  const { reply } = await dispatch(request);
  t.like(reply, { kind: 'json', status: 403 });
  t.regex(JSON.stringify(reply), /operator .*ann.* is not allowed to access the hosts/);
  t.is(runs, 0);
  await dispatch({ ...request, caller: SOCKET_CALLER });
  t.is(runs, 1);
});
