import type { Agent } from 'node:http';
import type { Clock } from '../../../../shared/clock.ts';
import { messageOf } from '../../../../shared/errors.ts';
import { readLimited, sendRequest } from '../../../../shared/io/http-request.ts';
import { type JsonFields, jsonFields } from '../../../../shared/json/fields.ts';
import { retryAfterMs } from '../../../../shared/net/retry-after.ts';
import { redact } from '../../../../shared/text/redact.ts';
import { SHOAL_VERSION } from '../../../../shared/version.ts';
import { ThrottledError } from '../provider.ts';

export type ApiTarget = Readonly<{
  /** The URL that the paths are appended to. */
  base: string;
  token: string;
  agent: Agent | false;
  clock: Clock;
}>;

export type ApiOptions = ApiTarget & Readonly<{ ttlSeconds: number }>;

export type ApiCall = (
  method: string,
  path: string,
  body: unknown,
  signal: AbortSignal,
) => Promise<JsonFields>;

const TIMEOUT_MS = 10_000;
const MAX_RESPONSE_BYTES = 16 << 20;
const MAX_PAGES = 50;
const DEFAULT_THROTTLE_MS = 10_000;

/** A response with an error status other than 429. */
export class ApiError extends Error {
  readonly status: number;

  constructor(message: string, status: number) {
    super(message);
    this.status = status;
  }
}

/** Returns a function that sends a request with a bearer token. `errorOf` describes the body of a failure. */
export function jsonApi(
  title: string,
  { base, token, agent, clock }: ApiTarget,
  errorOf: (body: JsonFields) => string,
): ApiCall {
  const send = async (method: string, path: string, body: unknown, signal: AbortSignal) => {
    const url = new URL(base + path);
    const response = await sendRequest({
      url,
      method,
      agent,
      secure: url.protocol === 'https:',
      body: body === undefined ? undefined : JSON.stringify(body),
      headers: {
        authorization: `Bearer ${token}`,
        'user-agent': `shoal/${SHOAL_VERSION}`,
        ...(body !== undefined && { 'content-type': 'application/json' }),
      },
      signal: AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]),
    });
    return { ...response, text: (await readLimited(response.body, MAX_RESPONSE_BYTES)).toString() };
  };
  return async (method, path, body, signal) => {
    const { status, headers, text } = await send(method, path, body, signal).catch(
      (cause: unknown) => {
        signal.throwIfAborted();
        throw new Error(`cannot reach ${title}: ${messageOf(cause)}`, { cause });
      },
    );
    const fields = jsonFields(text);
    if (status >= 200 && status < 300) return fields;
    const detail = redact(errorOf(fields), [token]);
    const message = `${title} answers ${status}${detail && `: ${detail}`}`;
    if (status !== 429) throw new ApiError(message, status);
    throw new ThrottledError(message, retryAfterMs(headers, clock.now()) ?? DEFAULT_THROTTLE_MS);
  };
}

/** Returns a list in a response. A response without it must not be taken for a name without records. */
export function listIn(title: string, value: unknown): readonly unknown[] {
  if (Array.isArray(value)) return value;
  throw new Error(`${title} has sent an unexpected response`);
}

/** Returns the items of all pages. The first page has the number 1. */
export async function readPages<T>(
  title: string,
  read: (page: number) => Promise<Readonly<{ items: readonly T[]; hasMore: boolean }>>,
): Promise<T[]> {
  const all: T[] = [];
  for (let page = 1; page <= MAX_PAGES; page++) {
    const { items, hasMore } = await read(page);
    all.push(...items);
    if (!hasMore) return all;
  }
  throw new Error(`the zone has more than ${all.length} records at ${title}, which is too many`);
}
