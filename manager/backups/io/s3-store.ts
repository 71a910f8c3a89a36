import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { open, rm } from 'node:fs/promises';
import type { IncomingMessage, RequestOptions } from 'node:http';
import { pipeline } from 'node:stream/promises';
import type { Clock } from '../../../shared/clock.ts';
import { ShoalError } from '../../../shared/errors.ts';
import { SourceAuth } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { EMPTY_HASH, signed } from '../../../shared/io/aws-signature.ts';
import { addressOf } from '../../model/address.ts';
import type { BackupTarget } from '../../model/backup-target.ts';
import { s3Keys } from '../../model/s3-keys.ts';
import type { Credentials } from '../../outbound/credentials.ts';
import { type Access, sourceError } from '../../outbound/io/dialer.ts';
import { tlsOptions } from '../../outbound/io/tls.ts';
import type { BackupStore, StoreSecrets } from '../backup-store.ts';
import { errorText, isLocked, listKeys, type S3Query, type S3Response } from '../s3-responses.ts';

export type S3Deps = Readonly<{
  access: Access;
  /** Returns the content of a cluster secret, or undefined if it does not exist. */
  secret(name: string): Uint8Array | undefined;
  clock: Clock;
  /** Path of the temporary file for a backup. S3 requires the length and checksum before the upload. */
  partial: string;
}>;

/** `hash` is the SHA-256 in hex, and `md5` is the value of the Content-MD5 header. */
type Body = Readonly<{ path: string; length: number; hash: string; md5: string }>;
type S3Request = Readonly<{
  method: string;
  key?: string;
  query?: S3Query;
  body?: Body;
  /** Selects the error responses that are returned instead of thrown. */
  tolerates?(response: S3Response): boolean;
}>;

/** Idle timeout of a request. */
const SILENT_MOST_MS = 60_000;
const MAX_ANSWER_BYTES = 4 << 20;

/** A bucket of an S3-compatible store. */
export class S3Store implements BackupStore {
  readonly #target: Extract<BackupTarget, { kind: 's3' }>;
  readonly #secrets: StoreSecrets;
  readonly #deps: S3Deps;

  constructor(target: Extract<BackupTarget, { kind: 's3' }>, secrets: StoreSecrets, deps: S3Deps) {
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
      // A bucket with Object Lock rejects uploads without a checksum header. Content-MD5 is the oldest of them.
      const md5 = createHash('md5');
      let length = 0;
      try {
        for await (const part of parts) {
          signal.throwIfAborted();
          hash.update(part);
          md5.update(part);
          length += part.length;
          await file.writeFile(part);
        }
      } finally {
        await file.close();
      }
      const body = { path, length, hash: hash.digest('hex'), md5: md5.digest('base64') };
      await this.#request({ method: 'PUT', key: `${this.#target.prefix}${name}`, body }, signal);
      return length;
    } finally {
      await rm(path, { force: true });
    }
  }

  async list(start: string, signal: AbortSignal): Promise<string[]> {
    const { prefix } = this.#target;
    const keys = await listKeys(
      `${prefix}${start}`,
      async (query) => (await this.#request({ method: 'GET', query }, signal)).text,
    );
    return keys.map((key) => key.slice(prefix.length));
  }

  async remove(name: string, signal: AbortSignal): Promise<'removed' | 'locked'> {
    const key = `${this.#target.prefix}${name}`;
    const tolerates = (response: S3Response) =>
      isLocked(response) || errorText(response).startsWith('NoSuchKey');
    const response = await this.#request({ method: 'DELETE', key, tolerates }, signal);
    return isLocked(response) ? 'locked' : 'removed';
  }

  async #request(
    { method, key, query = {}, body, tolerates }: S3Request,
    signal: AbortSignal,
  ): Promise<S3Response> {
    const { access, clock } = this.#deps;
    const { endpoint, region, bucket, virtualHosted } = this.#target;
    const url = new URL(endpoint);
    if (virtualHosted && !url.hostname.startsWith(`${bucket}.`)) {
      url.hostname = `${bucket}.${url.hostname}`;
    }
    // A name without dots, such as the name of a service, has no DNS records for its buckets.
    const address = addressOf(endpoint.hostname.includes('.') ? url : endpoint);
    let known: Credentials | undefined;
    try {
      const { caSecret, credentialsSecret, credentialsProfile } = this.#secrets;
      const keys = s3Keys(this.#secret(credentialsSecret), credentialsProfile);
      // Register the key and token for redaction, in case the server echoes them in an error.
      known = {
        ...access.credentials(SourceAuth.fromPartial({ caSecret })),
        password: keys.secret,
        token: keys.sessionToken,
      };
      const segments = [...(virtualHosted ? [] : [bucket]), ...(key === undefined ? [] : [key])];
      const request = {
        service: 's3',
        method,
        host: url.host,
        path: `/${segments.join('/')}`,
        query,
        headers: body === undefined ? {} : { 'content-md5': body.md5 },
        bodyHash: body?.hash ?? EMPTY_HASH,
        atMs: clock.now(),
      };
      const { target, headers } = signed(request, region, keys);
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
          ...(isTls ? tlsOptions(addressOf(url).host, known) : {}),
        },
        body,
      );
      if ((answer.status >= 200 && answer.status <= 299) || tolerates?.(answer)) return answer;
      throw refusal(answer);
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
): Promise<S3Response> {
  const { request } = isTls ? await import('node:https') : await import('node:http');
  const { promise, resolve, reject } = Promise.withResolvers<S3Response>();
  const sent = request(options);
  sent.setTimeout(SILENT_MOST_MS, () => sent.destroy(new Error('it does not go on')));
  sent.once('error', reject);
  sent.once('response', (answer) => {
    textOf(answer).then((text) => resolve({ status: answer.statusCode ?? 0, text }), reject);
  });
  if (body === undefined) sent.end();
  // The server can reject the upload and close the connection early. Prefer its response to the broken pipe error.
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

function refusal(response: S3Response): ShoalError {
  const why = errorText(response);
  const more = why === '' ? '' : ` (${why.slice(0, 300)})`;
  return new ShoalError('failed-precondition', `it answers with status ${response.status}${more}`);
}
