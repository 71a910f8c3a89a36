// HTTPS clients for the routes of a cluster. They connect to a node's address, and verify the route's host name.
import { once } from 'node:events';
import { connect } from 'node:http2';
import { Agent, request } from 'node:https';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { WebSocket } from 'ws';

/** Only stops a broken test. */
const TIMEOUT_MS = 30_000;
const PAUSE_MS = 10;

export type Site = Readonly<{ address: string; hostName: string; ca: string }>;
export type Response = Readonly<{ status: number; body: string }>;
type Client = Readonly<{ name: string; send(): Promise<Response>; close(): void }>;

/** Sends one request, by default a POST, which a proxy cannot safely repeat. Without `agent`, it uses a new connection. */
export async function post(
  { address, hostName, ca }: Site,
  path = '/',
  agent: Agent | false = false,
  method = 'POST',
): Promise<Response> {
  const sent = request({
    ...{ host: address, servername: hostName, ca, agent, path, method },
    headers: { host: hostName },
    signal: AbortSignal.timeout(TIMEOUT_MS),
  });
  const [response] = await once(sent.end(method === 'POST' ? 'order' : ''), 'response');
  return { status: response.statusCode, body: await text(response) };
}

/**
 * Sends requests to each site over new connections, a kept-alive connection and HTTP/2. The returned function stops the
 * clients, and returns the number of requests and a description of each failure.
 */
export function startLoad(
  sites: readonly Site[],
  path: string,
): () => Promise<{ sent: number; failures: string[] }> {
  const failures: string[] = [];
  let sent = 0;
  let isOver = false;
  const run = async (client: Client) => {
    while (!isOver) {
      sent += 1;
      const { status, body } = await client
        .send()
        .catch((error) => ({ status: 0, body: String(error) }));
      if (status !== 200) {
        failures.push(`${new Date().toISOString()} ${client.name}: ${status} ${body}`);
      }
      await sleep(PAUSE_MS);
    }
    client.close();
  };
  const running = sites.flatMap((site) => clientsOf(site, path)).map(run);
  return async () => {
    isOver = true;
    await Promise.all(running);
    return { sent, failures };
  };
}

/** Like `startLoad`, but sends requests at a fixed rate, whether or not earlier ones have been answered. */
export function startSteadyLoad(
  sites: readonly Site[],
  perSecond: number,
  requestOf: (count: number) => readonly [method: string, path: string],
): () => Promise<{ sent: number; failures: string[] }> {
  const agent = new Agent({ keepAlive: true });
  const failures: string[] = [];
  const requests: Promise<void>[] = [];
  const send = async (site: Site, method: string, path: string) => {
    const { status, body } = await post(site, path, agent, method).catch((error) => ({
      status: 0,
      body: String(error),
    }));
    if (status !== 200) failures.push(`${new Date().toISOString()} ${path}: ${status} ${body}`);
  };
  const timer = setInterval(() => {
    const site = sites[requests.length % sites.length];
    if (site !== undefined) requests.push(send(site, ...requestOf(requests.length)));
  }, 1000 / perSecond);
  return async () => {
    clearInterval(timer);
    await Promise.all(requests);
    agent.destroy();
    return { sent: requests.length, failures };
  };
}

function clientsOf(site: Site, path: string): Client[] {
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  return [
    {
      name: `${site.address}, new connections`,
      send: () => post(site, path),
      close: () => undefined,
    },
    {
      name: `${site.address}, keep-alive`,
      send: () => post(site, path, agent),
      close: () => agent.destroy(),
    },
    http2Client(site, path),
  ];
}

/** Like a browser, the client opens a new connection after a GOAWAY frame. */
function http2Client({ address, hostName, ca }: Site, path: string): Client {
  // A connection error also fails the request in progress, which reports it.
  const open = () =>
    connect(`https://${address}`, { servername: hostName, ca }).on('error', () => undefined);
  let session = open();
  return {
    name: `${address}, HTTP/2`,
    async send() {
      if (session.closed || session.destroyed) session = open();
      const signal = AbortSignal.timeout(TIMEOUT_MS);
      const headers = { ':method': 'POST', ':authority': hostName, ':path': path };
      const stream = session.request(headers, { signal });
      const [response] = await once(stream.end('order'), 'response', { signal });
      return { status: response[':status'], body: await text(stream) };
    },
    close: () => session.close(),
  };
}

/** Opens a WebSocket. The returned function closes it, and reports whether it still echoed a message. */
export async function openWebSocket({ address, hostName, ca }: Site) {
  const options = { servername: hostName, ca, headers: { host: hostName } };
  const socket = new WebSocket(`wss://${address}/`, options);
  await once(socket, 'open');
  return async (): Promise<boolean> => {
    if (socket.readyState !== WebSocket.OPEN) return false;
    socket.send('hello');
    const [echo] = await once(socket, 'message', { signal: AbortSignal.timeout(TIMEOUT_MS) });
    socket.terminate();
    return String(echo) === 'hello';
  };
}
