import { aborted } from '../../shared/async/abort.ts';
import { checked, TIMED_OUT, unchecked } from '../../shared/checked.ts';
import { messageOf } from '../../shared/errors.ts';
import { exactInteger, parseExactJson } from '../../shared/json/integers.ts';
import { statusOfError } from '../../shared/project/resolve/client.ts';
import { type ClusterApi, changeObject } from '../../shared/project/steps/apply.ts';
import type { ReasonJson } from '../../shared/reasons/encoding.ts';
import { handleSignedOut } from './unsaved.ts';

/** The API path, relative to the page. */
const API = 'api/';
const REQUEST_TIMEOUT_MS = 30_000;
/**
 * Time to wait for a response to start. A host that loses power does not close its connections, so only a timeout
 * detects it.
 */
const RESPONSE_HEADER_TIMEOUT_MS = 10_000;

/** A failed request. `status` is 0 if there was no response. */
export class ApiError extends Error {
  readonly status: number;
  /** The field of the response that `requestReason` reads. */
  readonly Reason: ReasonJson | undefined;

  constructor(message: string, status = 0, reason?: ReasonJson) {
    super(message);
    this.Reason = reason;
    this.status = status;
  }
}

export function get<T>(path: string, signal?: AbortSignal): Promise<T> {
  return getPage(API + path, signal);
}

/** Like `get`, for a route that waits for other nodes before its response starts. */
export async function getSlow<T>(path: string, signal?: AbortSignal): Promise<T> {
  return (await call(API + path, { signal: withTimeout(signal) })).json() as Promise<T>;
}

/** Returns the query parameter for the filters of a list. */
export function filtersQuery(filters: Readonly<Record<string, readonly string[]>>): string {
  return `filters=${encodeURIComponent(JSON.stringify(filters))}`;
}

/** Fetches JSON from the dashboard server's own endpoints, outside the Engine API. */
export async function getPage<T>(path: string, signal?: AbortSignal): Promise<T> {
  return (await read(path, signal)).json() as Promise<T>;
}

export async function postPage(path: string, body: unknown): Promise<void> {
  await send(path, body);
}

export async function post<T>(path: string, body: unknown): Promise<T> {
  const text = await (await send(API + path, body)).text();
  return (text === '' ? undefined : JSON.parse(text)) as T;
}

export async function remove(path: string): Promise<void> {
  await call(API + path, { method: 'DELETE', signal: withTimeout() });
}

/** Sends a GET request. The response must start within `RESPONSE_HEADER_TIMEOUT_MS` and finish within `REQUEST_TIMEOUT_MS`. */
async function read(path: string, signal?: AbortSignal): Promise<Response> {
  const silence = new AbortController();
  const late = () => silence.abort(new DOMException('no response', 'TimeoutError'));
  const timer = setTimeout(late, RESPONSE_HEADER_TIMEOUT_MS);
  try {
    return await call(path, { signal: AbortSignal.any([withTimeout(signal), silence.signal]) });
  } finally {
    clearTimeout(timer);
  }
}

function send(path: string, body: unknown): Promise<Response> {
  return call(path, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(body),
    signal: withTimeout(),
  });
}

function withTimeout(signal?: AbortSignal): AbortSignal {
  const late = AbortSignal.timeout(REQUEST_TIMEOUT_MS);
  return signal ? AbortSignal.any([signal, late]) : late;
}

/** Adapter for the code that is shared with the CLI, whose paths start with a slash. */
export const cluster: ClusterApi = {
  get: (path) => get(path.slice(1)),
  tryGet: <T>(path: string, deadline: AbortSignal) => {
    const found = get<T>(path.slice(1)).then(checked, (error: unknown) => {
      if (statusOfError(error) === undefined) throw error;
      return unchecked(messageOf(error));
    });
    return Promise.race([found, aborted(deadline).then(() => TIMED_OUT)]);
  },
  getForUpdate: async <T>(path: string) =>
    parseExactJson(await (await read(API + path.slice(1))).text(), exactInteger) as T,
  post: (path, body) => post(path.slice(1), body),
  remove: (path) => remove(path.slice(1)),
};

/** Updates an object based on its current version, so that a concurrent change is never overwritten. */
export async function change<T extends Readonly<{ Version: { Index: number }; Spec: object }>>(
  path: string,
  changed: (spec: T['Spec']) => object,
  query = '',
): Promise<void> {
  await changeObject<T>(cluster, `/${path}`, changed, query);
}

/** Opens a streaming response, which lasts until the signal aborts or the server closes it. */
export async function stream(
  path: string,
  signal: AbortSignal,
): Promise<Readonly<{ type: string; chunks: AsyncIterable<Uint8Array> }>> {
  const response = await call(API + path, { signal });
  const type = response.headers.get('content-type') ?? '';
  if (response.body === null) throw new ApiError('The server returned an empty response');
  return { type, chunks: chunksOf(response.body) };
}

/** Yields the values that each chunk completes, from a stream with one JSON value per line. */
export async function* jsonLines<T>(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<T[]> {
  const decoder = new TextDecoder();
  let open = '';
  for await (const chunk of chunks) {
    const lines = (open + decoder.decode(chunk, { stream: true })).split('\n');
    open = lines.pop() ?? '';
    yield lines.filter((line) => line !== '').map((line) => JSON.parse(line) as T);
  }
}

/** Opens a binary WebSocket to the API. */
export function connect(path: string): WebSocket {
  const url = new URL(API + path, document.baseURI);
  url.protocol = url.protocol.replace('http', 'ws');
  const socket = new WebSocket(url);
  socket.binaryType = 'arraybuffer';
  return socket;
}

/** Iterates over a stream manually, because not all browsers support async iteration of ReadableStream. */
async function* chunksOf(body: ReadableStream<Uint8Array>): AsyncGenerator<Uint8Array> {
  const reader = body.getReader();
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return;
    yield value;
  }
}

const SIGNED_OUT = 401;
/** The daemon adds this prefix only because Docker's clients match on it. */
const RPC_PREFIX = /^rpc error: code = \w+ desc = /;

async function call(path: string, options: RequestInit): Promise<Response> {
  const response = await fetch(path, options).catch((error: unknown) => {
    const isEnded = error instanceof DOMException && error.name === 'AbortError';
    if (isEnded) throw error;
    const isLate = error instanceof DOMException && error.name === 'TimeoutError';
    throw new ApiError(isLate ? 'The request timed out' : 'Cannot connect to the server');
  });
  if (response.ok) return response;
  if (response.status === SIGNED_OUT) handleSignedOut();
  const { text, reason } = errorIn(await response.text());
  throw new ApiError(
    text.replace(RPC_PREFIX, '') || `The server returned status ${response.status}`,
    response.status,
    reason,
  );
}

function errorIn(text: string): Readonly<{ text: string; reason?: ReasonJson | undefined }> {
  try {
    const { message, Reason } = JSON.parse(text) as { message?: string; Reason?: ReasonJson };
    return { text: message ?? text, reason: Reason };
  } catch {
    return { text }; // The body is not JSON, so use it as the message.
  }
}
