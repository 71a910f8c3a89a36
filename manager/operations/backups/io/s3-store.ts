import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { open, rm } from 'node:fs/promises';
import { Readable } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import { EMPTY_HASH, signed } from '../../../../shared/aws/io/signature.ts';
import { type BackupTarget, s3Location } from '../../../../shared/backups/backup-target.ts';
import type { StoredFile } from '../../../../shared/backups/names.ts';
import { s3Keys } from '../../../../shared/backups/s3-keys.ts';
import {
  elementsOf,
  errorText,
  isLocked,
  listObjects,
  type S3Query,
  type S3Response,
} from '../../../../shared/backups/s3-responses.ts';
import { type Clock, sleep } from '../../../../shared/clock.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { SourceAuth } from '../../../../shared/gen/shoal/v1/autoscale.ts';
import { readLimited, sendRequest } from '../../../../shared/io/http-request.ts';
import { addressOf } from '../../../../shared/net/address.ts';
import type { Credentials } from '../../../integrations/outbound/credentials.ts';
import type { Dialer } from '../../../integrations/outbound/io/dialer.ts';
import { httpRoute, statusError } from '../../../integrations/outbound/io/http.ts';
import { alreadyStored, type BackupStore, type StoreSecrets } from '../backup-store.ts';
import { completionXml, uploadParts } from '../multipart.ts';

export type S3Deps = Readonly<{
  dialer: Dialer;
  /** Returns the content of a cluster secret, or undefined if it does not exist. */
  secret(name: string): Uint8Array | undefined;
  clock: Clock;
  /** Path of the temporary file for a backup. S3 requires the length and checksum before the upload. */
  partial: string;
}>;

/** `hash` is the SHA-256 in hex, and `md5` is the value of the Content-MD5 header. */
type Body = Readonly<{
  read(): AsyncIterable<Uint8Array>;
  length: number;
  hash: string;
  md5: string;
}>;
type Reply = Awaited<ReturnType<typeof sendRequest>>;
type S3Request = Readonly<{
  method: string;
  key?: string;
  query?: S3Query;
  body?: Body;
  headers?: Readonly<Record<string, string>>;
  /** Selects the error responses that are returned instead of thrown. */
  tolerates?(response: S3Response): boolean;
}>;

const TIMEOUTS = { responseMs: 60_000, idleMs: 60_000 };
const ABORT_TIMEOUT_MS = 5_000;
/** A larger upload waits for `100 Continue`, because MinIO resets the connection when it rejects one. */
const SMALL_BODY_BYTES = 64 << 10;
const CONTINUE_MS = 10_000;
const PART_ATTEMPTS = 3;
const PART_RETRY_MS = 500;
const HASH_SLICE_BYTES = 1 << 20;
const MAX_RESPONSE_BYTES = 4 << 20;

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
      // A bucket with Object Lock rejects uploads without a checksum header. Content-MD5 is the oldest checksum header.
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
      const body = {
        read: () => createReadStream(path),
        length,
        hash: hash.digest('hex'),
        md5: md5.digest('base64'),
      };
      await this.#create(name, { method: 'PUT', body }, signal);
      return length;
    } finally {
      await rm(path, { force: true });
    }
  }

  async putStream(
    name: string,
    parts: AsyncIterable<Uint8Array>,
    signal: AbortSignal,
  ): Promise<number> {
    const key = `${this.#target.prefix}${name}`;
    const started = await this.#request({ method: 'POST', key, query: { uploads: '' } }, signal);
    const [uploadId] = elementsOf(started.text, 'UploadId');
    if (uploadId === undefined)
      throw new ShoalError('unavailable', 'the S3 store did not start a multipart upload');
    try {
      const etags: string[] = [];
      let length = 0;
      for await (const part of uploadParts(parts)) {
        const query = { partNumber: String(etags.length + 1), uploadId };
        etags.push(
          (await this.#sendPart({ method: 'PUT', key, query, body: await bodyOf(part) }, signal))
            .etag,
        );
        length += part.length;
      }
      const body = await bodyOf(Buffer.from(completionXml(etags)));
      const completed = await this.#create(
        name,
        { method: 'POST', query: { uploadId }, body },
        signal,
      );
      // S3 sends the status 200 before it knows the result, so only the body shows a failure.
      if (!completed.text.includes('<CompleteMultipartUploadResult')) {
        throw new ShoalError(
          'unavailable',
          `the S3 store did not complete the upload (${elementsOf(completed.text, 'Code')[0]?.slice(0, 50) ?? 'no reason'})`,
        );
      }
      return length;
    } catch (error) {
      // The upload's own error is the one to report. The guide recommends a lifecycle rule for leftover parts.
      await this.#request(
        { method: 'DELETE', key, query: { uploadId } },
        AbortSignal.timeout(ABORT_TIMEOUT_MS),
      ).catch(() => undefined);
      throw error;
    }
  }

  /**
   * Sends the request that makes an object visible, unless the object exists. Some stores ignore `If-None-Match` and
   * others reject it, so the listing is checked first. Credentials that can only write skip that check.
   */
  async #create(name: string, request: S3Request, signal: AbortSignal): Promise<S3Response> {
    const key = `${this.#target.prefix}${name}`;
    const listed = await this.#request(
      {
        method: 'GET',
        query: { 'list-type': '2', prefix: key },
        tolerates: hasStatus(401, 403, 501),
      },
      signal,
    );
    if (listed.status === 200 && elementsOf(listed.text, 'Key').includes(key))
      throw alreadyStored(name);
    const response = await this.#request(
      { ...request, key, headers: { 'if-none-match': '*' }, tolerates: hasStatus(400, 412, 501) },
      signal,
    );
    if (response.status === 412) throw alreadyStored(name);
    return response.status < 400 ? response : await this.#request({ ...request, key }, signal);
  }

  /** Retries a part, because one failed request among thousands would otherwise fail a large backup. */
  async #sendPart(request: S3Request, signal: AbortSignal) {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#request(request, signal);
      } catch (error) {
        if (attempt === PART_ATTEMPTS) throw error;
        await sleep(this.#deps.clock, attempt * PART_RETRY_MS, signal);
      }
    }
  }

  async list(start: string, signal: AbortSignal): Promise<StoredFile[]> {
    const { prefix } = this.#target;
    const objects = await listObjects(
      `${prefix}${start}`,
      async (query) => (await this.#request({ method: 'GET', query }, signal)).text,
    );
    return objects.map(({ name, bytes }) => ({ name: name.slice(prefix.length), bytes }));
  }

  read(name: string, signal: AbortSignal): Promise<AsyncIterable<Uint8Array>> {
    return this.#send(
      { method: 'GET', key: `${this.#target.prefix}${name}` },
      signal,
      async (reply) => {
        if (reply.status !== 200) throw responseError(await responseOf(reply));
        return reply.body;
      },
    );
  }

  async remove(name: string, signal: AbortSignal): Promise<'removed' | 'locked'> {
    const key = `${this.#target.prefix}${name}`;
    const tolerates = (response: S3Response) =>
      isLocked(response) || errorText(response).startsWith('NoSuchKey');
    const response = await this.#request({ method: 'DELETE', key, tolerates }, signal);
    return isLocked(response) ? 'locked' : 'removed';
  }

  #request(
    request: S3Request,
    signal: AbortSignal,
  ): Promise<S3Response & Readonly<{ etag: string }>> {
    return this.#send(request, signal, async (reply) => {
      const response = await responseOf(reply);
      const isOk = response.status >= 200 && response.status <= 299;
      if (isOk || request.tolerates?.(response)) return response;
      throw responseError(response);
    });
  }

  /** The errors of `receive` are redacted like those of the request. */
  async #send<T>(
    { method, key, query = {}, body, headers: own }: S3Request,
    signal: AbortSignal,
    receive: (reply: Reply) => Promise<T>,
  ): Promise<T> {
    const { dialer, clock } = this.#deps;
    const { endpoint, region } = this.#target;
    const { url, address, path } = s3Location(this.#target, key);
    let known: Credentials | undefined;
    try {
      const { caSecret, credentialsSecret, credentialsProfile } = this.#secrets;
      const keys = s3Keys(this.#secret(credentialsSecret), credentialsProfile);
      // Register the key and token for redaction, in case the server echoes them in an error.
      known = {
        ...dialer.credentials(SourceAuth.fromPartial({ caSecret })),
        password: keys.secret,
        token: keys.sessionToken,
      };
      const request = {
        service: 's3',
        method,
        host: url.host,
        path,
        query,
        headers: { ...own, ...(body && { 'content-md5': body.md5 }) },
        bodyHash: body?.hash ?? EMPTY_HASH,
        atMs: clock.now(),
      };
      const { target, headers } = signed(request, region, keys);
      const dial = { ...(await dialer.resolve(address)), serverName: addressOf(url).host };
      const reply = await sendRequest({
        ...httpRoute(endpoint.protocol === 'https:', dial, known),
        method,
        path: target,
        headers: { ...headers, 'content-length': body?.length ?? 0, 'user-agent': 'shoal' },
        body: body?.read,
        // The parts of a multipart upload follow a request that the store has accepted.
        continueWithinMs:
          body && body.length > SMALL_BODY_BYTES && !query.uploadId ? CONTINUE_MS : undefined,
        signal,
        timeouts: TIMEOUTS,
      });
      return await receive(reply);
    } catch (error) {
      throw dialer.errorFor(error, address, known);
    }
  }

  #secret(name: string): Uint8Array {
    const data = this.#deps.secret(name);
    if (data === undefined) throw new ShoalError('not-found', `secret ${name} not found`);
    return data;
  }
}

async function responseOf({ status, headers, body }: Reply) {
  const text = (await readLimited(body, MAX_RESPONSE_BYTES)).toString();
  return { status, text, etag: headers.etag ?? '' };
}

function hasStatus(...statuses: number[]): (response: S3Response) => boolean {
  return ({ status }) => statuses.includes(status);
}

function responseError(response: S3Response): ShoalError {
  const reason = errorText(response);
  return statusError(response.status, reason === '' ? '' : ` (${reason.slice(0, 300)})`);
}

/** Hashes in slices, so that a large part does not delay the manager's other work. */
async function bodyOf(data: Buffer): Promise<Body> {
  const [hash, md5] = [createHash('sha256'), createHash('md5')];
  for (let at = 0; at < data.length; at += HASH_SLICE_BYTES) {
    const slice = data.subarray(at, at + HASH_SLICE_BYTES);
    hash.update(slice);
    md5.update(slice);
    await setImmediate();
  }
  return {
    read: () => Readable.from([data]),
    length: data.length,
    hash: hash.digest('hex'),
    md5: md5.digest('base64'),
  };
}
