import test from 'ava';
import { summarizeWritten } from '../../../../agent/containers/files/written-files.ts';

const STARTED_MS = 1_000_000;
const record = (path: string, size = 5, afterMs = 60_000) =>
  `${size} ${STARTED_MS + afterMs} ${path}\0`;
const directories = (...records: string[]) =>
  summarizeWritten(`${records.join('')}\0`, STARTED_MS).Directories.map(
    ({ Path, Files }) => `${Path} ${Files}`,
  );

test('summarizeWritten() names the topmost directories with files, largest first', (t) => {
  const paths = ['/app/uploads/a', '/app/uploads/2027/01/b', '/srv/db/x y\nz', '/top'];
  t.deepEqual(directories(...paths.map((path) => record(path))), [
    '/app/uploads 2',
    '/ 1',
    '/srv/db 1',
  ]);
});

test('summarizeWritten() merges many directories into their parent', (t) => {
  const many = Array.from({ length: 50 }, (_, i) => record(`/app/media/${i}/photo`));
  t.deepEqual(directories(...many), ['/app/media 50']);
});

test('summarizeWritten() omits logs, mount points and the configuration of an entrypoint', (t) => {
  const scratch = ['/app/out.log', '/app/out.log.2.gz', '/app/server.pid', '/root/.ash_history'];
  t.deepEqual(
    directories(
      ...scratch.map((path) => record(path)),
      record('/config.yml', 0, -20),
      record('/etc/nginx/conf.d/default.conf', 900, 300),
    ),
    [],
  );
  t.deepEqual(directories(record('/etc/app/users'), record('/data/key', 1, 0)), [
    '/etc/app 1',
    '/data 1',
  ]);
  t.deepEqual(directories(record('/data/flag', 0)), ['/data 1']);
});

test('summarizeWritten() is complete only with the final marker', (t) => {
  const outputs = ['\0', '', record('/a.log'), `${record('/a.log')}5 1`];
  t.deepEqual(
    outputs.map((output) => summarizeWritten(output, STARTED_MS).Complete),
    [true, false, false, false],
  );
});

test('summarizeWritten() omits what a task has written before it was ready, for up to two minutes', (t) => {
  const output = `${record('/app/static/a', 5, 20_000)}${record('/app/media/b', 5, 150_000)}\0`;
  for (const readyMs of [30_000, 900_000])
    t.like(summarizeWritten(output, STARTED_MS, STARTED_MS + readyMs).Directories, [
      { Path: '/app/media' },
      undefined,
    ]);
});

const DJANGO = ['/app/static/admin/css/base.css', '/app/static/admin/img/icon-yes.svg'];

// biome-ignore format: one case on each line
for (const [title, generated, data] of [
  ["Django's collected files", [...DJANGO, '/app/static/img/logo.png', '/app/static/tinymce/plugins/media/icon.png'], ['/app/static/uploads/a.png', '/app/static/media/a.css', '/app/media/images/a.png', '/app/static/db.sqlite3']],
  ['a named static root', ['/code/staticfiles/img/logo.png', '/code/staticfiles/editor/media/plugin.js.gz'], ['/code/staticfiles/uploads/a.png', '/code/staticfiles/blog/uploads/a.png', '/code/mediafiles/a.log']],
  ['a static directory without a marker', ['/app/static/css/site.css', '/app/static/logo.0123456789ab.png'], ['/app/static/avatars/1.png', '/app/static/uploads/theme.css', '/app/static/report.pdf']],
  ['Celery and Python', ['/app/celerybeat-schedule', '/app/celerybeat-schedule.db', '/app/celerybeat-schedule-wal', '/app/celerybeat.pid', '/app/locale/de/LC_MESSAGES/django.mo', '/app/shop.egg-info/PKG-INFO'], ['/app/db.sqlite3', '/app/instance/app.db-wal']],
  ['Rails', ['/rails/public/assets/.manifest.json', '/rails/public/assets/logo-1a2b3c4d.png', '/rails/app/assets/builds/tailwind.css', '/rails/db/schema.rb'], ['/rails/storage/ab/cd/abcd', '/rails/storage/production.sqlite3', '/rails/public/uploads/a.png', '/rails/public/system/a.png']],
  ['Laravel', ['/www/storage/framework/views/a.php', '/www/public/build/manifest.json', '/www/vendor/autoload.php', '/www/vendor/acme/lib/src/Media/Image.php'], ['/www/storage/app/public/a.lock', '/www/database/database.sqlite', '/www/storage/oauth-private.key', '/www/public/assets/a.jpg']],
  ['Node.js', ['/app/dist/main.js', '/app/dist/main.d.ts', '/app/tsconfig.tsbuildinfo', '/app/next-env.d.ts', '/app/.output/public/a.png'], ['/app/dist/uploads/a.js', '/app/dist/data.json', '/app/prisma/dev.db', '/app/.output/server/app.db']],
  ['Java', ['/tomcat/webapps/shop/META-INF/war-tracker', '/tomcat/webapps/shop/index.jsp', '/app/Main.class'], ['/tomcat/webapps/shop/upload/a.pdf', '/app/data/shop.mv.db', '/kafka/orders-0/00000000000000000000.log']],
  ['names that only look like scratch files', ['/app/server.log.1', '/app/yarn.lock'], ['/app/uploads/server.log', '/app/level/000003.log', '/app/vendor/17/contract.pdf']],
] as const) {
  test(`summarizeWritten() separates data from ${title}`, (t) => {
    const countOf = (...paths: string[]) =>
      summarizeWritten(`${paths.map((path) => record(path)).join('')}\0`, STARTED_MS).Directories.reduce((sum, { Files }) => sum + Files, 0);
    t.deepEqual(directories(...generated.map((path) => record(path))), []);
    for (const path of data) t.is(countOf(...generated, path), 1, path);
  });
}

test('summarizeWritten() counts a file that was added to collected files later', (t) => {
  const collected = DJANGO.map((path) => record(path));
  t.deepEqual(directories(...collected, record('/app/static/avatars/1.png', 5, 600_000)), [
    '/app/static/avatars 1',
  ]);
});

test('summarizeWritten() has the files of earlier runs, but not the configuration of a restart', (t) => {
  const output = `${record('/store/db', 5, 60_000)}${record('/etc/app.conf', 5, 900_100)}\0`;
  const found = summarizeWritten(output, STARTED_MS, STARTED_MS + 1_000, [STARTED_MS + 900_000]);
  t.deepEqual(found.Directories, [{ Path: '/store', Files: 1, SizeBytes: 5 }]);
});
