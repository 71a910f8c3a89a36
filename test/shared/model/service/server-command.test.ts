import test from 'ava';
import {
  likenessOf,
  runsOtherProgram,
  startsDatabase,
} from '../../../../shared/model/service/server-command.ts';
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
    'su - postgres -c postgres',
    'sudo -iu postgres postgres',
    'timeout -s KILL 5 postgres',
    'env :: postgres',
    'env -C /tmp nice -n 5 ionice -c 3 postgres',
    'setpriv --reuid 999 --clear-groups stdbuf -oL postgres',
    'chroot --userspec=postgres / taskset -c 0 postgres',
    'numactl --interleave=all mongod',
    `bash -c -- 'time command postgres'`,
    `sh -c 'if postgres; then :; fi'`,
    `sh -c 'while ! postgres; do sleep 1; done'`,
    `sh -c 'postgres # --help'`,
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
    'su - postgres',
    'su :: -s /bin/bash postgres',
    'sudo -iu postgres psql',
    'runuser --user postgres -- psql',
    'psql :: postgres',
    'env ::',
    'nice -n 5 pg_dump postgres',
    `sh -c 'command -v postgres'`,
    `sh -c 'if command -v mysqld postgres; then id; fi'`,
    `sh -c 'id # ; postgres'`,
    `sh -c 'until pg_isready -U postgres; do sleep 1; done'`,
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

/** For each image, the commands that exit without opening the data, and similar ones that open it. */
const QUERIES: Readonly<Record<string, readonly [harmless: string, servers: string]>> = {
  'postgres:17': [
    `postgres -? | --describe-config | postgres -D /data -C work_mem | gosu postgres postgres -V | sh -c 'id; postgres --version' | pg_resetwal -n /data`,
    `postgres -C data_checksums | -C Shared_Memory_Size | postgres --single -C port | postgres --check | postgres -h db | sh -c 'postgres -V; postgres' | sh -c postgres --help | pg_resetwal /data`,
  ],
  'redis:8': [
    'redis-server -v | -h | --test-memory 1 | redis-server --test-memory 1 | redis-server :: --check-system',
    'redis-server --requirepass --help | --save 60 1 | --port 0 --dir -v',
  ],
  'valkey/valkey:9': ['-v | valkey-server --test-memory 1', '--port 1'],
  'mysql:8.4': [
    'mysqld --help --verbose | --user=mysql --verbose --help | mysqld --print-defaults | --validate-config',
    'mysqld -v | mysqld -I | mysqld --user=mysql --print-defaults | mysqld -h /data',
  ],
  'mysql:5.7': ['mysqld -V', 'mysqld --validate-config'],
  'mariadb:11': ['mariadbd -?', 'mysqld --validate-config | --validate-config'],
  'mongo:8': ['mongod -h | --sysinfo | mongod -f /etc/a --outputConfig', 'mongod -v | --repair'],
  'influxdb:2': [
    'influxd version | influxd backup /backup | influxd inspect export-lp --bucket-id 1',
    'influxd run | influxd upgrade | influxd inspect delete-tsm a',
  ],
  'cassandra:5': ['cassandra -v | -h', 'cassandra -f | cassandra --version'],
  'couchdb:3': ['ls', 'couchdb --version | --help'],
};

test('a server is distinguished from the other modes of its program, with or without an entrypoint', (t) => {
  for (const [image, lists] of Object.entries(QUERIES))
    for (const [at, list] of lists.entries())
      for (const text of list.split(' | '))
        for (const entrypoint of [[], ['docker-entrypoint.sh']]) {
          const { command, args } = invocation(text);
          const own = { image, command: command.length > 0 ? command : entrypoint, args };
          t.is(startsDatabase(own), at === 1, `${image} ${text}`);
          const replica = { command: entrypoint, args: [] };
          if (at === 0) t.is(likenessOf(own, replica), 'other', `${image} ${text}`);
        }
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
    ['./server', './server -h', 'other'],
    ['./server', `sh -c './server --port 81 --help'`, 'other'],
    ['./server', './server -v', 'same'],
    ['./server', './server -h 0.0.0.0', 'same'],
    ['./server', './server --version 2', 'same'],
    ['./server', './server -- --help', 'same'],
    ['app :: serve', 'app :: serve --port 81 --help', 'other'],
    ['app :: serve', 'app :: --config a migrate', 'other'],
    ['app :: serve', 'app :: --config a serve', 'same'],
    ['serve', '--config a serve', 'options'],
    ['', '--save 60 1', 'options'],
    [`nginx -g 'daemon off;'`, 'nginx -t', 'other'],
    [`nginx -g 'daemon off;'`, 'nginx -c /etc/a.conf', 'same'],
    ['httpd-foreground', 'httpd-foreground -T', 'same'],
    ['/entrypoint :: php-fpm', '/entrypoint :: -m', 'other'],
    ['/entrypoint :: redis-server', '/entrypoint :: --test-memory 1', 'other'],
    ['gunicorn app:app', 'gunicorn app:app --check-config', 'other'],
    ['/start :: nginx', '/start :: nginx -t', 'other'],
    ['redis-server', '--user default on', 'options'],
    ['./server --port 80 -V', './server --port 80 -V', 'same'],
    ['bash', 'bash', 'other'],
    ['bash ::', 'bash ::', 'other'],
    ['python3', 'python3', 'other'],
    ['tail -f /dev/null', 'tail -f /data/log', 'other'],
    [`sh -c './server & wait'`, `sh -c './job & wait'`, 'other'],
    [`sh -c './server & tail -f /log'`, `sh -c './server & tail -f /log'`, 'same'],
    [`sh -c './migrate; tail -f /dev/null'`, './migrate', 'other'],
    [`sh :: -c ./server`, 'sh ::', 'other'],
    ['', 'env ::', 'other'],
  ] as const)
    t.is(likenessOf(invocation(own), invocation(replica)), expected, `${own} beside ${replica}`);
});

test('runsOtherProgram() distinguishes a worker from the server of its image', (t) => {
  const gunicorn = 'gunicorn site.wsgi --bind :8000';
  for (const [own, usual, isOther] of [
    ['', gunicorn, false],
    ['celery -A site worker', gunicorn, true],
    ['celery -A site worker', `/entrypoint.sh :: ${gunicorn}`, true],
    ['celery :: worker', `/entrypoint.sh :: ${gunicorn}`, true],
    [`sh -c 'migrate && exec gunicorn site.wsgi -w 4'`, gunicorn, false],
    ['node worker.js', 'node server.js', true],
    ['-c max_connections=5', 'docker-entrypoint.sh :: postgres', false],
    ['redis-server /etc/redis.conf', 'docker-entrypoint.sh :: redis-server', false],
    ['start-dev', 'kc.sh ::', false],
    ['serve', '', false],
  ] as const)
    t.is(runsOtherProgram(invocation(own), invocation(usual)), isOther, own);
});
