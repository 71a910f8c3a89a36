// Uses the site of examples/django as a browser does.
import { randomUUID } from 'node:crypto';
import * as http from 'node:http';
import * as https from 'node:https';
import { buffer } from 'node:stream/consumers';
import { gunzipSync } from 'node:zlib';

/** Only stops a broken test. */
const TIMEOUT_MS = 60_000;

/** The origins that the example's `.env` allows: its route, and the port that nginx publishes. */
const ORIGINS = { route: 'https://django.example.com', port: 'http://localhost:8000' } as const;

/** A file whose upload the site has acknowledged. */
export type Upload = Readonly<{ name: string; content: string }>;

type Reply = Readonly<{ status: number; headers: http.IncomingHttpHeaders; body: Buffer }>;

/** The site at the address of one host. No method retries a request. */
export class Site {
  readonly #address: string;
  readonly #origin: URL;
  readonly #timeoutMs: number;

  constructor(address: string, through: keyof typeof ORIGINS, timeoutMs = TIMEOUT_MS) {
    this.#timeoutMs = timeoutMs;
    this.#address = address;
    this.#origin = new URL(ORIGINS[through]);
  }

  /** Returns the title of the page, which needs nginx, Gunicorn and the database. */
  async title(): Promise<string | undefined> {
    return /<title>(.*)<\/title>/.exec((await this.#get('/')).body.toString())?.[1];
  }

  /** Submits a new file with the page's form. Throws unless the site has acknowledged it. */
  async upload(): Promise<Upload> {
    const page = await this.#get('/');
    const token = /name="csrfmiddlewaretoken" value="(\w+)"/.exec(page.body.toString())?.[1] ?? '';
    const upload = { name: `${randomUUID()}.txt`, content: randomUUID() };
    const form = new FormData();
    form.set('csrfmiddlewaretoken', token);
    form.set('file', new File([upload.content], upload.name));
    const encoded = new Response(form);
    const headers = {
      'content-type': encoded.headers.get('content-type') ?? '',
      cookie: page.headers['set-cookie']?.[0]?.split(';')[0] ?? '',
      origin: this.#origin.origin,
    };
    const { status } = await this.#send('/', headers, Buffer.from(await encoded.arrayBuffer()));
    if (status !== 302) throw new Error(`the upload returned status ${status}`);
    return upload;
  }

  /**
   * Describes what the site lacks of each upload: its row, its file, or the result of its job. The list is empty once the
   * workers have finished, unless something was lost. Throws if the page does not load.
   */
  async missing(uploads: readonly Upload[]): Promise<string[]> {
    const page = (await this.#get('/')).body.toString();
    const faults: string[] = [];
    for (const upload of uploads) {
      const part = await this.#missingPart(page, upload);
      if (part !== undefined) faults.push(`the ${part} of ${upload.name}`);
    }
    return faults;
  }

  async #missingPart(page: string, { name, content }: Upload): Promise<string | undefined> {
    const [original, compressed] = [`/media/uploads/${name}`, `/media/compressed/${name}.gz`];
    if (!page.includes(`"${original}"`)) return 'row';
    const file = await this.#send(original);
    if (file.status !== 200 || file.body.toString() !== content) return 'file';
    if (!page.includes(`"${compressed}"`)) return 'job';
    const result = await this.#send(compressed);
    const isIntact = result.status === 200 && gunzipSync(result.body).toString() === content;
    return isIntact ? undefined : 'compressed file';
  }

  async #get(path: string): Promise<Reply> {
    const reply = await this.#send(path);
    if (reply.status !== 200) throw new Error(`${path} returned status ${reply.status}`);
    return reply;
  }

  async #send(path: string, headers: http.OutgoingHttpHeaders = {}, body?: Buffer): Promise<Reply> {
    const { protocol, host, hostname, port } = this.#origin;
    const options = {
      host: this.#address,
      port,
      path,
      method: body === undefined ? 'GET' : 'POST',
      headers: { ...headers, host },
      agent: false,
      signal: AbortSignal.timeout(this.#timeoutMs),
      servername: hostname,
      // The certificate is from the test cluster's own authority.
      rejectUnauthorized: false,
    };
    const response = await new Promise<http.IncomingMessage>((resolve, reject) => {
      (protocol === 'http:' ? http : https).request(options, resolve).on('error', reject).end(body);
    });
    const status = response.statusCode ?? 0;
    return { status, headers: response.headers, body: await buffer(response) };
  }
}
