import test from 'ava';
import { isDisposable, type TaskMount } from '../../../../agent/containers/volume/task-mounts.ts';

const mount = (target: string, fields: Partial<TaskMount> = {}): TaskMount => ({
  subpath: 'content',
  target,
  covered: [],
  ...fields,
});
const APP = mount('/app');

test('a path is disposable only if it is no data for any mount that has it', (t) => {
  const inner = (subpath: string, target: string) =>
    mount(target, { subpath: `content/${subpath}` });
  // A path that ends in a slash is a directory.
  const cases: readonly [TaskMount[], string, boolean][] = [
    [[APP], 'db.sqlite3', false],
    [[APP], 'events.log', false],
    [[APP], 'log', false],
    [[APP], 'log/', true],
    [[APP], 'storage/Logs/today', true],
    [[APP], 'api/node_modules/a/index.js', true],
    [[APP], 'server.pid', true],
    [[APP], 'uploads/tmp/photo', false],
    [[APP], 'media/a/cache/', false],
    [[APP], 'media/__pycache__/', true],
    [[mount('/srv/uploads')], 'tmp/photo', false],
    [[mount('/tmp/app')], 'rows', false],
    [[mount('/var')], 'run/lock', true],
    [[APP], 'run/rows', false],
    [[mount('/app', { covered: ['/app/.env'] })], '.env', true],
    [[mount('/app', { covered: ['/app/.env'] }), APP], '.env', false],
    [[mount('/kafka', { database: 'other' })], 'logs/', false],
    [[APP, inner('tmp/db', '/data')], 'tmp/', false],
    [[APP, inner('tmp/db', '/data')], 'tmp/db/rows', false],
    [[APP, inner('tmp/db', '/data')], 'tmp/other', true],
    [[APP, inner('logs', '/var/log/nginx')], 'logs/access', true],
    [[APP, inner('exports', '/tmp')], 'exports/report', false],
  ];
  for (const [mounts, path, expected] of cases) {
    const inVolume = `content/${path.replace(/\/$/, '')}`;
    t.is(isDisposable(mounts, 'content', inVolume, path.endsWith('/')), expected, path);
  }
});
