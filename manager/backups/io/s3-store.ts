import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { open, rm } from 'node:fs/promises';
import type { IncomingMessage, RequestOptions } from 'node:http';
import { pipeline } from 'node:stream/promises';
import type { Clock } from '../../../shared/clock.ts';
import { ShoalError } from '../../../shared/errors.ts';
import { SourceAuth } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { EMPTY_HASH, signed } from '../../../shared/io/aws-signature.ts';
import type { Credentials } from '../../autoscaler/sources/credentials.ts';
import { type Access, sourceError } from '../../autoscaler/sources/io/access.ts';
import { tlsOptions } from '../../autoscaler/sources/io/tls.ts';
import { addressOf } from '../../model/address.ts';
import { type BackupTarget, s3Keys } from '../../model/backup-target.ts';
import type { BackupStore } from '../backup-store.ts';

export type S3Deps = Readonly<{
  access: Access;
  /** Of a secret of the cluster; undefined: there is none of the name. */
  secret(name: string): Uint8Array | undefined;
  clock: Clock;
  /** Each backup is written here first: a store wants its length and its checksum before it. */
  partial: string;
}>;
export type S3Secrets = Readonly<{ credentialsSecret: string; caSecret: string }>;

type Body = Readonly<{ path: string; length: number; hash: string }>;
type Answer = Readonly<{ status: number; text: string }>;

/** A store that takes and gives nothing for so long is not going to. */
const SILENT_MOST_MS = 60_000;
const MAX_ANSWER_BYTES = 4 << 20;
/** Of 1,000 names each. */
const MAX_PAGES = 100;

/** A bucket of a store with the API of S3, by requests that have its name in their path, as all such stores take them. */
export class S3Store implements BackupStore {
  readonly #target: Extract<BackupTarget, { kind: 's3' }>;
  readonly #secrets: S3Secrets;
  readonly #deps: S3Deps;

  constructor(target: Extract<BackupTarget, { kind: 's3' }>, secrets: S3Secrets, deps: S3Deps) {
    this.#target = target;
    this.#secrets = secrets;
    this.#deps = deps;
  }

  async put(name: string, parts: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<number> {
    const path = this.#deps.partial;
    await rm(path, { force: true });
    try {
      const file = await open(path, 'wx', 0o600);
      const hash = createHash('sha256');
      let length = 0;
      try {
        for await (const part of parts) {
          signal.throwIfAborted();
          hash.update(part);
          length += part.length;
          await file.writeFile(part);
        }
      } finally {
        await file.close();
      }
      const body = { path, length, hash: hash.digest('hex') };
      await this.#ask('PUT', `${this.#target.prefix}${name}`, {}, signal, body);
      return length;
    } finally {
      await rm(path, { force: true });
    }
  }

  async list(start: string, signal: AbortSignal): Promise<string[]> {
    const prefix = `${this.#target.prefix}${start}`;
    const names: string[] = [];
    let next: string | undefined;
    for (let page = 0; page < MAX_PAGES; page++) {
      const { text } = await this.#ask(
        'GET',
        '',
        { 'list-type': '2', prefix, ...(next !== undefined && { 'continuation-token': next }) },
        signal,
      );
      for (const [, key = ''] of text.matchAll(/<Key>([^<]*)<\/Key>/g)) {
        names.push(unescaped(key).slice(this.#target.prefix.length));
      }
      next = elementOf(text, 'NextContinuationToken');
      if (next === undefined) break;
    }
    return names;
  }

  async remove(name: string, signal: AbortSignal): Promise<void> {
    await this.#ask('DELETE', `${this.#target.prefix}${name}`, {}, signal);
  }

  async #ask(
    method: string,
    key: string,
    query: Readonly<Record<string, string>>,
    signal: AbortSignal,
    body?: Body,
  ): Promise<Answer> {
    const { access, clock } = this.#deps;
    const { endpoint, region, bucket } = this.#target;
    const address = addressOf(endpoint);
    let known: Credentials | undefined;
    try {
      const { caSecret } = this.#secrets;
      const keys = s3Keys(this.#secret(this.#secrets.credentialsSecret));
      // The key is hidden in what is told of an error, should a server repeat it.
      known = {
        ...access.credentials(SourceAuth.fromPartial({ caSecret })),
        password: keys.secret,
        token: keys.sessionToken,
      };
      const bodyHash = body?.hash ?? EMPTY_HASH;
      const path = `/${bucket}${key === '' ? '' : `/${key}`}`;
      const request = { method, host: endpoint.host, path, query, bodyHash, atMs: clock.now() };
      const { target, headers } = signed({ service: 's3', ...request }, region, keys);
      const dial = await access.dial(address);
      const isTls = endpoint.protocol === 'https:';
      const answer = await send(
        isTls,
        {
          host: dial.host,
          port: dial.port,
          path: target,
          method,
          signal,
          agent: false,
          headers: { ...headers, 'content-length': body?.length ?? 0, 'user-agent': 'shoal' },
          ...(isTls ? tlsOptions(dial.serverName, known) : {}),
        },
        body,
      );
      if (answer.status < 200 || answer.status > 299) throw refusal(answer);
      return answer;
    } catch (error) {
      throw sourceError(error, address, known, access.hintFor(address));
    }
  }

  #secret(name: string): Uint8Array {
    const data = this.#deps.secret(name);
    if (data === undefined) throw new ShoalError('not-found', `there is no secret ${name}`);
    return data;
  }
}

async function send(
  isTls: boolean,
  options: RequestOptions,
  body: Body | undefined,
): Promise<Answer> {
  const { request } = isTls ? await import('node:https') : await import('node:http');
  const { promise, resolve, reject } = Promise.withResolvers<Answer>();
  const sent = request(options);
  sent.setTimeout(SILENT_MOST_MS, () => sent.destroy(new Error('it does not go on')));
  sent.once('error', reject);
  sent.once('response', (answer) => {
    textOf(answer).then((text) => resolve({ status: answer.statusCode ?? 0, text }), reject);
  });
  if (body === undefined) sent.end();
  // A store that refuses may answer and hang up before it has read all: its answer tells more.
  else pipeline(createReadStream(body.path), sent).catch((error) => setImmediate(reject, error));
  return await promise;
}

async function textOf(answer: IncomingMessage): Promise<string> {
  const parts: Buffer[] = [];
  let length = 0;
  for await (const part of answer) {
    const chunk: Buffer = part;
    length += chunk.length;
    if (length > MAX_ANSWER_BYTES) throw new Error('its answer is too long');
    parts.push(chunk);
  }
  return Buffer.concat(parts).toString();
}

function refusal({ status, text }: Answer): ShoalError {
  const why = [elementOf(text, 'Code'), elementOf(text, 'Message')].filter(Boolean).join(': ');
  const more = why === '' ? '' : ` (${why.slice(0, 300)})`;
  return new ShoalError('failed-precondition', `it answers with status ${status}${more}`);
}

function elementOf(xml: string, name: string): string | undefined {
  const found = new RegExp(`<${name}>([^<]*)</${name}>`).exec(xml)?.[1];
  return found === undefined ? undefined : unescaped(found);
}

const ENTITIES: Readonly<Record<string, string>> = { lt: '<', gt: '>', quot: '"', apos: "'" };

function unescaped(text: string): string {
  return text
    .replace(/&(lt|gt|quot|apos);/g, (_, name: string) => ENTITIES[name] ?? '')
    .replace(/&#(?:x([0-9a-fA-F]+)|(\d+));/g, (_, hex?: string, decimal?: string) =>
      String.fromCodePoint(hex === undefined ? Number(decimal) : Number.parseInt(hex, 16)),
    )
    .replaceAll('&amp;', '&');
}
