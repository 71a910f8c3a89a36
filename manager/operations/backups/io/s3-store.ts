import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { open, rm } from 'node:fs/promises';
import { Readable } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import { EMPTY_HASH, signed } from '../../../../shared/aws/io/signature.ts';
import { type BackupTarget, s3Location } from '../../../../shared/backups/backup-target.ts';
import { CHECKSUM_BYTES } from '../../../../shared/backups/format.ts';
import type { StoredFile } from '../../../../shared/backups/names.ts';
import { s3Keys } from '../../../../shared/backups/s3-keys.ts';
import {
  elementsOf,
  errorText,
  isFull,
  isLocked,
  listObjects,
  type S3Query,
  type S3Response,
} from '../../../../shared/backups/s3-responses.ts';
import {
  download,
  isTransientResponse,
  S3ResponseError,
  withRetries,
} from '../../../../shared/backups/s3-retries.ts';
import type { Clock } from '../../../../shared/clock.ts';
import { keepingSpace, SMALL_FILE_BYTES } from '../../../../shared/disk/keeping-space.ts';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import { SourceAuth } from '../../../../shared/gen/shoal/v1/autoscale.ts';
import { readLimited, sendRequest } from '../../../../shared/io/http-request.ts';
import { addressOf } from '../../../../shared/net/address.ts';
import type { Credentials } from '../../../integrations/outbound/credentials.ts';
import type { Dialer } from '../../../integrations/outbound/io/dialer.ts';
import { httpRoute } from '../../../integrations/outbound/io/http.ts';
import {
  alreadyStored,
  type BackupStore,
  type StoreSecrets,
  TargetFullError,
} from '../backup-store.ts';
import { completionXml, uploadParts } from '../multipart.ts';
import type { MeasureDisk } from './measure-disk.ts';

export type S3Deps = Readonly<{
  dialer: Dialer;
  /** Returns the content of a cluster secret, or undefined if it does not exist. */
  secret(name: string): Uint8Array | undefined;
  clock: Clock;
  /** Path of the temporary file for a backup. S3 requires the length and checksum before the upload. */
  partial: string;
  measure: MeasureDisk;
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
  /** An element that the body of a successful response has. S3 can send the status 200 before it knows the result. */
  result?: string;
}>;

const TIMEOUTS = { responseMs: 60_000, idleMs: 60_000 };
const ABORT_TIMEOUT_MS = 5_000;
/** A larger upload waits for `100 Continue`, because MinIO resets the connection when it rejects one. */
const SMALL_BODY_BYTES = 64 << 10;
const CONTINUE_MS = 10_000;
/** Each file ends with the checksum of its content, so this many bytes at its end identify it. */
const TAIL_BYTES = CHECKSUM_BYTES;
const HASH_SLICE_BYTES = 1 << 20;
const MAX_RESPONSE_BYTES = 4 << 20;

/** A bucket of an S3-compatible store. */
export class S3Store implements BackupStore {
  readonly needsMarker = true;
  readonly #target: Extract<BackupTarget, { kind: 's3' }>;
  readonly #secrets: StoreSecrets;
  readonly #deps: S3Deps;
  /** The credentials of the last request. */
  #credentials: Credentials | undefined;

  constructor(target: Extract<BackupTarget, { kind: 's3' }>, secrets: StoreSecrets, deps: S3Deps) {
    this.#target = target;
    this.#secrets = secrets;
    this.#deps = deps;
  }

  async put(name: string, parts: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<number> {
    const path = this.#deps.partial;
    const guarded = keepingSpace(parts, {
      measure: () => this.#deps.measure(path, signal),
      uncheckedBytes: SMALL_FILE_BYTES,
      // Removing backups from the bucket would not help, so this is not a TargetFullError.
      refusal: (why) => new ShoalError('resource-exhausted', `temporary file ${path}: ${why}`),
    });
    await rm(path, { force: true });
    try {
      const file = await open(path, 'wx', 0o600);
      const hash = createHash('sha256');
      // A bucket with Object Lock rejects uploads without a checksum header. Content-MD5 is the oldest checksum header.
      const md5 = createHash('md5');
      let length = 0;
      let tail: Buffer = Buffer.alloc(0);
      try {
        for await (const part of guarded) {
          signal.throwIfAborted();
          hash.update(part);
          md5.update(part);
          length += part.length;
          tail = tailOf(tail, part);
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
      await this.#create(name, { method: 'PUT', body }, tail, signal);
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
      let tail: Buffer = Buffer.alloc(0);
      for await (const part of uploadParts(parts)) {
        const query = { partNumber: String(etags.length + 1), uploadId };
        const body = await bodyOf(part);
        etags.push((await this.#request({ method: 'PUT', key, query, body }, signal)).etag);
        length += part.length;
        tail = tailOf(tail, part);
      }
      const body = await bodyOf(Buffer.from(completionXml(etags)));
      const result = 'CompleteMultipartUploadResult';
      await this.#create(name, { method: 'POST', query: { uploadId }, body, result }, tail, signal);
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
  async #create(
    name: string,
    request: S3Request,
    tail: Buffer,
    signal: AbortSignal,
  ): Promise<void> {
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
    const tolerates = hasStatus(400, 404, 412, 501);
    const conditional = { ...request, key, headers: { 'if-none-match': '*' }, tolerates };
    let response = await this.#request(conditional, signal);
    let { isRepeated } = response;
    if (response.status === 400 || response.status === 501) {
      response = await this.#request({ ...request, key, tolerates: hasStatus(404) }, signal);
      isRepeated ||= response.isRepeated;
    }
    if (response.status < 400) return;
    // If only the response to an earlier attempt was lost, the object exists and the multipart upload does not.
    if (isRepeated && (await this.#endsWith(name, tail, signal))) return;
    if (response.status === 412) throw alreadyStored(name);
    throw this.#described(new S3ResponseError(response));
  }

  async #endsWith(name: string, expected: Buffer, signal: AbortSignal): Promise<boolean> {
    const key = `${this.#target.prefix}${name}`;
    const request = { method: 'GET', key, headers: { range: `bytes=-${TAIL_BYTES}` } };
    const read = async () => {
      const reply = await this.#send(request, signal);
      if (reply.status >= 300) throw new S3ResponseError(await responseOf(reply));
      let tail: Buffer = Buffer.alloc(0);
      for await (const chunk of reply.body) tail = tailOf(tail, chunk);
      return tail.equals(expected);
    };
    return await withRetries(this.#deps.clock, read, signal).catch((error: unknown) => {
      const why = messageOf(this.#described(error));
      throw new ShoalError('unknown-outcome', `cannot confirm that ${name} was stored: ${why}`);
    });
  }

  async list(start: string, signal: AbortSignal): Promise<StoredFile[]> {
    const { prefix } = this.#target;
    const objects = await listObjects(
      `${prefix}${start}`,
      async (query) => (await this.#request({ method: 'GET', query }, signal)).text,
    );
    return objects.map(({ name, bytes }) => ({ name: name.slice(prefix.length), bytes }));
  }

  async read(name: string, signal: AbortSignal): Promise<AsyncIterable<Uint8Array>> {
    const key = `${this.#target.prefix}${name}`;
    const get = async (headers: Readonly<Record<string, string>>, status: number) => {
      const reply = await this.#send({ method: 'GET', key, headers }, signal);
      if (reply.status !== status) throw new S3ResponseError(await responseOf(reply));
      return reply.body;
    };
    const describe = (error: unknown): never => {
      throw this.#described(error);
    };
    return await download(this.#deps.clock, get, describe, signal);
  }

  async remove(name: string, signal: AbortSignal): Promise<'removed' | 'locked'> {
    const key = `${this.#target.prefix}${name}`;
    const isRefused = (response: S3Response) => isLocked(response) || response.status === 403;
    const tolerates = (response: S3Response) =>
      isRefused(response) || errorText(response).startsWith('NoSuchKey');
    const response = await this.#request({ method: 'DELETE', key, tolerates }, signal);
    return isRefused(response) ? 'locked' : 'removed';
  }

  /** Sends a request with retries. `isRepeated` is set if the response is not that of the first attempt. */
  async #request(
    request: S3Request,
    signal: AbortSignal,
  ): Promise<S3Response & Readonly<{ etag: string; isRepeated: boolean }>> {
    const send = async (attempt: number) => {
      const response = await responseOf(await this.#send(request, signal));
      const { status, text } = response;
      const hasResult = request.result === undefined || text.includes(`<${request.result}`);
      const isOk = status >= 200 && status <= 299 && hasResult;
      const isTolerated = request.tolerates?.(response) && !isTransientResponse(response);
      if (!isOk && !isTolerated) throw new S3ResponseError(response);
      return { ...response, isRepeated: attempt > 1 };
    };
    return await withRetries(this.#deps.clock, send, signal).catch((error: unknown) => {
      throw this.#described(error);
    });
  }

  /** Sends a request once. Its errors can contain secrets until they have passed `#described`. */
  async #send(
    { method, key, query = {}, body, headers: own }: S3Request,
    signal: AbortSignal,
  ): Promise<Reply> {
    const { dialer, clock } = this.#deps;
    const { endpoint, region } = this.#target;
    const { url, address, path } = s3Location(this.#target, key);
    const { caSecret, credentialsSecret, credentialsProfile } = this.#secrets;
    const keys = s3Keys(this.#secret(credentialsSecret), credentialsProfile);
    const credentials = {
      ...dialer.credentials(SourceAuth.fromPartial({ caSecret })),
      password: keys.secret,
      token: keys.sessionToken,
    };
    this.#credentials = credentials;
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
    const { target, headers } = await signed(request, region, keys);
    const dial = { ...(await dialer.resolve(address)), serverName: addressOf(url).host };
    return await sendRequest({
      ...httpRoute(endpoint.protocol === 'https:', dial, credentials),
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
  }

  /** Adds the address to an error, and masks the key and the token, which the server can echo. */
  #described(error: unknown): ShoalError {
    const { address } = s3Location(this.#target, undefined);
    const described = this.#deps.dialer.errorFor(error, address, this.#credentials);
    const isNoSpace = error instanceof S3ResponseError && isFull(error.response);
    return isNoSpace ? new TargetFullError(described.message, { cause: described }) : described;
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

/** Returns a copy of the last bytes of `before` followed by `chunk`. */
function tailOf(before: Buffer, chunk: Uint8Array): Buffer {
  return Buffer.concat([before, chunk.subarray(-TAIL_BYTES)]).subarray(-TAIL_BYTES);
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
