// Tests exec processes in a running container, on a private containerd.
import { getEventListeners } from 'node:events';
import anyTest, { type TestFn } from 'ava';
import { execInContainer } from '../../../../../agent/containers/common/exec-in-container.ts';
import { isShoalError } from '../../../../../shared/errors.ts';
import { systemClock } from '../../../../../shared/io/system.ts';
import { EXEC } from '../../../../support/container-config.ts';
import { soon, TestHost } from '../../../../support/container-host.ts';

const test = anyTest as TestFn;
let host: TestHost;
let id: string;
test.before(async () => {
  host = await TestHost.start();
  id = await host.run('exec sleep 600', { env: ['A=container'], workingDir: '/tmp' });
});
test.after.always('nothing is left', async (t) => {
  if (host !== undefined) t.deepEqual(await host.daemon.stop(), []);
});

test.serial(
  'an exec has its own output, exit code, user, working directory and environment',
  async (t) => {
    t.deepEqual(await host.exec(id, 'echo out; echo err >&2; exit 5'), {
      code: 5,
      stdout: 'out\n',
      stderr: 'err\n',
    });
    t.is(
      (await host.exec(id, 'pwd; echo $A $B', { env: ['B=exec'] })).stdout,
      '/tmp\ncontainer exec\n',
    );
    const user = await host.exec(id, 'id; pwd', { user: 'web:log', workingDir: '/etc' });
    t.is(user.stdout, 'uid=1000(web) gid=1002(log) groups=1002(log)\n/etc\n');
  },
);

test.serial('an exec has the soft limits of its container', async (t) => {
  const limits = 'ulimit -Sn; ulimit -St';
  const script = `(${limits}) > /tmp/new; mv /tmp/new /tmp/first; sleep 600`;
  const limitsOf = async (container: string) => {
    const wait = 'until [ -e /tmp/first ]; do sleep 0.1; done; cat /tmp/first';
    const first = (await host.exec(container, wait)).stdout;
    t.is((await host.exec(container, limits)).stdout, first);
    return first;
  };
  await limitsOf(await host.run(script));
  const ulimits = [
    { name: 'cpu', soft: -1, hard: -1 },
    { name: 'nofile', soft: 1000, hard: 2000 },
  ];
  t.is(await limitsOf(await host.run(script, { ulimits })), '1000\nunlimited\n');
});

test.serial("an exec resolves users from the container's current files", async (t) => {
  await host.exec(id, 'echo "late:x:77:78::/:" >> /etc/passwd');
  t.is((await host.exec(id, 'id -u', { user: 'late' })).stdout, '77\n');
  const error = await t.throwsAsync(host.exec(id, 'true', { user: 'never' }));
  t.true(isShoalError(error, 'invalid-argument'));
});

test.serial('an exec does not follow a symlink from the container to a host file', async (t) => {
  await host.exec(
    id,
    'mv /etc/passwd /etc/passwd.kept; ln -s /etc/hostname-of-the-host /etc/passwd',
  );
  await t.throwsAsync(host.exec(id, 'true', { user: 'daemon' }), {
    message: /unable to find user/,
  });
  await host.exec(id, 'rm /etc/passwd; mv /etc/passwd.kept /etc/passwd', { user: '0' });
});

test.serial('an exec receives all of stdin and its EOF', async (t) => {
  const big = Buffer.alloc(3 << 20, 'x');
  const { stdout, code } = await host.exec(id, 'wc -c; exit 4', {}, big);
  t.is(stdout.trim(), String(big.length));
  t.is(code, 4);
});

test.serial('large exec output arrives intact, however slowly it is read', async (t) => {
  const process = await host.runtime.exec(
    id,
    { ...EXEC, cmd: ['/bin/sh', '-c', 'head -c 3000000 /dev/zero'] },
    soon(),
  );
  let bytes = 0;
  for await (const { data } of process.output()) {
    bytes += data.length;
    await new Promise((done) => setTimeout(done, 2));
  }
  t.is(bytes, 3_000_000);
  t.is(await process.wait(), 0);
});

test.serial("an exec that cannot start fails with Docker's message", async (t) => {
  const refused = async (cmd: string[], workingDir = '') => {
    const error = await t.throwsAsync(host.runtime.exec(id, { ...EXEC, cmd, workingDir }, soon()));
    t.true(isShoalError(error, 'invalid-argument'), String(error));
    return error?.message ?? '';
  };
  t.is(
    await refused(['nope']),
    'OCI runtime exec failed: exec failed: unable to start container process: exec: "nope": executable file not found in $PATH: unknown',
  );
  t.regex(await refused(['/nope']), /stat \/nope: no such file or directory: unknown$/);
  t.is(await refused([]), 'No exec command specified');
});

test.serial('an exec with a terminal has a single stream and a size', async (t) => {
  const process = await host.runtime.exec(
    id,
    {
      ...EXEC,
      cmd: ['/bin/sh', '-c', 'read x; stty size; echo got $x'],
      tty: true,
      attachStdin: true,
    },
    soon(),
  );
  await process.resize(80, 24);
  await process.writeStdin(Buffer.from('hello\r'));
  let text = '';
  for await (const { stream, data } of process.output()) {
    t.is(stream, 1);
    text += Buffer.from(data);
  }
  t.regex(text, /24 80\r\ngot hello\r\n$/);
  t.is(await process.wait(), 0);
});

test.serial('an exec can be killed and can run without streams', async (t) => {
  const process = await host.runtime.exec(
    id,
    { ...EXEC, cmd: ['/bin/sleep', '60'], attachStdout: false, attachStderr: false },
    soon(),
  );
  t.true(process.pid > 0);
  await process.kill(9);
  t.is(await process.wait(), 137);
  await process.kill(9);
});

test.serial('a command that times out leaves no child process running', async (t) => {
  const run = (script: string, timeoutMs: number) =>
    execInContainer(
      { runtime: host.runtime, clock: systemClock },
      id,
      ['/bin/sh', '-c', script],
      { timeoutMs, outputBytes: 4096 },
      soon(),
    );
  t.like(await run('sleep 701 & sh -c "sleep 702; true" | cat', 2_000), { kind: 'late' });
  t.like(await run('ps | grep -c "sleep 7[0]"', 60_000), { output: '0\n' });
});

test.serial('unread output does not block an exec', async (t) => {
  const giveUp = new AbortController();
  const process = await host.runtime.exec(
    id,
    { ...EXEC, cmd: ['/bin/sh', '-c', 'head -c 2000000 /dev/zero; exit 6'] },
    giveUp.signal,
  );
  giveUp.abort();
  t.is(await process.wait(), 6);
  const left = await host.runtime.exec(
    id,
    { ...EXEC, cmd: ['/bin/sh', '-c', 'echo one; head -c 2000000 /dev/zero; exit 7'] },
    soon(),
  );
  for await (const _ of left.output()) break;
  t.is(await left.wait(), 7);
});

test.serial(
  'a child that keeps the streams open does not prevent an exec from finishing',
  async (t) => {
    const { stdout, code } = await host.exec(id, 'sleep 60 & echo done');
    t.is(stdout, 'done\n');
    t.is(code, 0);
  },
);

test.serial('a finished exec removes its listener from the abort signal', async (t) => {
  const { signal } = new AbortController();
  const cmd = ['/bin/sh', '-c', 'echo a; exit 3'];
  const process = await host.runtime.exec(id, { ...EXEC, cmd }, signal);
  t.is(getEventListeners(signal, 'abort').length, 1);
  for await (const { data } of process.output()) t.is(Buffer.from(data).toString(), 'a\n');
  t.is(await process.wait(), 3);
  t.is(getEventListeners(signal, 'abort').length, 0);
});

test.serial('concurrent execs keep their streams separate', async (t) => {
  const all = await Promise.all(
    Array.from({ length: 20 }, (_, n) =>
      host.exec(id, `echo ${n}; cat; exit ${n}`, {}, Buffer.from(`${n}`)),
    ),
  );
  t.deepEqual(
    all.map(({ stdout, code }) => [stdout, code]),
    Array.from({ length: 20 }, (_, n) => [`${n}\n${n}`, n]),
  );
});

test.serial(
  'an exec goes through containerd when containerd is external and its shims are unknown',
  async (t) => {
    await host.runtime.close();
    host.runtime = await host.daemon.runtime({ containerdState: undefined });
    const other = await host.run('exec sleep 600');
    for (const container of [id, other]) {
      t.deepEqual(await host.exec(container, 'cat; exit 4', {}, Buffer.from('typed')), {
        code: 4,
        stdout: 'typed',
        stderr: '',
      });
    }
    const cmd = ['/bin/sh', '-c', 'exec sleep 600'];
    const process = await host.runtime.exec(id, { ...EXEC, cmd }, soon());
    await process.kill(9);
    t.is(await process.wait(), 137);
    await t.throwsAsync(host.exec(id, 'true', { workingDir: '/no/such' }), {
      message: /no such file/,
    });
  },
);
