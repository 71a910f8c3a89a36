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
