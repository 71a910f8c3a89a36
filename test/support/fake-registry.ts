// An in-process registry with fault injection.
import { createHash } from 'node:crypto';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import type { TlsOptions } from 'node:tls';
import { gzipSync } from 'node:zlib';
import { pack } from 'tar-stream';

export const sha256 = (data: Uint8Array | string) =>
  `sha256:${createHash('sha256').update(data).digest('hex')}`;

const MANIFEST = 'application/vnd.oci.image.manifest.v1+json';
const INDEX = 'application/vnd.oci.image.index.v1+json';

export type Descriptor = { mediaType: string; digest: string; size: number; platform?: object };

/** Returns a layer with one file, both as a plain tar and gzipped as most registries store it. */
export async function layer(path: string, text: string): Promise<{ tar: Buffer; gzip: Buffer }> {
  const tar = pack();
  tar.entry({ name: path, mtime: new Date(0) }, text);
  tar.finalize();
  const chunks: Buffer[] = [];
  for await (const chunk of tar as AsyncIterable<Buffer>) chunks.push(chunk);
  const whole = Buffer.concat(chunks);
  return { tar: whole, gzip: gzipSync(whole) };
}

export class FakeRegistry {
  readonly blobs = new Map<string, Buffer>();
  readonly manifests = new Map<string, { type: string; body: Buffer }>();
  /** Chunks received for unfinished uploads, by upload number. */
  readonly uploads = new Map<string, Buffer[]>();
  /** `METHOD path status` of each request. */
  readonly log: string[] = [];
  /** Called before each request is handled. Returns true if it has sent the response itself. */
  fault: (request: IncomingMessage, response: ServerResponse) => boolean = () => false;
  readonly #server;
  readonly #secure: boolean;

  constructor(tls?: TlsOptions) {
    const handle = (request: IncomingMessage, response: ServerResponse) =>
      this.#handle(request, response);
    this.#secure = tls !== undefined;
    this.#server = tls === undefined ? createServer(handle) : createTlsServer(tls, handle);
  }

  async start(address = '127.0.0.1'): Promise<this> {
    await new Promise<void>((done) => this.#server.listen(0, address, done));
    return this;
  }

  async stop(): Promise<void> {
    this.#server.closeAllConnections();
    await new Promise((done) => this.#server.close(done));
  }

  get host(): string {
    const { address, port } = this.#server.address() as AddressInfo;
    return `${address}:${port}`;
  }

  get url(): string {
    return `${this.#secure ? 'https' : 'http'}://${this.host}`;
  }

  /** Returns the number of logged requests that contain `part`. */
  count(part: string): number {
    return this.log.filter((line) => line.includes(part)).length;
  }

  blob(data: Buffer, mediaType: string): Descriptor {
    const digest = sha256(data);
    this.blobs.set(digest, data);
    return { mediaType, digest, size: data.length };
  }

  manifest(reference: string, body: object, type = MANIFEST): Descriptor {
    const bytes = Buffer.from(JSON.stringify(body));
    const digest = sha256(bytes);
    for (const key of [reference, digest]) this.manifests.set(key, { type, body: bytes });
    return { mediaType: type, digest, size: bytes.length };
  }

  /** Adds an image with these layers under a tag. */
  image(
    tag: string,
    layers: readonly { tar: Buffer; gzip: Buffer }[],
    config: object = {},
  ): Descriptor {
    const document = {
      architecture: 'amd64',
      os: 'linux',
      config,
      rootfs: { type: 'layers', diff_ids: layers.map(({ tar }) => sha256(tar)) },
    };
    return this.manifest(tag, {
      schemaVersion: 2,
      mediaType: MANIFEST,
      config: this.blob(
        Buffer.from(JSON.stringify(document)),
        'application/vnd.oci.image.config.v1+json',
      ),
      layers: layers.map(({ gzip }) =>
        this.blob(gzip, 'application/vnd.oci.image.layer.v1.tar+gzip'),
      ),
    });
  }

  index(tag: string, manifests: readonly Descriptor[]): Descriptor {
    return this.manifest(tag, { schemaVersion: 2, mediaType: INDEX, manifests }, INDEX);
  }

  #handle(request: IncomingMessage, response: ServerResponse): void {
    response.on('close', () =>
      this.log.push(`${request.method} ${request.url} ${response.statusCode}`),
    );
    if (this.fault(request, response)) return;
    if (request.url === '/v2/') {
      response.end('{}');
      return;
    }
    const isRead =
      request.method === 'GET' ||
      (request.method === 'HEAD' && request.url?.includes('/manifests/'));
    if (!isRead || request.url?.includes('/uploads/')) {
      this.#write(request, response);
      return;
    }
    if (/\/tags\/list(\?|$)/.test(request.url ?? '')) {
      this.#listTags(request, response);
      return;
    }
    const [, kind, name = ''] =
      /^\/v2\/.+\/(manifests|blobs)\/([^/]+)$/.exec(request.url ?? '') ?? [];
    if (kind === 'manifests') {
      const found = this.manifests.get(name);
      if (found === undefined) {
        refuse(response, 404, 'MANIFEST_UNKNOWN', 'manifest unknown');
        return;
      }
      response.writeHead(200, {
        'content-type': found.type,
        'docker-content-digest': sha256(found.body),
      });
      response.end(found.body);
      return;
    }
    const blob = this.blobs.get(name);
    if (blob === undefined) {
      refuse(response, 404, 'BLOB_UNKNOWN', 'blob unknown to registry');
      return;
    }
    const from = Number(/bytes=(\d+)-/.exec(request.headers.range ?? '')?.[1] ?? 0);
    response.writeHead(from > 0 ? 206 : 200, { 'content-length': blob.length - from });
    response.end(blob.subarray(from));
  }

  /** Handles blob HEAD requests and pushes. All repositories share one set of blobs. */
  async #write(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { pathname, searchParams } = new URL(request.url ?? '', this.url);
    const name = pathname.split('/').at(-1) ?? '';
    if (request.method === 'HEAD') {
      response.writeHead(this.blobs.has(name) ? 200 : 404).end();
      return;
    }
    if (pathname.includes('/manifests/')) {
      const body = Buffer.concat(await Array.fromAsync(request as AsyncIterable<Buffer>));
      const type = request.headers['content-type'] ?? '';
      for (const key of [name, sha256(body)]) this.manifests.set(key, { type, body });
      response.writeHead(201).end();
      return;
    }
    if (request.method === 'POST') {
      const upload = `${this.uploads.size + 1}`;
      this.uploads.set(upload, []);
      response.writeHead(202, { location: `${pathname}${upload}?state=a` }).end();
      return;
    }
    const parts = this.uploads.get(name);
    if (parts === undefined) {
      refuse(response, 404, 'BLOB_UPLOAD_UNKNOWN', 'blob upload unknown to registry');
      return;
    }
    const length = () => parts.reduce((sum, part) => sum + part.length, 0);
    const from = Number(/^(\d+)-/.exec(request.headers['content-range'] ?? '')?.[1] ?? length());
    if (from !== length()) {
      refuse(response, 416, 'RANGE_INVALID', 'invalid content range');
      return;
    }
    try {
      for await (const part of request as AsyncIterable<Buffer>) parts.push(part);
    } catch {
      return; // The upload was interrupted. Keep the data received so far.
    }
    const headers = { location: `${pathname}?state=b`, range: `0-${Math.max(0, length() - 1)}` };
    if (request.method !== 'PUT') {
      response.writeHead(request.method === 'GET' ? 204 : 202, headers).end();
      return;
    }
    const digest = searchParams.get('digest') ?? '';
    const whole = Buffer.concat(parts);
    if (sha256(whole) !== digest) {
      refuse(response, 400, 'DIGEST_INVALID', 'provided digest did not match uploaded content');
      return;
    }
    this.blobs.set(digest, whole);
    response.writeHead(201).end();
  }

  /** Lists tags, two per page. */
  #listTags(request: IncomingMessage, response: ServerResponse): void {
    const tags = [...this.manifests.keys()].filter((key) => !key.startsWith('sha256:'));
    const last = new URL(request.url ?? '', this.url).searchParams.get('last');
    const from = last === null ? 0 : tags.indexOf(last) + 1;
    const page = tags.slice(from, from + 2);
    if (from + 2 < tags.length) {
      response.setHeader('link', `</v2/x/tags/list?n=2&last=${page.at(-1)}>; rel="next"`);
    }
    response.end(JSON.stringify({ name: 'x', tags: page }));
  }
}

export function refuse(
  response: ServerResponse,
  status: number,
  code: string,
  message: string,
  headers: Record<string, string> = {},
): true {
  response.writeHead(status, { 'content-type': 'application/json', ...headers });
  response.end(JSON.stringify({ errors: [{ code, message }] }));
  return true;
}
