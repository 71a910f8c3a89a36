import { formatBinarySize } from '../../../shared/docker/size.ts';
import { messageOf } from '../../../shared/errors.ts';
import {
  CONNECT_LIMITS,
  isSocks,
  openConnection,
  proxyAuthorization,
} from '../../../shared/io/connect.ts';
import { type HttpResponse, sendRequest } from '../../../shared/io/http-request.ts';
import {
  proxiesOfEnvironment,
  proxyFor,
  withoutCredentials,
} from '../../../shared/model/network/http-proxy.ts';
import { clearStatus, printNote, progressLogger, showStatus } from '../../output/io/output.ts';

export type DownloadLimits = Readonly<{
  /** The size that the file must have, if it is known. */
  sizeBytes?: number | undefined;
  /** Maximum time without any data. */
  idleMs?: number;
}>;

const IDLE_MS = 60_000;
const TOTAL_MS = 1_800_000;
const MAX_BYTES = 2 ** 30;
const MAX_REDIRECTS = 10;
const REDIRECTS = [301, 302, 303, 307, 308];

/**
 * Downloads a file into memory, so that an interruption leaves nothing on disk. Follows redirects, uses the proxy of the
 * environment, and shows the progress.
 */
export async function download(
  url: string,
  { sizeBytes, idleMs = IDLE_MS }: DownloadLimits = {},
): Promise<Uint8Array> {
  // The query can contain a credential.
  const { origin, pathname } = new URL(url);
  printNote(`downloading ${origin}${pathname}\n`);
  const stop = new AbortController();
  const failAfter = (ms: number, reason: string) =>
    setTimeout(() => stop.abort(new Error(reason)), ms);
  const idle = failAfter(idleMs, `no data arrived for ${idleMs / 1000} s`);
  const total = failAfter(TOTAL_MS, `it did not finish within ${TOTAL_MS / 60_000} minutes`);
  try {
    const response = await followRedirects(new URL(url), stop.signal);
    if (response.status !== 200) throw new Error(`HTTP status ${response.status}`);
    return await readBody(response, sizeBytes, () => idle.refresh());
  } catch (error) {
    const reason = reasonOf(stop.signal.reason ?? error);
    throw new Error(`cannot download ${origin}${pathname}: ${reason}`, { cause: error });
  } finally {
    clearTimeout(idle);
    clearTimeout(total);
    stop.abort();
    clearStatus();
  }
}

async function followRedirects(first: URL, signal: AbortSignal): Promise<HttpResponse> {
  let url = first;
  for (let count = 0; count <= MAX_REDIRECTS; count++) {
    const response = await get(url, signal);
    const { location } = response.headers;
    if (!REDIRECTS.includes(response.status) || location === undefined) return response;
    response.body.destroy();
    const next = new URL(location, url);
    // A list of checksums is trusted only because it arrives over HTTPS.
    if (next.protocol !== 'https:' && next.protocol !== url.protocol)
      throw new Error('the server redirects to an address without HTTPS');
    url = next;
  }
  throw new Error(`the server redirects more than ${MAX_REDIRECTS} times`);
}

/** Sends one request. Node's `fetch` would ignore HTTPS_PROXY. */
async function get(url: URL, signal: AbortSignal): Promise<HttpResponse> {
  const setting = proxyFor(url, proxiesOfEnvironment(process.env));
  const secure = url.protocol === 'https:';
  const host = url.hostname.replace(/^\[|\]$/g, '');
  const target = { host, port: Number(url.port || (secure ? 443 : 80)), secure };
  try {
    const proxy = setting === undefined ? undefined : new URL(setting);
    const socket = await openConnection(target, proxy, {}, CONNECT_LIMITS);
    const isForwarded = proxy !== undefined && !secure && !isSocks(proxy);
    const authorization = isForwarded && proxyAuthorization(proxy);
    const path = `${isForwarded ? url.origin : ''}${url.pathname}${url.search}`;
    const headers = {
      host: url.host,
      'user-agent': 'shoal',
      ...(authorization && { 'proxy-authorization': authorization }),
    };
    const request = { path, headers, signal, createConnection: () => socket };
    return await sendRequest(request).catch((error: unknown) => {
      socket.destroy();
      throw error;
    });
  } catch (cause) {
    if (setting === undefined) throw cause;
    throw new Error(`${reasonOf(cause)} (proxy: ${withoutCredentials(setting)})`, { cause });
  }
}

function reasonOf(error: unknown): string {
  // Node reports the failed connections to several addresses without a message.
  if (error instanceof AggregateError) return reasonOf(error.errors[0]);
  const isReset = (error as NodeJS.ErrnoException).code === 'ECONNRESET';
  return isReset ? 'the connection was closed' : messageOf(error);
}

async function readBody(
  { body, headers }: HttpResponse,
  sizeBytes: number | undefined,
  onData: () => void,
): Promise<Uint8Array> {
  const expected = sizeBytes ?? Number(headers['content-length']);
  const limit = sizeBytes ?? MAX_BYTES;
  const log = progressLogger();
  const chunks: Uint8Array[] = [];
  let received = 0;
  for await (const chunk of body) {
    onData();
    chunks.push(chunk);
    received += chunk.length;
    if (received > limit) throw new Error(`the file is larger than the expected ${limit} bytes`);
    if (received < 2 ** 20) continue;
    const text = `  ${formatBinarySize(received, ' ')}${expected > 0 ? ` of ${formatBinarySize(expected, ' ')}` : ''}`;
    showStatus(text);
    log('download', text);
  }
  if (received < (sizeBytes ?? 0)) {
    throw new Error(
      headers['content-type']?.startsWith('text/html')
        ? 'the response is a web page: check whether your network requires a login'
        : `the file ended after ${received} of ${sizeBytes} bytes`,
    );
  }
  return Buffer.concat(chunks);
}
