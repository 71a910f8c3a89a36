import { doubledMs } from '../async/backoff.ts';
import { type Clock, sleep } from '../clock.ts';
import { ShoalError } from '../errors.ts';
import { elementsOf, errorText, type S3Response } from './s3-responses.ts';

/** An error response of an S3 store. */
export class S3ResponseError extends ShoalError {
  readonly response: S3Response;
  constructor(response: S3Response) {
    const reason = errorText(response).slice(0, 300);
    const suffix = reason === '' ? '' : ` (${reason})`;
    super('failed-precondition', `the server returned status ${response.status}${suffix}`);
    this.response = response;
  }
}

type Bytes = AsyncIterable<Uint8Array>;

const MAX_ATTEMPTS = 5;
const DELAYS = { firstMs: 500, lastMs: 4_000 };
/** Some compatible stores use 408 and 429 where Amazon S3 uses the error codes below. */
const TRANSIENT_STATUSES = [408, 429, 500, 502, 503, 504];
/** These codes can come with a status of 4xx, or with the status 200 of CompleteMultipartUpload. */
const TRANSIENT_S3_CODES = [
  'BadDigest',
  'ConditionalRequestConflict',
  'InternalError',
  'OperationAborted',
  'PriorRequestNotComplete',
  'RequestLimitExceeded',
  'RequestThrottled',
  'RequestTimeout',
  'ServiceUnavailable',
  'SlowDown',
  'Throttling',
  'ThrottlingException',
];
const CONNECTION_CODES = [
  'EAI_AGAIN',
  'ECONNABORTED',
  'ECONNREFUSED',
  'ECONNRESET',
  'EHOSTUNREACH',
  'ENETUNREACH',
  'EPIPE',
  'ERR_STREAM_PREMATURE_CLOSE',
  'ETIMEDOUT',
];

/** Repeats an S3 request while it fails with a transient error. `send` receives the number of the attempt, from 1. */
export async function withRetries<T>(
  clock: Clock,
  send: (attempt: number) => Promise<T>,
  signal?: AbortSignal,
): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await send(attempt);
    } catch (error) {
      await waitOrThrow(clock, error, attempt, signal);
    }
  }
}

/**
 * Starts a download, which continues where it was interrupted if its connection fails. `get` sends one request with
 * the given headers, and throws unless the response has the given status. `fail` throws the error for the caller.
 */
export async function download(
  clock: Clock,
  get: (headers: Readonly<Record<string, string>>, status: number) => Promise<Bytes>,
  fail: (error: unknown) => never,
  signal?: AbortSignal,
): Promise<Bytes> {
  let offset = 0;
  const open = () => (offset === 0 ? get({}, 200) : get({ range: `bytes=${offset}-` }, 206));
  let body: Bytes | undefined = await withRetries(clock, open, signal).catch(fail);
  async function* chunks(): AsyncGenerator<Uint8Array> {
    for (let attempt = 1; ; attempt++) {
      try {
        for await (const chunk of body ?? (await open())) {
          offset += chunk.length;
          attempt = 1;
          yield chunk;
        }
        return;
      } catch (error) {
        body = undefined;
        await waitOrThrow(clock, error, attempt, signal).catch(fail);
      }
    }
  }
  return chunks();
}

/** Reports whether a later attempt can succeed. */
export function isTransientResponse({ status, text }: S3Response): boolean {
  const [code] = elementsOf(text, 'Code');
  // The status 200 with neither a result nor a code means that the connection was closed early.
  if (code === undefined && status === 200) return true;
  return TRANSIENT_STATUSES.includes(status) || TRANSIENT_S3_CODES.includes(code ?? '');
}

async function waitOrThrow(
  clock: Clock,
  error: unknown,
  attempt: number,
  signal: AbortSignal | undefined,
): Promise<void> {
  if (attempt === MAX_ATTEMPTS || !isTransient(error)) throw error;
  await sleep(clock, doubledMs(attempt, DELAYS), signal);
}

function isTransient(error: unknown): boolean {
  if (error instanceof S3ResponseError) return isTransientResponse(error.response);
  if (!(error instanceof Error)) return false;
  // An HttpLimitError has `limit`.
  const { code = '', limit } = error as { code?: string; limit?: string };
  return CONNECTION_CODES.includes(code) || limit === 'time' || isTransient(error.cause);
}
