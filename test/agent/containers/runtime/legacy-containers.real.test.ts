// Tests containers that an earlier version started with runc and a log helper without attach support, on a private
// containerd.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import anyTest, { type TestFn } from 'ava';
import { soon, TestHost } from '../../../support/container-host.ts';

const test = anyTest as TestFn;
let host: TestHost;
test.before(async () => {
  host = await TestHost.start();
});
test.after.always('nothing is left', async (t) => {
  if (host !== undefined) t.deepEqual(await host.daemon.stop(), []);
});

const ALL = { stdin: true, stdout: true, stderr: true, stdinOnce: true };
/** Like the earliest log helpers, this script only writes the log. */
const EARLIER_LOGGER = `#!/bin/sh
trap '' TERM
exec 5>&-
while read -r line <&3; do echo "$(date -u +%FT%T.%NZ) stdout F $line" >>"\${2##*,}/log"; done`;

test('containers with an older log helper keep working and support attach after a restart', async (t) => {
  await host.runtime.close();
  const loggerPath = join(host.daemon.folder, 'bin/earlier-logger');
  writeFileSync(loggerPath, EARLIER_LOGGER, { mode: 0o755 });
  host.runtime = await host.daemon.runtime({ ociRuntime: 'runc', loggerPath });
  const script = 'echo turn; [ -e /count ] && exec cat; echo x > /count; exec sleep 600';
  const id = await host.run(script, { openStdin: true, tty: true });
  const plain = await host.run('echo a; exec sleep 600');
  await host.runtime.close();

  host.runtime = await host.daemon.runtime();
  const { runtime } = host;
  for (const each of [id, plain]) {
    t.is((await runtime.get(each))?.state.status, 'running');
    t.is((await host.exec(each, 'echo in')).stdout, 'in\n');
    await t.throwsAsync(runtime.attach(each, ALL, soon()), { message: /restart the container/ });
    await runtime.pause(each);
    await runtime.unpause(each);
    await runtime.update(each, {
      nanoCpus: 0,
      memoryBytes: 64 << 20,
      memoryReservationBytes: 0,
      pids: 50,
    });
    t.is((await runtime.stats(each))?.pidsLimit, 50);
    await runtime.kill(each, 9);
    t.is((await runtime.wait(each, soon())).exitCode, 137);
  }
  t.deepEqual(await host.output(plain), ['1a']);

  const client = await runtime.attach(id, ALL, soon());
  await runtime.start(id, soon());
  const chunks = client.output()[Symbol.asyncIterator]();
  let text = '';
  const until = async (end: string) => {
    while (!text.endsWith(end)) text += Buffer.from((await chunks.next()).value?.data ?? []);
  };
  await until('turn\r\n');
  await client.writeStdin(Buffer.from('typed\n'));
  await until('typed\r\ntyped\r\n');
  t.is(text, 'turn\r\ntyped\r\ntyped\r\n');
  for (const each of [id, plain]) await runtime.remove(each, { force: true });
});
