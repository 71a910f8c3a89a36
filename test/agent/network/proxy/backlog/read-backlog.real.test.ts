// Reads the backlog of real sockets in a network namespace of their own. Requires root.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import test, { type ExecutionContext } from 'ava';
import { readBacklog } from '../../../../../agent/network/proxy/backlog/io/read-backlog.ts';

const PORT = 8080;

type Server = Readonly<{ listen: object; connect: object; accepts: boolean; bytes: number }>;

/** Starts a server that reads nothing, sends it three requests, and returns the backlog of `PORT`. */
async function backlogWith(t: ExecutionContext, { listen, connect, accepts, bytes }: Server) {
  const main = `
    const [net, { once }] = [require('net'), require('events')];
    const held = [];
    const server = net.createServer({ pauseOnConnect: true }, (socket) => held.push(socket));
    const clients = \`for (let count = 0; count < 3; count++) {
      const socket = require('net').connect(JSON.parse(process.argv[1]));
      socket.write(Buffer.alloc(${bytes}), () => ++globalThis.sent === 3 && console.log());
    }
    globalThis.sent = 0;
    process.stdin.resume().on('end', () => process.exit());\`;
    server.listen(${JSON.stringify(listen)}, async () => {
      const run = require('child_process')[${accepts} ? 'spawn' : 'spawnSync'];
      const child = run(process.execPath, ['-e', clients, process.argv[1]], { stdio: [0, ${accepts} ? 'pipe' : 1, 2] });
      if (!${accepts}) process.exit();
      child.on('exit', () => process.exit());
      await once(child.stdout, 'data');
      while (held.length < 3) await once(server, 'connection');
      console.log();
    });`;
  const script = 'ip link set lo up && exec "$0" -e "$1" "$2"';
  const child = spawn(
    'unshare',
    ['--net', 'sh', '-c', script, process.execPath, main, JSON.stringify(connect)],
    {
      stdio: ['pipe', 'pipe', 'inherit'],
    },
  );
  t.teardown(() => void child.stdin.end());
  await once(child.stdout, 'data');
  return readBacklog(`/proc/${child.pid}/ns/net`, PORT);
}

const tcp = (host: string, port: number, to = '127.0.0.1') => ({
  listen: { host, port },
  connect: { host: to, port },
});
const UNIX = { listen: { path: '\0backlog' }, connect: { path: '\0backlog' } };

for (const [title, server] of [
  ["on the route's port", tcp('0.0.0.0', PORT)],
  ['on a dual-stack port', tcp('::', PORT)],
  ['on a port behind the route', tcp('127.0.0.1', 9000)],
  ['on a Unix socket', UNIX],
] as const) {
  for (const accepts of [false, true]) {
    test.serial(
      `${accepts ? 'accepted' : 'unaccepted'} requests ${title} count once`,
      async (t) => {
        t.is(await backlogWith(t, { ...server, accepts, bytes: 500 }), 3);
      },
    );
  }
}

test.serial('an unread upload or ping is no backlog', async (t) => {
  for (const bytes of [6, 40_000])
    t.is(await backlogWith(t, { ...tcp('0.0.0.0', PORT), accepts: true, bytes }), 0);
});
