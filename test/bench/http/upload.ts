// Measures uploads through the proxy over a simulated link with a long round trip.

import { once } from 'node:events';
import { createServer as createHttpServer } from 'node:http';
import { connect as connectHttp2 } from 'node:http2';
import { request } from 'node:https';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { issue } from '../../agent/network/proxy/haproxy/fixture.ts';
import type { RealProxy } from '../../agent/network/proxy/haproxy/real-proxy.ts';
import { routeOf, serviceOf, updateOf } from '../../agent/network/proxy/haproxy/updates.ts';
import { median } from '../scale/measure.ts';

const HOST = 'upload.test';
const ROUND_TRIP_MS = 50;
/** The largest send buffer that Linux gives a TCP connection by default. */
const TCP_WINDOW_BYTES = 4 * 2 ** 20;
const BODY = Buffer.alloc(30_000_000);

/** Prints the speeds over HTTP/1.1 and HTTP/2, and their ratio. */
export async function compareUploads(real: RealProxy, rounds: number): Promise<void> {
  const task = createHttpServer((upload, response) => {
    upload.resume().on('end', () => response.end('received'));
  });
  const link = createServer({ noDelay: true }, (client) => {
    const proxy = connect({ host: '127.0.0.1', port: real.httpsPort, noDelay: true });
    delay(client, proxy);
    delay(proxy, client);
  });
  const [taskPort, port] = [await listen(task), await listen(link)];
  const { ca, certificates } = issue(HOST);
  // The second route makes every version of HAProxy offer HTTP/2.
  const routes = [
    routeOf(HOST, taskPort),
    routeOf(HOST, taskPort, { name: 'rpc', path: '/rpc', protocol: 'h2c' }),
  ];
  await real.proxy.apply(updateOf({ upload: serviceOf(routes) }, { certificates }));

  const tls = { ca, servername: HOST };
  const overHttp1 = async () => {
    const options = {
      host: '127.0.0.1',
      port,
      method: 'PUT',
      headers: { host: HOST },
      agent: false,
    };
    const [response] = await once(request({ ...options, ...tls }).end(BODY), 'response');
    return text(response);
  };
  const overHttp2 = () => {
    const session = connectHttp2(`https://127.0.0.1:${port}`, { ...tls, maxSessionMemory: 100 });
    const headers = { ':method': 'PUT', ':authority': HOST, 'content-length': BODY.length };
    return text(session.request(headers).end(BODY)).finally(() => session.destroy());
  };
  const speeds: [number, number][] = [];
  for (let round = 0; round < rounds; round++) {
    speeds.push([await megabytesPerSecond(overHttp1), await megabytesPerSecond(overHttp2)]);
  }
  const [http1, http2] = [median(speeds.map(([a]) => a)), median(speeds.map(([, b]) => b))];
  const ratio = median(speeds.map(([a, b]) => b / a)).toFixed(2);
  console.log(
    `upload at ${ROUND_TRIP_MS} ms: ${http2.toFixed(1)} MB/s over HTTP/2 against ${http1.toFixed(1)} over HTTP/1.1, ratio ${ratio}`,
  );
  task.close().closeAllConnections();
  link.close();
}

async function listen(server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}

/** Delivers data after half a round trip. Like TCP, it pauses the sender while a full window is unacknowledged. */
function delay(from: Socket, to: Socket): void {
  let unacknowledged = 0;
  from.on('data', (chunk: Buffer) => {
    unacknowledged += chunk.length;
    if (unacknowledged >= TCP_WINDOW_BYTES) from.pause();
    setTimeout(() => to.write(chunk), ROUND_TRIP_MS / 2);
    setTimeout(() => {
      unacknowledged -= chunk.length;
      if (unacknowledged < TCP_WINDOW_BYTES) from.resume();
    }, ROUND_TRIP_MS);
  });
  from.on('error', () => from.destroy());
  from.on('close', () => setTimeout(() => to.destroy(), ROUND_TRIP_MS));
}

async function megabytesPerSecond(upload: () => Promise<string>): Promise<number> {
  const start = performance.now();
  const response = await upload();
  if (response !== 'received') throw new Error(`the upload failed: ${response}`);
  return BODY.length / 1000 / (performance.now() - start);
}
