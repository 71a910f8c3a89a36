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

async function client(target) {
  const [, host, portText] = /^(.*):(\d+)$/.exec(target);
  const port = Number(portText);
  const [busy, idle] = [await openTcp(host, port), await openTcp(host, port)];
  const udp = await openUdp(host, port);
  const requests = {
    'open tcp': () => askTcp(busy),
    'open udp': () => askUdp(udp),
    'new tcp': async () => (await openTcp(host, port)).end(),
    'new udp': async () => (await openUdp(host, port)).close(),
  };
  return async (isCheck) => {
    const all = { ...requests, ...(isCheck && { 'idle tcp': () => askTcp(idle) }) };
    for (const [name, request] of Object.entries(all)) {
      if (failures.size > 0) return;
      await request().catch((error) => failures.add(`${name} ${target}: ${error.code}`));
    }
  };
}

const clients = await Promise.all(process.argv.slice(2).map(client));
let checks = 0;
createInterface({ input: process.stdin }).on('line', () => checks++);
console.log('ready');
for (;;) {
  const isCheck = checks > 0;
  await Promise.all(clients.map((ask) => ask(isCheck)));
  if (isCheck) {
    checks -= 1;
    console.log(JSON.stringify([...failures]));
  }
  await sleep(50);
}
