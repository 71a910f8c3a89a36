import test from 'ava';
import { likenessOf, startsDatabase } from '../../../../shared/model/service/server-command.ts';
import { splitCommand } from '../../../../shared/project/compose/command-words.ts';

/** Reads `ENTRYPOINT :: ARGUMENTS`, or only the arguments. */
function invocation(text: string) {
  const [args = [], command = []] = text
    .split('::')
    .map((part) => splitCommand(part)?.words)
    .reverse();
  return { command, args };
}

test('startsDatabase() recognizes the spellings of a server', (t) => {
  for (const text of [
    '',
    'postgres',
    '-c max_connections=5',
    '/usr/lib/postgresql/17/bin/postgres -D /data',
    'postgres ::',
    'docker-entrypoint.sh :: postgres',
    'docker-entrypoint.sh :: -p 5433',
    'bash /usr/local/bin/docker-entrypoint.sh postgres',
    `sh :: -c 'echo hi >/tmp/log 2>&1; exec postgres'`,
    `bash -ec 'cd /; PGPORT=1 gosu postgres postgres &'`,
    'env A=1 postgres',
    'su postgres -c "pg_ctl -w start"',
    'sudo -u postgres postgres',
    'runuser -u postgres -- postgres',
    'timeout 5 postgres --single',
    'mysqld_safe',
    'redis-server /etc/redis.conf',
    '/etc/redis.conf',
  ])
    t.true(startsDatabase({ image: 'postgres:17', ...invocation(text) }), text);
});

test('startsDatabase() accepts clients and shells', (t) => {
  for (const text of [
    'psql -h db -U postgres',
    'psql postgres',
    'pg_dump -U postgres postgres',
    'psql :: -U postgres',
    'bash',
    'bash ::',
    'sh :: -c ls',
    'gosu postgres psql',
    'su postgres',
    'sudo -u postgres psql',
    `sh -c 'echo "a; postgres" | psql -U postgres'`,
    'ls /var/lib/postgresql',
    'pg_ctl status',
    'postgres --version',
    '--help',
    'mysql -h db',
    'redis-cli -h db',
  ])
    t.false(startsDatabase({ image: 'postgres:17', ...invocation(text) }), text);
  t.false(startsDatabase({ image: 'shop', ...invocation('') }));
});

test("likenessOf() compares a command with the replica's main process", (t) => {
  for (const [replica, own, expected] of [
    ['', '', 'same'],
    ['', '--port 81', 'options'],
    ['', '--version', 'other'],
    ['', './migrate', 'other'],
    ['./server --port 80', '/app/server --port 81', 'same'],
    ['./server --port 80', 'server ::', 'same'],
    ['./server --port 80', `sh -c 'exec ./server'`, 'same'],
    ['./server', './server migrate', 'other'],
    ['app --config a serve', 'app --config a migrate', 'other'],
    ['/start :: serve', '/start ::', 'same'],
    ['/start :: serve', '/start :: migrate', 'other'],
    ['/start :: server', 'server ::', 'same'],
    ['python manage.py runserver', 'python manage.py migrate', 'other'],
    ['python -m http.server', 'python', 'other'],
    ['python -m http.server', 'python -m pytest', 'other'],
    ['java -jar app.jar', 'java -Xmx1g -jar ./app.jar', 'same'],
    [`sh -c './migrate && exec ./server'`, './migrate', 'other'],
    [`sh -c './migrate && exec ./server'`, './server', 'same'],
    [`sh -c './migrate && exec ./server'`, `sh :: -c './migrate && exec ./server'`, 'same'],
    [`sh -c './migrate && exec ./server'`, 'sh', 'other'],
    [`sh -c './migrate && exec ./server'`, 'sh -c ls', 'other'],
    [`sh -c './server & wait'`, `sh -c './server & wait'`, 'same'],
    [`sh -c 'while :; do ./work; sleep 1; done'`, 'sleep 5', 'other'],
    ['sh /start.sh', '/start.sh', 'same'],
  ] as const)
    t.is(likenessOf(invocation(own), invocation(replica)), expected, `${own} beside ${replica}`);
});
