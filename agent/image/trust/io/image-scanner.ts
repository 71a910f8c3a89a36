import { stat } from 'node:fs/promises';
import { Worker } from 'node:worker_threads';
import { Limiter } from '../../../../shared/async/limiter.ts';
import { requireResponding } from '../../../../shared/io/user-paths.ts';
import { lruCache } from '../../../../shared/lru-cache.ts';
import type { SbomJson } from '../../../../shared/scan/scan.ts';
import { SingleFlight } from '../../single-flight.ts';
import type { ScanPolicy } from '../policy.ts';
import type { Candidate } from '../types.ts';

export type ScanJob = ScanPolicy & Readonly<{ sbom: SbomJson }>;
export type ScanResult = readonly Readonly<{
  id: string;
  name: string;
  installed: string;
  severity: string;
  /** The version that fixes the vulnerability, or empty if there is no fix yet. */
  fixedIn: string;
}>[];

const MAX_CACHED = 1_024;
/** Maximum number of vulnerabilities listed in the error that `docker service ps` shows. */
const MAX_LISTED = 3;

/** Scans images for known vulnerabilities before they run, once for each image and version of the database. */
export class ImageScanner {
  readonly #packages: (candidate: Candidate, signal: AbortSignal) => Promise<SbomJson>;
  readonly #results = lruCache<string>(MAX_CACHED);
  readonly #running = new SingleFlight<string>();
  /** Runs one scan at a time, because each can use a hundred megabytes of memory. */
  readonly #queue = new Limiter(1);

  constructor(packages: (candidate: Candidate, signal: AbortSignal) => Promise<SbomJson>) {
    this.#packages = packages;
  }

  /** Throws an error that lists the vulnerabilities found or explains why the scan failed. */
  async check(candidate: Candidate, policy: ScanPolicy, signal: AbortSignal): Promise<void> {
    await requireResponding(policy.db, { signal });
    const { mtimeMs, size } = await stat(policy.db);
    const key = [candidate.image.targetDigest, policy.least, mtimeMs, size, policy.db].join(' ');
    const reason =
      this.#results.get(key) ??
      (await this.#running.run(key, (shared) => this.#scan(candidate, policy, shared), signal));
    this.#results.set(key, reason);
    if (reason !== '') throw new Error(`${candidate.name} ${reason}`);
  }

  /** Returns a description of the vulnerabilities found, or '' if there are none. */
  async #scan(candidate: Candidate, policy: ScanPolicy, signal: AbortSignal): Promise<string> {
    const sbom = await this.#packages(candidate, signal);
    return reasonOf(await this.#queue.run(() => inThread({ ...policy, sbom }, signal), signal));
  }
}

function reasonOf(found: ScanResult): string {
  if (found.length === 0) return '';
  const named = found
    .slice(0, MAX_LISTED)
    .map(({ id, name, installed, severity, fixedIn }) =>
      [`${id} (${severity}) in ${name} ${installed}`, fixedIn && `fixed in ${fixedIn}`]
        .filter(Boolean)
        .join(', '),
    );
  const more = found.length > MAX_LISTED ? `; and ${found.length - MAX_LISTED} more` : '';
  return `has known vulnerabilities: ${named.join('; ')}${more}`;
}

function inThread(job: ScanJob, signal: AbortSignal): Promise<ScanResult> {
  return new Promise((resolve, reject) => {
    const worker = new Worker(new URL('./scan-worker.ts', import.meta.url), { workerData: job });
    const stop = () => {
      reject(signal.reason);
      void worker.terminate();
    };
    signal.addEventListener('abort', stop, { once: true });
    worker.once('message', resolve);
    worker.once('error', (cause) => reject(new Error(cause.message, { cause })));
    worker.once('exit', () => {
      signal.removeEventListener('abort', stop);
      reject(new Error('the vulnerability scan exited without a result'));
    });
  });
}
