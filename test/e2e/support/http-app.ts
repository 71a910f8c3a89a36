// A web application that runs in a task, on port 8080. It keeps connections alive, echoes WebSocket messages, and
// finishes its requests before it exits. GET /?wait=MS delays the response.
import { createServer } from 'node:http';
import { hostname } from 'node:os';
import { WebSocketServer } from 'ws';

const { VERSION = '1', STATUS = '200' } = process.env;
let listeningAtMs = 0;

const server = createServer((request, response) => {
  const waitMs = Number(new URL(request.url ?? '/', 'http://app').searchParams.get('wait'));
  const respond = () => {
    const client = request.headers['x-forwarded-for'];
    response.statusCode = Number(STATUS);
    response.end(JSON.stringify({ task: hostname(), version: VERSION, client, listeningAtMs }));
  };
  request.resume().once('end', () => (waitMs > 0 ? setTimeout(respond, waitMs) : respond()));
});
new WebSocketServer({ server }).on('connection', (socket) => {
  socket.on('message', (data) => socket.send(data));
});
server.listen(8080, () => {
  listeningAtMs = Date.now();
});
process.once('SIGTERM', () => server.close(() => process.exit(0)));
