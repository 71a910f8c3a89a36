import test from 'ava';
import { routeOf } from '../../../shared/dashboard/route.ts';

const statusOf = (method: string, path: string) => {
  const route = routeOf(method, path, '');
  return route.kind === 'refuse' ? route.status : route.kind;
};

for (const [method, path, wanted] of [
  ['GET', '', 'file'],
  ['GET', 'lib/diff/diff/line.js', 'file'],
  ['GET', 'api/distribution/registry.example:5000/a/b:1/json', 'api'],
  ['GET', 'api/exec/abc/ws', 'api'],
  ['GET', 'api/containers/abc/written-files', 'api'],
  ['GET', 'api/containers/abc/hidden-files', 'api'],
  ['GET', 'api/containers/abc/archive', 403],
  ['DELETE', 'api/volumes/data.1', 'api'],
  ['GET', 'web/../package.json', 404],
  ['GET', 'web/..hidden/a.js', 404],
  ['GET', 'web/%2e%2e/a.js', 404],
  ['GET', 'api/distribution/../info', 403],
  ['GET', 'api/distribution//json', 403],
  ['GET', 'api/distribution/../../json', 403],
  ['GET', 'api/secrets/key', 403],
  ['POST', 'api/secrets/create', 'api'],
  ['POST', 'api/services/check', 'api'],
  ['POST', 'api/cluster/backup-schedule/run', 'api'],
  ['POST', 'api/cluster/backup-schedule', 'api'],
  ['POST', 'api/cluster/backup-schedule/prune', 403],
  ['POST', 'api/cluster/alert-sinks/slack/test', 'api'],
  ['GET', 'api/cluster/backup', 403],
  ['POST', 'api/containers/create', 403],
  ['POST', 'api/images/create', 403],
  ['POST', 'api/users/ann+ops@example.org/update', 'api'],
  ['DELETE', 'api/users/..', 403],
  ['DELETE', 'api/nodes/h2', 403],
  ['POST', 'web/main.js', 405],
] as const) {
  test(`routeOf() maps ${method} /${path} to ${wanted}`, (t) =>
    t.is(statusOf(method, path), wanted));
}
