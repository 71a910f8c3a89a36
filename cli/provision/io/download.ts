import { messageOf } from '../../../shared/errors.ts';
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

/** Downloads a file into memory, so that an interruption leaves nothing on disk. Follows redirects, and shows the progress. */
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
    const response = await fetch(url, { signal: stop.signal });
    if (!response.ok) throw new Error(`HTTP status ${response.status}`);
    return await readBody(response, sizeBytes, () => idle.refresh());
  } catch (error) {
    const reason = messageOf((error as Error).cause ?? error).replaceAll(url, 'the URL');
    throw new Error(`cannot download ${origin}${pathname}: ${reason}`, { cause: error });
  } finally {
    clearTimeout(idle);
    clearTimeout(total);
    stop.abort();
    clearStatus();
  }
}

async function readBody(
  { body, headers }: Response,
  sizeBytes: number | undefined,
  onData: () => void,
): Promise<Uint8Array> {
  const expected = sizeBytes ?? Number(headers.get('content-length'));
  const limit = sizeBytes ?? MAX_BYTES;
  const log = progressLogger();
  const chunks: Uint8Array[] = [];
  let received = 0;
  for await (const chunk of body ?? []) {
    onData();
    chunks.push(chunk);
    received += chunk.length;
    if (received > limit) throw new Error(`the file is larger than the expected ${limit} bytes`);
    if (received < 2 ** 20) continue;
    const text = `  ${mebibytes(received)}${expected > 0 ? ` of ${mebibytes(expected)}` : ''} MiB`;
    showStatus(text);
    log('download', text);
  }
  if (received < (sizeBytes ?? 0))
    throw new Error(`the file ended after ${received} of ${sizeBytes} bytes`);
  return Buffer.concat(chunks);
}

function mebibytes(bytes: number): number {
  return Math.round(bytes / 2 ** 20);
}
