import type { Caller } from '../../../shared/access/caller.ts';
import { messageOf } from '../../../shared/errors.ts';
import { parseExactJson } from '../../../shared/json/integers.ts';
import { reasonField } from '../../../shared/reasons/encoding.ts';
import { carriedRefusal } from '../../../shared/reasons/error.ts';
import { isOutsideError } from '../../../shared/reasons/outside.ts';
import { decodeText } from '../../../shared/text/decode.ts';
import { type Call, errorResponse, HttpError, isTrue, json, type Reply } from '../http/http.ts';
import { type Route, Router } from '../http/router.ts';
import { checkRoute } from './permissions.ts';
import { ReadTracker } from './reads.ts';
import { splitVersion } from './version.ts';

/** An HTTP request as received by the server, before routing. */
export type RawRequest = Readonly<{
  caller: Caller;
  method: string;
  /** Path and query as sent. */
  target: string;
  /** Header names are lowercase. */
  headers: Readonly<Record<string, string | undefined>>;
  body: () => AsyncIterable<Uint8Array>;
  /** Consumes and returns the body if all of it has already arrived, which is much cheaper than iterating over `body`. */
  completeBody?: () => Uint8Array | undefined;
  signal: AbortSignal;
  /** Accounts for additional bytes that are buffered until the body is complete. */
  hold: (bytes: number) => void;
  /** Closes the client's connection. Absent if the request has no dedicated connection. */
  disconnect?: () => void;
}>;

/** Handles a request and never throws. `error` is the cause of a 5xx response other than 501 and 503. */
export type Dispatch = (
  request: RawRequest,
) => Promise<Readonly<{ reply: Reply; error?: unknown }>>;

/**
 * Maximum size of a JSON body. It exceeds any spec, since a 500 KiB secret is 683 KiB in base64 and a config is twice
 * that.
 */
export const JSON_MAX_BYTES = 4 * 1024 * 1024;

export function engineDispatch(routes: readonly Route[]): Dispatch {
  const router = new Router(routes);
  return async (request) => {
    try {
      return { reply: await handleRequest(router, request) };
    } catch (error) {
      const { status, message } = errorResponse(error);
      const reply = json({ message, ...reasonField(carriedRefusal(error)) }, status);
      return status >= 500 && status !== 501 && status !== 503 ? { reply, error } : { reply };
    }
  };
}

async function handleRequest(router: Router, request: RawRequest): Promise<Reply> {
  const mark = request.target.indexOf('?');
  const versioned = mark < 0 ? request.target : request.target.slice(0, mark);
  const { api, path } = splitVersion(versioned);
  const found = router.find(request.method, path);
  if (found === undefined) throw new HttpError(404, 'page not found');
  checkRoute(request.caller, found.pattern);
  const optionalJson = () => readJson(request);
  const query = new URLSearchParams(mark < 0 ? '' : request.target.slice(mark + 1));
  const reads = new ReadTracker(isTrue(query.get('stale')));
  const call: Call = {
    caller: request.caller,
    method: request.method,
    path,
    params: found.params,
    query,
    headers: request.headers,
    api,
    hasVersion: path !== versioned,
    optionalJson,
    json: async () => {
      const parsed = await optionalJson();
      if (parsed === undefined) {
        throw new HttpError(400, 'invalid JSON: got EOF while reading request body');
      }
      return parsed;
    },
    body: request.body,
    signal: request.signal,
    reads,
  };
  return reads.mark(await found.handler(call));
}

async function readJson(request: RawRequest): Promise<unknown> {
  const { headers } = request;
  const announced = Number(headers['content-length'] ?? '0');
  const hasBody = announced > 0 || headers['transfer-encoding'] !== undefined;
  const contentType = headers['content-type'] ?? '';
  if (contentType !== '' || hasBody) checkContentType(contentType);
  if (!hasBody) return undefined;
  if (announced > JSON_MAX_BYTES) throw tooLarge();
  const body = request.completeBody?.() ?? (await collectBody(request));
  if (body.length > JSON_MAX_BYTES) throw tooLarge();
  const text = decodeBody(body);
  return text.trim() === '' ? undefined : parseJson(text);
}

async function collectBody(request: RawRequest): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of request.body()) {
    bytes += chunk.length;
    if (bytes > JSON_MAX_BYTES) throw tooLarge();
    chunks.push(chunk);
    request.hold(chunk.length);
  }
  return Buffer.concat(chunks);
}

function decodeBody(body: Uint8Array): string {
  try {
    return decodeText(body, 'the body');
  } catch (cause) {
    throw new HttpError(400, `invalid JSON: ${messageOf(cause)}`, {
      cause,
    });
  }
}

function checkContentType(contentType: string): void {
  if (/^application\/json\s*(;|$)/i.test(contentType)) return;
  throw new HttpError(
    400,
    `unsupported Content-Type header (${contentType}): must be 'application/json'`,
  );
}

function tooLarge(): HttpError {
  return new HttpError(413, `request body too large: at most ${JSON_MAX_BYTES} bytes of JSON`);
}

function parseJson(text: string): unknown {
  try {
    return parseExactJson(text);
  } catch (cause) {
    if (cause instanceof RangeError)
      throw new HttpError(400, 'invalid JSON: exceeded max depth', { cause });
    const reason = cause instanceof Error ? cause.message : String(cause);
    if (isOutsideError('text-after-json', reason)) {
      throw new HttpError(400, 'unexpected content after JSON', { cause });
    }
    throw new HttpError(400, `invalid JSON: ${reason}`, { cause });
  }
}
