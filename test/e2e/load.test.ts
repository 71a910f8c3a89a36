// Checks that heavy clients do not delay other clients, make a host appear down, or lose log lines.
import { spawn } from 'node:child_process';
import { connect } from 'node:net';
import test from 'ava';
import { type Host, TestCluster, until } from './support/cluster.ts';

const cluster = new TestCluster('e2e-load');
test.before(() => cluster.up());
test.after.always(() => cluster.down());

/**
 * Sends requests as fast as the socket accepts them and never reads a response. Returns a function that stops the
 * flood.
 */
function flood(host: Host): () => void {
  const requests = 'GET /info HTTP/1.1\r\nHost: d\r\n\r\n'.repeat(2_000);
  const socket = connect(host.socket);
  socket.on('error', () => undefined); // The host is allowed to close the connection.
  socket.pause();
  const send = () => {
    while (!socket.destroyed && socket.write(requests));
  };
  socket.on('drain', send);
  send();
  return () => socket.destroy();
}

test.serial(
  'a host stays healthy when clients send requests without reading the responses',
  async (t) => {
    const [host, other] = [cluster.host(1), cluster.host(2)];
    await cluster.create(other, 'steady', '-d --replicas 6', 'sleep', '100000');
    const idsOf = async () =>
      (await cluster.running(other, 'steady', 6)).map(({ ID }) => ID).sort();
    const before = await idsOf();
    const floods = Array.from({ length: 20 }, () => flood(host));
    for (let i = 0; i < 40; i++) {
      t.is((await cluster.api(host, 'GET', '/_ping')).text, 'OK');
      const states = (await cluster.nodes(other)).map(({ Status }) => Status.State);
      t.deepEqual(states, ['ready', 'ready', 'ready']);
      await new Promise((resolve) => setTimeout(resolve, 200));
    }
    for (const stop of floods) stop();
    t.deepEqual(await idsOf(), before);
  },
);

/** Runs `docker service logs` to completion and counts its lines. */
async function readLogs(host: Host, service: string) {
  const child = spawn('docker', ['-H', `unix://${host.socket}`, 'service', 'logs', service]);
  let lines = 0;
  let stderr = '';
  child.stdout.on('data', (chunk: Buffer) => {
    for (const byte of chunk) if (byte === 10) lines++;
  });
  child.stderr.on('data', (chunk) => {
    stderr += chunk;
  });
  const code = await new Promise((resolve) => child.once('close', resolve));
  return { code, lines, stderr };
}

test.serial('service logs contain every line, even on a busy machine', async (t) => {
  const manager = cluster.host(1);
  const script =
    'yes "a line about as long as those of programs, and some more" | head -n 100000; touch /done; sleep 100000';
  await cluster.create(manager, 'writer', '-d --replicas 2', 'sh', '-c', script);
  const tasks = await cluster.running(manager, 'writer', 2);
  for (const task of tasks) {
    await until('all lines to be written', async () => {
      return (await cluster.execIn(task, 'test -e /done')).code === 0;
    });
  }
  const busy = Array.from({ length: 2 }, () => spawn('sh', ['-c', 'while :; do :; done']));
  t.teardown(() => {
    for (const child of busy) child.kill('SIGKILL');
  });
  const expected = { code: 0, lines: 200_000, stderr: '' };
  for (const host of cluster.hosts.slice(0, 2)) {
    t.deepEqual(await readLogs(host, 'writer'), expected);
  }
});

/** Longer than three heartbeats, but well below the 15 s after which an agent is considered hung. */
const STALLED_MS = 6_000;

/** Stops a host's daemon for `STALLED_MS` to simulate a blocked event loop. */
async function stall(host: Host, whileStalled: () => Promise<void>): Promise<void> {
  const pids = await cluster.local('pids', '--host', host.name);
  const pid = Number(/^shoald (\d+)$/m.exec(pids)?.[1]);
  process.kill(pid, 'SIGSTOP');
  try {
    for (const endMs = performance.now() + STALLED_MS; performance.now() < endMs; ) {
      await whileStalled();
      await new Promise((resolve) => setTimeout(resolve, 200));
    }
  } finally {
    process.kill(pid, 'SIGCONT');
  }
}

test.serial(
  'a host with a busy daemon keeps its tasks, whether or not it runs a manager',
  async (t) => {
    const [manager, host] = [cluster.host(1), cluster.host(3)];
    const isReady = async () => {
      const node = (await cluster.nodes(manager)).find(
        ({ Description }) => Description.Hostname === host.name,
      );
      t.is(node?.Status.State, 'ready');
    };
    await stall(host, isReady);
    await cluster.giveRole(manager, 'demote', host.name);
    await cluster.worker(host);
    await until('its agent to be at another manager', async () => {
      await isReady();
      return true;
    });
    await stall(host, isReady);
  },
);
