import test from 'ava';
import { logRemedy } from '../../../../shared/project/wait/remedies.ts';

test('logRemedy() recognizes Windows line endings and a wrong platform', (t) => {
  for (const log of [
    'exec /start.sh: no such file or directory',
    "start.sh: line 2: $'\\r': command not found",
    'start.sh: line 2: \r: not found',
    "env: can't execute 'bash\r': No such file or directory",
  ])
    t.regex(logRemedy(log) ?? '', /CRLF/, log);
  t.regex(logRemedy('exec /app: exec format error') ?? '', /another platform/);
  t.is(logRemedy('open /etc/app.conf: no such file or directory\r\nuser: not found'), undefined);
});

for (const [log, expected] of [
  ['Error: connect ECONNREFUSED 127.0.0.1:5432', /localhost is the container itself/],
  ['dial tcp [::1]:5432: connect: connection refused', /localhost is the container itself/],
  ["Can't connect to MySQL server on 'localhost'", /localhost is the container itself/],
  ['Error: getaddrinfo ENOTFOUND db', /shares a network/],
  ['could not translate host name "db" to address', /shares a network/],
  ["ENOENT: no such file or directory, open '/run/secrets/key'", /Add the secret/],
  ["EACCES: permission denied, mkdir '/data/uploads'", /lacks the permission/],
  ["EROFS: read-only file system, open '/app/cache'", /read-only/],
  ['Error: connect ECONNREFUSED 10.0.1.5:5432', /^$/],
  ['listening on localhost\nthe request was refused', /^$/],
  ['/app/main.py: permission denied for table users', /^$/],
] as const) {
  test(`logRemedy() for ${JSON.stringify(log)}`, (t) => {
    t.regex(logRemedy(log) ?? '', expected);
  });
}
