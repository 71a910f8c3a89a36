// keep-asking.mjs HOST:PORT...: sends requests to each `echo.mjs` without pause, over open and new TCP and UDP sockets. One more
// TCP connection stays idle. For each line of input, it uses every socket once more and prints the failures so far as JSON.
import dgram from 'node:dgram';
import { once } from 'node:events';
import net from 'node:net';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';

const failures = new Set();
const next = (socket, event) => once(socket, event, { signal: AbortSignal.timeout(20_000) });

async function openTcp(host, port) {
  const socket = net.connect({ host, port });
  socket.on('error', (error) => failures.add(`tcp ${host} ${port}: ${error.code}`));
  await next(socket, 'data');
  return socket;
}

async function openUdp(host, port) {
  const socket = dgram.createSocket(host.includes(':') ? 'udp6' : 'udp4');
  await new Promise((resolve) => socket.connect(port, host, resolve));
  await askUdp(socket);
  return socket;
}

function askTcp(socket) {
  socket.write('ping');
  return next(socket, 'data');
}

function askUdp(socket) {
  socket.send('x');
  return next(socket, 'message');
}

/** Opens the sockets for one target, and returns its kinds of request. */
async function requestsTo(target) {
  const [, host, portText] = /^(.*):(\d+)$/.exec(target);
  const port = Number(portText);
  const [busy, idle] = [await openTcp(host, port), await openTcp(host, port)];
  const udp = await openUdp(host, port);
  return [
    { name: 'open tcp', send: () => askTcp(busy) },
    { name: 'open udp', send: () => askUdp(udp) },
    { name: 'new tcp', send: async () => (await openTcp(host, port)).end() },
    { name: 'new udp', send: async () => (await openUdp(host, port)).close() },
    { name: 'idle tcp', send: () => askTcp(idle), isIdle: true },
  ].map((request) => ({ ...request, target, last: Promise.resolve() }));
}

/** Sends a request after the previous one of its kind has finished. */
function sendNext(request) {
  const { name, target, send } = request;
  request.last = request.last
    .then(() => (failures.size > 0 ? undefined : send()))
    .catch((error) => failures.add(`${name} ${target}: ${error.code}`));
  return request.last;
}

async function repeat(request) {
  for (;;) {
    await sendNext(request);
    await sleep(50);
  }
}

const requests = (await Promise.all(process.argv.slice(2).map(requestsTo))).flat();
// Each kind has its own loop. Otherwise a TCP retransmission would delay the UDP requests until an outage is over, and hide it.
for (const request of requests) if (!request.isIdle) void repeat(request);
console.log('ready');
for await (const _ of createInterface({ input: process.stdin })) {
  await Promise.all(requests.map(sendNext));
  console.log(JSON.stringify([...failures]));
}
