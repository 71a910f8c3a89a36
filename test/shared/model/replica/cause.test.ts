import test from 'ava';
import { causeOf as taskCause } from '../../../../shared/model/replica/cause.ts';
import { plainError } from '../../../../shared/reasons/plain-error.ts';
import { taskJsonReason } from '../../../../shared/reasons/read.ts';
import { errorJson } from '../../../support/status-json.ts';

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
  [
    'No such image: web:1 (Get "https://r.test/v2/": certificate signed by an unknown authority)',
    'setup',
  ],
  ['bind source path does not exist: /srv', 'node'],
  ['not enough disk space for the pull: 1 GiB must stay free', 'temporary'],
  ['port 80/tcp is already in use on this host', 'temporary'],
  ['mount.nfs: Connection timed out', 'temporary'],
  ['write /var/lib/shoal/x: no space left on device', 'temporary'],
  ['unable to find user app: no matching entries in passwd file', 'setup'],
  ['rejected by the image policy of h1: no signature', 'setup'],
] as const) {
  test(`a rejection is ${kind}: ${error}`, (t) => {
    t.like(causeOf(error, true), { kind, reason: error });
  });
}

const START =
  'failed to create task for container: OCI runtime create failed: runc create failed: unable to start container process';

const causeOf = (Err: string, isRejected: boolean, mountTargets: string[] = []) =>
  taskCause({
    state: isRejected ? 'rejected' : 'failed',
    error: Err,
    reason: taskJsonReason(errorJson(Err)),
    hasClients: false,
    mountTargets,
  });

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

test('an error in starting a container is classified like a rejection, and an exit is not', (t) => {
  t.is(causeOf(`${START}: chdir to cwd ("/app"): not a directory`, false).kind, 'setup');
  t.is(causeOf(`${START}: fork: resource temporarily unavailable`, false).kind, 'temporary');
  t.is(causeOf('task: non-zero exit (1): connection refused', false).kind, 'crash');
});

test('plainError() removes the layers of the runtime, and leaves other errors unchanged', (t) => {
  const shim = START.replace('container: ', 'container: failed to create shim task: ');
  t.is(
    plainError(`${shim}: exec: "npm": executable file not found in $PATH: unknown`),
    'the command "npm" is not in the image',
  );
  t.is(
    plainError(`${shim}: error during container init: mkdir /a: denied: unknown`),
    'mkdir /a: denied',
  );
  const check = 'task: unhealthy container: exec: "curl": executable file not found in $PATH';
  t.is(plainError(check), check);
});
