import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { open, rm } from 'node:fs/promises';
import type { Clock } from '../../../shared/clock.ts';
import { ShoalError } from '../../../shared/errors.ts';
import { SourceAuth } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { EMPTY_HASH, signed } from '../../../shared/io/aws-signature.ts';
import { fetchText } from '../../../shared/io/http-request.ts';
import { addressOf } from '../../model/address.ts';
import type { BackupTarget } from '../../model/backup-target.ts';
import { s3Keys } from '../../model/s3-keys.ts';
import type { Credentials } from '../../outbound/credentials.ts';
import type { Dialer } from '../../outbound/io/dialer.ts';
import { httpRoute, statusError } from '../../outbound/io/http.ts';
import type { BackupStore, StoreSecrets } from '../backup-store.ts';
import { errorText, isLocked, listKeys, type S3Query, type S3Response } from '../s3-responses.ts';

export type S3Deps = Readonly<{
  dialer: Dialer;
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

const TIMEOUTS = { responseMs: 60_000, idleMs: 60_000 };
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
    const { dialer, clock } = this.#deps;
    const { endpoint, region, bucket, virtualHosted } = this.#target;
    const url = new URL(endpoint);
    if (virtualHosted && !url.hostname.startsWith(`${bucket}.`)) {
      url.hostname = `${bucket}.${url.hostname}`;
    }
    // A host name without dots, such as a service name, has no DNS records of the form BUCKET.HOST, so connect to the
    // host itself.
    const address = addressOf(endpoint.hostname.includes('.') ? url : endpoint);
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
      const dial = { ...(await dialer.resolve(address)), serverName: addressOf(url).host };
      const response = await fetchText(
        {
          ...httpRoute(endpoint.protocol === 'https:', dial, known),
          method,
          path: target,
          headers: { ...headers, 'content-length': body?.length ?? 0, 'user-agent': 'shoal' },
          body: body && (() => createReadStream(body.path)),
          signal,
          timeouts: TIMEOUTS,
        },
        MAX_RESPONSE_BYTES,
      );
      const isOk = response.status >= 200 && response.status <= 299;
      if (isOk || tolerates?.(response)) return response;
      throw responseError(response);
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

function responseError(response: S3Response): ShoalError {
  const reason = errorText(response);
  return statusError(response.status, reason === '' ? '' : ` (${reason.slice(0, 300)})`);
}
