import test from 'ava';
import { logRemedy, taskCause } from '../../../../shared/project/deploy/causes.ts';
import { taskJsonReason } from '../../../../shared/reasons/read.ts';

const pinned = (error: string) =>
  `No such image: web@sha256:00 (no cluster node has the image, and the registry pull failed: ${error})`;

for (const [error, kind] of [
  ['No such image: web:1', 'permanent'],
  [pinned('manifest for web@sha256:00 not found: manifest unknown'), 'permanent'],
  [pinned('no matching manifest for linux/amd64 in the manifest list entries'), 'permanent'],
  ['No such image: web:1 (pull access denied for web, repository does not exist)', 'permanent'],
  ['No such image: web:1 (pull access denied for web: toomanyrequests)', 'temporary'],
  ['No such image: web:1 (Get "https://registry.test/v2/": connection refused)', 'temporary'],
  [pinned('received unexpected HTTP status: 503 Service Unavailable'), 'temporary'],
  ['bind source path does not exist: /srv', 'node'],
] as const) {
  test(`a rejection is ${kind}: ${error}`, (t) => {
    t.like(causeOf(error, true), { kind, reason: error });
  });
}

const START =
  'failed to create task for container: OCI runtime create failed: runc create failed: unable to start container process';

const causeOf = (Err: string, isRejected: boolean, mountTargets?: string[]) =>
  taskCause(Err, taskJsonReason({ Err }), isRejected, mountTargets);

test('a missing command is permanent, unless a mount can still provide it', (t) => {
  const error = `${START}: exec: "/app/run": stat /app/run: no such file or directory: unknown`;
  t.like(causeOf(error, false, ['/data']), {
    kind: 'permanent',
    reason: 'the command "/app/run" is not in the image',
  });
  t.like(causeOf(error, false, ['/app']), { kind: 'crash' });
});

for (const [output, kind] of [
  [
    'OCI runtime exec failed: exec: "curl": executable file not found in $PATH: unknown',
    'permanent',
  ],
  ['/bin/sh: curl: not found', 'permanent'],
  ['/bin/sh: 1: curl: not found', 'permanent'],
  ['/bin/sh: line 1: curl: command not found', 'permanent'],
  ['/bin/sh: curl: not found wget: connection refused', 'crash'],
  ['GET /health: not found', 'crash'],
] as const) {
  test(`a failed health check is ${kind}: ${output}`, (t) => {
    t.is(causeOf(`task: unhealthy container: ${output}`, false).kind, kind);
  });
}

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
