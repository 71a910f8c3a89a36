// An in-process HTTP proxy that forwards requests for every host to one loopback port.
import { once } from 'node:events';
import { createServer, type IncomingMessage, request as send } from 'node:http';
import { type AddressInfo, connect, createServer as createTcpServer, type Socket } from 'node:net';

export class FakeProxy {
  /** `METHOD target` of each request, followed by its proxy credentials. */
  readonly log: string[] = [];
  /** Required credentials as `user:password`. Empty disables authentication. */
  credentials = '';
  readonly #server;
  readonly #port: number;

  constructor(host: string) {
    this.#port = Number(host.split(':').at(-1));
    this.#server = createServer((request, response) => {
      if (!this.#admits(request)) {
        response.writeHead(407).end();
        return;
      }
      const { pathname, search } = new URL(request.url ?? '');
      const { method, headers } = request;
      const passed = send(
        { port: this.#port, path: `${pathname}${search}`, method, headers },
        (answer) => {
          response.writeHead(answer.statusCode ?? 0, answer.headers);
          answer.pipe(response);
        },
      );
      request.pipe(passed);
    });
    this.#server.on('connect', (request: IncomingMessage, client: Socket) => {
      client.on('error', () => undefined);
      if (!this.#admits(request)) {
        client.end('HTTP/1.1 407 Proxy Authentication Required\r\n\r\n');
        return;
      }
      const server = connect(this.#port, '127.0.0.1', () => {
        client.write('HTTP/1.1 200 Connection established\r\n\r\n');
        client.pipe(server).pipe(client);
      });
      server.on('error', () => client.destroy());
      client.on('close', () => server.destroy());
    });
  }

  async start(): Promise<this> {
    await new Promise<void>((done) => this.#server.listen(0, '127.0.0.1', done));
    return this;
  }

  stop(): void {
    this.#server.closeAllConnections();
    this.#server.close();
  }

  get host(): string {
    return `127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  #admits({ method, url, headers }: IncomingMessage): boolean {
    const given = headers['proxy-authorization']?.replace('Basic ', '') ?? '';
    const credentials = Buffer.from(given, 'base64').toString();
    this.log.push(`${method} ${url} ${credentials}`.trim());
    return this.credentials === '' || credentials === this.credentials;
  }
}

/** Like FakeProxy, but for SOCKS 5. It accepts the credentials `joe:p@ss` or no authentication. */
export class FakeSocks {
  /** `host:port user:password` of each connection. */
  readonly log: string[] = [];
  readonly #clients = new Set<Socket>();
  readonly #server = createTcpServer((client) => {
    this.#clients.add(client);
    client.on('error', () => undefined).on('close', () => this.#clients.delete(client));
    this.#serve(client).catch(() => client.destroy());
  });
  readonly #port: number;

  constructor(host: string) {
    this.#port = Number(host.split(':').at(-1));
  }

  async start(): Promise<this> {
    await new Promise<void>((done) => this.#server.listen(0, '127.0.0.1', done));
    return this;
  }

  stop(): void {
    this.#server.close();
    for (const client of this.#clients) client.destroy();
  }

  get host(): string {
    return `127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  async #serve(client: Socket): Promise<void> {
    // The client waits for each response, so every chunk is exactly one message.
    const next = async () => {
      const [bytes] = (await once(client, 'data')) as [Buffer];
      return bytes;
    };
    const [, , method = 0] = await next();
    client.write(Buffer.of(5, method));
    let credentials = '';
    if (method === 2) {
      const bytes = await next();
      const split = 2 + (bytes[1] ?? 0);
      credentials = `${bytes.subarray(2, split)}:${bytes.subarray(split + 1)}`;
      client.write(Buffer.of(1, credentials === 'joe:p@ss' ? 0 : 1));
      if (credentials !== 'joe:p@ss') return;
    }
    const request = await next();
    const end = 5 + (request[4] ?? 0);
    this.log.push(`${request.subarray(5, end)}:${request.readUInt16BE(end)} ${credentials}`);
    const server = connect(this.#port, '127.0.0.1', () => {
      client.write(Buffer.of(5, 0, 0, 1, 127, 0, 0, 1, 0, 0));
      client.pipe(server).pipe(client);
    });
    server.on('error', () => client.destroy());
    client.on('close', () => server.destroy());
  }
}
