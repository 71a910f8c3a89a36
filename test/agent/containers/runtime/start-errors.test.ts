import test from 'ava';
import {
  plainExecError,
  startErrorMessage,
} from '../../../../agent/containers/runtime/start-errors.ts';

const CREATE = 'failed to create shim task: OCI runtime create failed: ';
const RUNC = `${CREATE}runc create failed: unable to start container process: `;

const cases: [reason: string, program: string, text: string][] = [
  [
    'executable file `nope` not found in $PATH: No such file or directory',
    'nope',
    'exec: "nope": executable file not found in $PATH',
  ],
  [
    'executable file `/nope` not found in $PATH: No such file or directory',
    '/nope',
    'exec: "/nope": stat /nope: no such file or directory',
  ],
  ['open executable: Permission denied', '/x', 'exec: "/x": permission denied'],
  ['open executable: Operation not permitted', '/etc', 'exec: "/etc": permission denied'],
  ['open executable: Operation not permitted', '', 'exec: "": executable file not found in $PATH'],
  [
    'executable file `/x` not found: No such file or directory',
    '/x',
    'exec: "/x": stat /x: no such file or directory',
  ],
  [
    'executable file `/w/./x` not found: No such file or directory',
    './x',
    'exec: "./x": stat ./x: no such file or directory',
  ],
  [
    'the path `/x` exists but it is not executable: Operation not permitted',
    '/x',
    'exec: "/x": permission denied',
  ],
  [
    'the path `x` exists but it is not executable: Operation not permitted',
    'x',
    'exec: "x": executable file not found in $PATH',
  ],
  [
    'the path `/etc` is not a regular file: Operation not permitted',
    '/etc',
    'exec: "/etc": permission denied',
  ],
  [
    'cannot find `` in $PATH: No such file or directory',
    '',
    'exec: "": executable file not found in $PATH',
  ],
  [
    'chdir to `/a`: No such file or directory',
    '/x',
    'chdir to cwd ("/a") set in config.json failed: no such file or directory',
  ],
  [
    'chdir `/a`: Permission denied',
    '/x',
    'chdir to cwd ("/a") set in config.json failed: permission denied',
  ],
];
for (const [reason, program, text] of cases) {
  test(`crun's "${reason}" for "${program}" is translated to runc's message`, (t) => {
    t.is(startErrorMessage(`${CREATE}${reason}: unknown`, program), `${RUNC}${text}: unknown`);
  });
}

test("startErrorMessage() preserves runc's messages and unknown messages", (t) => {
  const own = `${RUNC}exec: "/x": permission denied: unknown`;
  t.is(startErrorMessage(own, '/x'), own);
  t.is(
    startErrorMessage(`${CREATE}mount: Invalid argument`, '/x'),
    `${CREATE}mount: Invalid argument: unknown`,
  );
});

test("startErrorMessage() preserves crun's error about a file other than the program", (t) => {
  for (const verb of ['open', 'cannot open']) {
    const message = `${CREATE}${verb} \`/dev/tty\`: No such device: unknown`;
    t.is(startErrorMessage(message, '/a/x'), message);
  }
});

test("startErrorMessage() translates exec failures to runc's exec message", (t) => {
  t.is(
    startErrorMessage('OCI runtime exec failed: open executable: Permission denied: unknown', '/x'),
    'OCI runtime exec failed: exec failed: unable to start container process: exec: "/x": permission denied: unknown',
  );
});

test('errors about the type of a file get the suffixes that dockerd adds', (t) => {
  for (const verb of ['open', 'cannot open']) {
    t.regex(
      startErrorMessage(`${CREATE}${verb} \`/a/x\`: Not a directory`, '/a/x'),
      /exec: "\/a\/x": stat \/a\/x: not a directory: unknown: Are you trying to mount a directory/,
    );
  }
  const directory = `${RUNC}exec: "/etc": is a directory: unknown`;
  t.is(startErrorMessage(directory, '/etc'), `${directory}: permission denied`);
});

test('a failed execve is reported in one plain line, and other output is unchanged', (t) => {
  const missing =
    'exec container process (missing dynamic library?) `/a`: No such file or directory\n';
  t.is(plainExecError(missing), 'exec /a: no such file or directory\n');
  t.is(plainExecError('exec: Exec format error\n', '/b'), 'exec /b: exec format error\n');
  t.is(plainExecError('exec: Starting\n', '/b'), undefined);
});
