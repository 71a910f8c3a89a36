// Tests attaching to a container's main process, on a private containerd.
import anyTest, { type TestFn } from 'ava';
import type { AttachedStreams } from '../../../../../agent/containers/runtime/types.ts';
import { soon, TestHost } from '../../../../support/container-host.ts';

const test = anyTest as TestFn;
let host: TestHost;
test.before(async () => {
  host = await TestHost.start();
});
test.after.always('nothing is left', async (t) => {
  if (host !== undefined) t.deepEqual(await host.daemon.stop(), []);
});

const OUTPUT = { stdin: false, stdout: true, stderr: true };
const ALL = { stdin: true, stdout: true, stderr: true };
const ONCE = { ...ALL, stdinOnce: true };

/** Reads all output. Returns stdout, followed by `|` and stderr if there is any. */
async function textOf(streams: AttachedStreams): Promise<string> {
  const text = { 1: '', 2: '' };
  for await (const { stream, data } of streams.output()) text[stream] += Buffer.from(data);
  return text[2] === '' ? text[1] : `${text[1]}|${text[2]}`;
}

/** Reads until the output ends with `end`. */
async function until(chunks: AsyncIterator<{ data: Uint8Array }>, end: string): Promise<string> {
  let text = '';
  while (!text.endsWith(end)) {
    const next = await chunks.next();
    if (next.done === true) throw new Error(`ended after "${text}"`);
    text += Buffer.from(next.value.data);
  }
  return text;
}

test.serial(
  'a client that attaches before the start receives all output of a short-lived container',
  async (t) => {
    const { runtime } = host;
    const id = await host.create('printf out; printf err >&2');
    const clients = [
      await runtime.attach(id, OUTPUT, soon()),
      await runtime.attach(id, OUTPUT, soon()),
      await runtime.attach(id, { ...OUTPUT, stderr: false }, soon()),
    ];
    const texts = Promise.all(clients.map(textOf));
    await runtime.start(id, soon());
    t.deepEqual(await texts, ['out|err', 'out|err', 'out']);
    const again = textOf(await runtime.attach(id, OUTPUT, soon()));
    await runtime.wait(id, soon());
    await runtime.start(id, soon());
    t.is(await again, 'out|err', 'also of an exited one that is started again');
    await runtime.remove(id, { force: true });
  },
);

test.serial('stdin reaches the process and closes with the client that owns it', async (t) => {
  const { runtime } = host;
  const id = await host.create('cat; echo over', { openStdin: true });
  const client = await runtime.attach(id, ONCE, soon());
  const text = textOf(client);
  await runtime.start(id, soon());
  const big = 'x'.repeat(1_000_000);
  await client.writeStdin(Buffer.from(big));
  await client.closeStdin();
  t.is(await text, `${big}over\n`);
  t.is((await runtime.wait(id, soon())).exitCode, 0);
  // Test a client that disconnects abruptly, as when the daemon is killed.
  const stop = new AbortController();
  await runtime.attach(id, ONCE, stop.signal);
  await runtime.start(id, soon());
  stop.abort();
  t.is((await runtime.wait(id, soon())).exitCode, 0);
  await runtime.remove(id, { force: false });
});

test.serial(
  'several clients can attach to a process, which outlives them and the daemon',
  async (t) => {
    const id = await host.run('while read line; do echo "got $line"; done', { openStdin: true });
    const [one, two] = await Promise.all([
      host.runtime.attach(id, ALL, soon()),
      host.runtime.attach(id, ALL, soon()),
    ]);
    const [first, second] = [one.output(), two.output()].map((each) =>
      each[Symbol.asyncIterator](),
    );
    if (first === undefined || second === undefined) throw new Error('two were attached');
    await one.writeStdin(Buffer.from('a\n'));
    t.deepEqual(await Promise.all([until(first, '\n'), until(second, '\n')]), [
      'got a\n',
      'got a\n',
    ]);
    await two.writeStdin(Buffer.from('b\n'));
    t.is(await until(first, '\n'), 'got b\n');
    await one.closeStdin();
    await host.runtime.close();
    host.runtime = await host.daemon.runtime();
    const later = await host.runtime.attach(id, ALL, soon());
    t.true(later.attachedAtMs > 0);
    const third = later.output()[Symbol.asyncIterator]();
    await later.writeStdin(Buffer.from('c\n'));
    t.is(await until(third, '\n'), 'got c\n');
    t.deepEqual(await host.output(id, { follow: false }), ['1got a', '1got b', '1got c']);
    await host.runtime.remove(id, { force: true });
    t.true((await third.next()).done);
  },
);

test.serial("an attached terminal accepts input and has the client's size", async (t) => {
  const { runtime } = host;
  const shell = 'printf "# "; while read -r line; do eval "$line"; printf "# "; done';
  const id = await host.create(shell, { tty: true, openStdin: true });
  const client = await runtime.attach(id, ALL, soon());
  const chunks = client.output()[Symbol.asyncIterator]();
  await client.resize(100, 30);
  await runtime.start(id, soon());
  await until(chunks, '# ');
  await client.writeStdin(Buffer.from('stty size\n'));
  t.is(await until(chunks, '# '), 'stty size\r\n30 100\r\n# ');
  await client.resize(120, 40);
  await client.writeStdin(Buffer.from('stty size\n'));
  t.is(await until(chunks, '# '), 'stty size\r\n40 120\r\n# ');
  await client.writeStdin(Buffer.from('exit 5\n'));
  t.is((await runtime.wait(id, soon())).exitCode, 5);
  await runtime.remove(id, { force: false });
});

test.serial('a slow client receives all output, even after the container exits', async (t) => {
  const { runtime } = host;
  const id = await host.create('head -c 3000000 /dev/zero', { logDriver: 'none' });
  const client = await runtime.attach(id, OUTPUT, soon());
  await runtime.start(id, soon());
  let bytes = 0;
  for await (const { data } of client.output()) {
    bytes += data.length;
    if (bytes < 200_000) await new Promise((done) => setTimeout(done, 20));
  }
  t.is(bytes, 3_000_000);
  await runtime.wait(id, soon());
  await runtime.remove(id, { force: false });
});

test.serial('a client that falls behind does not block a running container', async (t) => {
  const { runtime } = host;
  const id = await host.create(
    'until [ -e /go ]; do sleep 0.05; done; head -c 9000000 /dev/zero; exit 4',
    { logDriver: 'none' },
  );
  await runtime.start(id, soon());
  const stuck = await runtime.attach(id, OUTPUT, soon());
  await host.exec(id, 'touch /go');
  t.is((await runtime.wait(id, soon())).exitCode, 4);
  t.true((await textOf(stuck)).length < 9_000_000);
  await runtime.remove(id, { force: false });
});

test.serial('a failed start or a removal disconnects waiting clients', async (t) => {
  const { runtime } = host;
  const id = await host.create('', { cmd: ['/nope'] });
  const first = textOf(await runtime.attach(id, OUTPUT, soon()));
  await t.throwsAsync(runtime.start(id, soon()));
  t.is(await first, '');
  const second = textOf(await runtime.attach(id, OUTPUT, soon()));
  await runtime.remove(id, { force: false });
  t.is(await second, '');
});

test.serial('/dev/stdin can be opened after the input has ended', async (t) => {
  const id = await host.create('cat; cat /dev/stdin; echo opened', { openStdin: true });
  const client = await host.runtime.attach(id, ONCE, soon());
  const text = textOf(client);
  await host.runtime.start(id, soon());
  await client.closeStdin();
  t.is(await text, 'opened\n');
});
