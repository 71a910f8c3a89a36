// keep-asking.mjs HOST:PORT...: sends requests to each `echo.mjs` without pause, over open and new TCP and UDP sockets. One more
// TCP connection stays idle. For each line of input, it uses every socket again and prints the failures so far as JSON.
import dgram from 'node:dgram';
import { EventEmitter, once } from 'node:events';
import net from 'node:net';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';

/**
 * The kernel activates a transaction's rules before the elements of its interval sets, so a packet that arrives within
 * that fraction of a millisecond can be dropped. An outage loses consecutive datagrams.
 */
const MAX_LOST_DATAGRAMS = 1;
const TIMEOUT_MS = 20_000;

const failures = new Set();
const next = (socket, event) => once(socket, event, { signal: AbortSignal.timeout(TIMEOUT_MS) });

async function openTcp(host, port) {
  const socket = net.connect({ host, port });
  socket.on('error', (error) => failures.add(`tcp ${host} ${port}: ${error.code}`));
  await next(socket, 'data');
  return socket;
}

async function connectUdp(host, port) {
  const socket = dgram.createSocket(host.includes(':') ? 'udp6' : 'udp4');
  socket.on('error', (error) => failures.add(`udp ${host} ${port}: ${error.code}`));
  await new Promise((resolve) => socket.connect(port, host, resolve));
  return socket;
}

function askTcp(socket) {
  socket.write('ping');
  return next(socket, 'data');
}

/** Counts the datagrams that have no answer yet. Senders do not wait for an answer, so they keep sending in an outage. */
class Datagrams extends EventEmitter {
  #unanswered = 0;

  send(socket) {
    this.#unanswered++;
    socket.send('x');
  }

  watch(socket) {
    return socket.on('message', () => {
      this.#unanswered--;
      this.emit('answer');
    });
  }

  async answered() {
    while (this.#unanswered > MAX_LOST_DATAGRAMS) await next(this, 'answer');
  }
}

/** Opens the sockets for one target, and returns its kinds of request. */
async function requestsTo(target) {
  const [, host, portText] = /^(.*):(\d+)$/.exec(target);
  const port = Number(portText);
  const [busy, idle] = [await openTcp(host, port), await openTcp(host, port)];
  const [open, fresh] = [new Datagrams(), new Datagrams()];
  const udp = open.watch(await connectUdp(host, port));
  open.send(udp);
  await next(udp, 'message');
  const sendFresh = async () => {
    const socket = fresh.watch(await connectUdp(host, port));
    fresh.send(socket.once('message', () => socket.close()));
  };
  return [
    { name: 'open tcp', send: () => askTcp(busy) },
    { name: 'open udp', send: () => open.send(udp), datagrams: open },
    { name: 'new tcp', send: async () => (await openTcp(host, port)).end() },
    { name: 'new udp', send: sendFresh, datagrams: fresh },
    { name: 'idle tcp', send: () => askTcp(idle), isIdle: true },
  ].map((request) => ({ ...request, target, last: Promise.resolve() }));
}

/** Runs a step of a request after its previous step has finished. */
function enqueue(request, step) {
  request.last = request.last
    .then(() => (failures.size > 0 ? undefined : step()))
    .catch((error) => failures.add(`${request.name} ${request.target}: ${error.code}`));
  return request.last;
}

async function repeat(request) {
  for (;;) {
    await enqueue(request, request.send);
    await sleep(50);
  }
}

/** Sends enough requests to detect a broken socket, and waits for their answers. */
function check(request) {
  return enqueue(request, async () => {
    for (let sent = 0; sent <= MAX_LOST_DATAGRAMS; sent++) await request.send();
    await request.datagrams?.answered();
  });
}

const requests = (await Promise.all(process.argv.slice(2).map(requestsTo))).flat();
// Each kind has its own loop. Otherwise a TCP retransmission would delay the UDP requests until an outage is over, and hide it.
for (const request of requests) if (!request.isIdle) void repeat(request);
console.log('ready');
for await (const _ of createInterface({ input: process.stdin })) {
  await Promise.all(requests.map(check));
  console.log(JSON.stringify([...failures]));
}
