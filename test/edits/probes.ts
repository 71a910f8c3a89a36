// Connects to a public endpoint of a stack, which is a port such as `10001` or `10002/udp`, or a host name.

import { createSocket } from 'node:dgram';
import { get } from 'node:http';

/** Returns the host name of the container that responds on a host's `address`, or undefined if none does in time. */
export function responderOf(
  address: string,
  endpoint: string,
  timeoutMs: number,
): Promise<string | undefined> {
  const [, port, udp] = /^(\d+)(\/udp)?$/.exec(endpoint) ?? [];
  if (port === undefined) return overHttp(address, 80, endpoint, timeoutMs);
  return udp
    ? overUdp(address, Number(port), timeoutMs)
    : overHttp(address, Number(port), address, timeoutMs);
}

function overHttp(address: string, port: number, host: string, timeout: number) {
  return new Promise<string | undefined>((resolve) => {
    const options = { host: address, port, path: '/hostname', headers: { host }, agent: false };
    const request = get({ ...options, timeout }, (response) => {
      let body = '';
      response.on('data', (part: Buffer) => {
        body += part;
      });
      response.on('close', () => resolve(response.statusCode === 200 ? body.trim() : undefined));
    });
    request.on('timeout', () => request.destroy());
    request.on('error', () => resolve(undefined));
  });
}

function overUdp(address: string, port: number, timeoutMs: number) {
  return new Promise<string | undefined>((resolve) => {
    const socket = createSocket('udp4');
    const finish = (name?: string) => {
      clearTimeout(timer);
      socket.close();
      resolve(name);
    };
    const timer = setTimeout(finish, timeoutMs);
    socket.once('message', (name) => finish(String(name)));
    socket.once('error', () => finish());
    socket.connect(port, address, () => socket.send('?'));
  });
}
