import test from 'ava';
import { logRemedy } from '../../../../shared/project/deploy/remedies.ts';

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
