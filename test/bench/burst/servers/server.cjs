// WORKERS is the size of a pool, like that of a database client. Static files, long polls and WebSockets do not use it.
const { readFileSync } = require('node:fs');
const { createServer, get } = require('node:http');
const { setTimeout: sleep } = require('node:timers/promises');

const WEBSOCKET_GUID = '258EAFA5-E914-47DA-95CA-C5AB0DC85B11';
const FILE = readFileSync('/app/site.css');
const waiting = [];
let free = Number(process.env.WORKERS);

function cpuMs() {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

async function page(waitMs) {
  if (free > 0) free--;
  else await new Promise((resolve) => waiting.push(resolve));
  if (waitMs > 0) await sleep(waitMs);
  const endMs = cpuMs() + Number(process.env.CPU_MS);
  while (cpuMs() < endMs);
  if (waiting.length > 0) waiting.shift()();
  else free++;
  return 'page\n';
}

// Requests a page of this site through the proxy that the visitor has used, as server-side rendering does.
function render({ headers }, response) {
  const end = (status) => response.writeHead(status).end('page\n');
  const options = { host: headers['x-proxy'], path: '/page', headers: { host: headers.host } };
  get(options, (inner) => end(inner.resume().statusCode)).on('error', () => end(502));
}

// Leaves the body unread at first, like a server that passes it on to a slow store.
async function store(request, response, waitMs) {
  await sleep(waitMs);
  request.on('end', () => response.end('stored\n')).resume();
}

// A query such as `?3000` replaces WAIT_MS.
const server = createServer(async (request, response) => {
  const [path, waitMs = process.env.WAIT_MS] = request.url.split('?');
  if (path === '/page') response.end(await page(Number(waitMs)));
  else if (path === '/poll') response.end(await sleep(Number(waitMs), 'no news\n'));
  else if (path === '/render') render(request, response);
  else if (path === '/upload') await store(request, response, Number(waitMs));
  else response.setHeader('content-type', 'text/css').end(FILE);
});
server.on('upgrade', ({ headers }, socket) => {
  const hash = require('node:crypto').createHash('sha1');
  const accept = hash.update(headers['sec-websocket-key'] + WEBSOCKET_GUID).digest('base64');
  socket.on('error', () => socket.destroy()).on('end', () => socket.end());
  socket.resume().write('HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\n');
  socket.write(`Upgrade: websocket\r\nSec-WebSocket-Accept: ${accept}\r\n\r\n`);
});
server.listen(8080);
process.once('SIGTERM', () => process.exit());
