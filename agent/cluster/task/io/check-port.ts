import { Socket } from 'node:net';
import { PROBE_USER_AGENT } from '../../../../shared/model/http/probe.ts';
import { openSockets } from '../../../network/kernel/io/namespace-sockets.ts';
import { type CheckResult, HANDSHAKE_PATH, type PortCheck, parseHead } from '../port-check.ts';

type Request = NonNullable<PortCheck['request']>;

/** How long the rest of a response is read, because servers log an error if their client leaves early. */
const LINGER_MS = 1_000;

/**
 * Connects to a port from inside the network namespace of the process `pid`, so that no proxy counts the request.
 * Resolves once the head of the response has arrived.
 */
export async function checkPort(
  pid: number,
  { address, port, request }: PortCheck,
  signal: AbortSignal,
): Promise<CheckResult> {
  const socket = signal.aborted ? undefined : connect(pid, address, port);
  if (socket === undefined) return 'failed';
  const { promise, resolve } = Promise.withResolvers<CheckResult>();
  const fail = () => resolve('failed');
  signal.addEventListener('abort', fail);
  socket.on('error', fail).on('close', () => resolve('closed'));
  if (request?.protocol === 'h2c') await sendHttp2(socket, request, resolve);
  else {
    let text = '';
    let head: CheckResult | undefined;
    const read = (data: string, isComplete: boolean) => {
      if (head !== undefined) return;
      text += data;
      head = parseHead(text, isComplete);
      if (head !== undefined) resolve(head);
    };
    socket.setEncoding('latin1');
    socket.on('data', (data: string) => read(data, false)).on('end', () => read('', true));
    if (request !== undefined) socket.write(http1Request(request));
    // A write completes once the connection is established. An earlier shutdown would abort the handshake.
    else socket.write('', () => socket.end());
  }
  const result = await promise;
  signal.removeEventListener('abort', fail);
  if (result === 'closed' || result === 'failed') socket.destroy();
  else setTimeout(() => socket.destroy(), LINGER_MS).unref();
  return result;
}

function connect(pid: number, address: string, port: number): Socket | undefined {
  try {
    const [fd] = openSockets(`/proc/${pid}/ns/net`, ['tcp-client'], { address, port });
    return new Socket({ fd, readable: true, writable: true });
  } catch {
    return undefined; // The process has exited, or its namespace has no route to the address.
  }
}

function headersOf({ host, headers }: Request): Record<string, string> {
  const changed = headers.flatMap(({ name, value }) =>
    value ? [[name.toLowerCase(), value]] : [],
  );
  return { host, 'user-agent': PROBE_USER_AGENT, accept: '*/*', ...Object.fromEntries(changed) };
}

function http1Request(request: Request): string {
  const lines = Object.entries({ ...headersOf(request), connection: 'close' }).map(
    ([name, value]) => `${name}: ${value}\r\n`,
  );
  return `GET ${request.path} HTTP/1.1\r\n${lines.join('')}\r\n`;
}

async function sendHttp2(socket: Socket, request: Request, done: (result: CheckResult) => void) {
  const http2 = await import('node:http2');
  const { host, ...headers } = headersOf(request);
  const fail = () => done('failed');
  try {
    const session = http2
      .connect('http://task', { createConnection: () => socket })
      .on('error', fail);
    if (request.path === HANDSHAKE_PATH) {
      session.on('remoteSettings', () => {
        done({ status: 200, location: '' });
        session.close();
      });
      return;
    }
    session
      .request({ ...headers, ':authority': host, ':path': request.path })
      .on('response', ({ ':status': status = 0, location = '' }) => done({ status, location }))
      .on('error', fail)
      .on('close', () => done('closed'))
      .resume();
  } catch {
    fail(); // The connection has already failed, or HTTP/2 forbids one of the route's headers.
  }
}
