import type { Log } from '../../../../shared/log.ts';
import type { ProxyUpdate } from '../types.ts';
import type { Digest } from './effect.ts';
import type { Layout } from './layout.ts';
import type { Run, WorkerState } from './runtime-api.ts';
import type { DesiredTables } from './tables.ts';
import type { Files } from './types.ts';
import { isHost, pemBundleOf } from './validate.ts';

type Options = Readonly<{ layout: Layout; files: Files; digest: Digest; log: Log }>;

/**
 * Installs certificates through the runtime API. A certificate is written to a file and listed in the table
 * `certificates` only after HAProxy has accepted it, so an unusable one never prevents a start or a reload.
 */
export class Certificates {
  readonly #options: Options;
  readonly #tables: DesiredTables;
  /** PEM bundles by host name. The value is undefined for a malformed certificate. */
  readonly #desired = new Map<string, string | undefined>();
  readonly #pending = new Set<string>();

  /** `installed` lists the hashes of a running worker's certificates, by host name. */
  constructor(options: Options, tables: DesiredTables, installed: ReadonlyMap<string, string>) {
    this.#options = options;
    this.#tables = tables;
    for (const [host, hash] of installed) {
      if (!isHost(host)) continue;
      this.#record(host, hash);
      this.#pending.add(host);
    }
  }

  get hasPending(): boolean {
    return this.#pending.size > 0;
  }

  update({ complete, certificates }: ProxyUpdate): void {
    if (complete) {
      for (const host of this.#desired.keys()) this.#pending.add(host);
      this.#desired.clear();
    }
    for (const [host, certificate] of certificates) {
      if (!isHost(host)) continue;
      if (certificate === undefined) this.#desired.delete(host);
      else this.#desired.set(host, pemBundleOf(certificate));
      this.#pending.add(host);
    }
  }

  /** Prepares the files for a new process, whose directory can be empty. */
  restoreFiles(): void {
    const { layout, files, digest } = this.#options;
    for (const [host, hash] of [...this.#tables.of('certificates')]) {
      const bundle = this.#desired.get(host);
      if (bundle !== undefined && digest(bundle) === hash) {
        files.write(layout.certificate(host), bundle);
      } else {
        files.remove(layout.certificate(host));
        this.#record(host);
      }
    }
  }

  async sync(run: Run, worker: WorkerState): Promise<void> {
    for (const host of this.#pending) {
      const problem = this.#desired.has(host)
        ? await this.#install(run, worker, host)
        : await this.#remove(run, worker, host);
      if (problem !== undefined) {
        this.#options.log.warn('the HTTP proxy cannot use a certificate', { host, error: problem });
      }
      this.#pending.delete(host);
    }
  }

  /** Returns the reason if the certificate is rejected. The previous certificate then stays in use. */
  async #install(run: Run, worker: WorkerState, host: string): Promise<string | undefined> {
    const { layout, files, digest } = this.#options;
    const bundle = this.#desired.get(host);
    if (bundle === undefined)
      return 'the key and the chain must be PEM, and at most 15 kB together';
    const path = layout.certificate(host);
    const isListed = worker.certificates.has(path);
    if (isListed && this.#tables.of('certificates').get(host) === digest(bundle)) return undefined;
    const outputs = await run([
      ...(isListed ? [] : [`new ssl cert ${path}`]),
      `set ssl cert ${path} <<\n${bundle}`,
      `commit ssl cert ${path}`,
    ]);
    let isAccepted = outputs.at(-1)?.includes('Success!');
    if (isAccepted && !isListed) {
      outputs.push(
        ...(await run([`add ssl crt-list ${layout.certificateList} <<\n${path} ${host}\n`])),
      );
      isAccepted = outputs.at(-1)?.includes('Success!');
    }
    if (!isAccepted) {
      await run([`abort ssl cert ${path}`, ...(isListed ? [] : [`del ssl cert ${path}`])]);
      return outputs.join(' ').replace(/\s+/g, ' ');
    }
    worker.certificates.add(path);
    files.write(path, bundle);
    this.#record(host, digest(bundle));
    return undefined;
  }

  async #remove(run: Run, worker: WorkerState, host: string): Promise<undefined> {
    const { layout, files } = this.#options;
    const path = layout.certificate(host);
    if (worker.certificates.has(path)) {
      await run([`del ssl crt-list ${layout.certificateList} ${path}`, `del ssl cert ${path}`]);
      worker.certificates.delete(path);
    }
    this.#record(host);
    files.remove(path);
  }

  #record(host: string, hash?: string): void {
    this.#tables.replace(`certificate ${host}`, hash ? [['certificates', host, hash]] : []);
  }
}
