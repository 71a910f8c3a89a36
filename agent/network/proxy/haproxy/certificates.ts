import type { Log } from '../../../../shared/log.ts';
import { isWildcard, wildcardOf } from '../../../../shared/model/http/host-name.ts';
import { isRsaKey } from '../../../../shared/pki/certificate.ts';
import { fromPem } from '../../../../shared/pki/pem.ts';
import type { ProxyUpdate } from '../types.ts';
import {
  addLine,
  filtersOf,
  http2CertificatesOf,
  RSA_PREFIX,
  readLines,
  rsaNamesByWildcard,
  wordsOf,
} from './certificate-list.ts';
import type { Digest } from './effect.ts';
import type { Layout } from './layout.ts';
import type { Run, WorkerState } from './runtime-api.ts';
import type { DesiredTables } from './tables.ts';
import type { Files } from './types.ts';
import { isHost, pemBundleOf } from './validate.ts';

type Options = Readonly<{ layout: Layout; files: Files; digest: Digest; log: Log }>;

/** Maximum number of certificates that one call of `sync` handles. Changes of tasks wait for that call. */
const BATCH_SIZE = 8;

/**
 * Installs certificates through the runtime API. A certificate is written to a file and listed in the table
 * `certificates` only after HAProxy has accepted it, so an unusable one never prevents a start or a reload.
 */
export class Certificates {
  readonly #options: Options;
  readonly #tables: DesiredTables;
  /** PEM bundles by host name. The value is undefined for a malformed certificate. */
  readonly #desired = new Map<string, string | undefined>();
  /** The host names that wait for a batch. The newest comes first, so that it does not wait for another team's backlog. */
  readonly #backlog = { changed: [] as string[], removed: [] as string[] };
  readonly #pending = new Set<string>();
  /** The host names whose line in the worker's list can have the wrong exclusions or protocols. */
  readonly #staleLines = new Set<string>();
  /** The host names whose line offers HTTP/2, unless the line is stale. */
  #http2 = new Set<string>();

  /** `installed` lists the hashes of a running worker's certificates, by host name. */
  constructor(options: Options, tables: DesiredTables, installed: ReadonlyMap<string, string>) {
    this.#options = options;
    this.#tables = tables;
    for (const [host, hash] of installed) {
      if (!isHost(host)) continue;
      this.#record(host, hash);
      this.#backlog.removed.push(host);
      this.#staleLines.add(host);
    }
  }

  get hasPending(): boolean {
    if (this.#backlog.changed.length + this.#backlog.removed.length > 0) return true;
    return this.#pending.size + this.#staleLines.size > 0;
  }

  update({ complete, certificates }: ProxyUpdate): void {
    if (complete) {
      for (const host of this.#desired.keys()) this.#backlog.removed.push(host);
      this.#desired.clear();
    }
    for (const [host, certificate] of certificates) {
      if (!isHost(host)) continue;
      if (certificate === undefined) this.#desired.delete(host);
      else this.#desired.set(host, pemBundleOf(certificate));
      this.#backlog[certificate ? 'changed' : 'removed'].push(host);
    }
    this.#findChangedProtocols();
  }

  /** Chooses the certificates for the next `sync`. Removals come last, because a new certificate can take over their names. */
  takeBatch(): void {
    const { changed, removed } = this.#backlog;
    for (const host of (changed.length > 0 ? changed : removed).splice(-BATCH_SIZE))
      this.#pending.add(host);
  }

  /** Prepares the files for a new process, whose directory can be empty. */
  restoreFiles(): void {
    const { layout, files } = this.#options;
    for (const [host, hash] of [...this.#tables.of('certificates')]) {
      const bundle = this.#desired.get(host);
      if (bundle !== undefined && this.#hashOf(bundle) === hash) {
        files.write(layout.certificate(host), bundle);
      } else {
        files.remove(layout.certificate(host));
        this.#record(host);
      }
    }
  }

  async sync(run: Run, worker: WorkerState): Promise<void> {
    const removed: string[] = [];
    for (const host of this.#pending) {
      if (!this.#desired.has(host)) {
        this.#record(host);
        removed.push(host);
        continue;
      }
      const problem = await this.#install(run, worker, host);
      if (problem !== undefined) {
        this.#options.log.warn('the HTTP proxy cannot use a certificate', { host, error: problem });
      }
      this.#pending.delete(host);
    }
    // A wildcard must match a name again before the name's own certificate is removed.
    this.#findChangedProtocols();
    await this.#updateLines(run);
    for (const host of removed) {
      await this.#remove(run, worker, host);
      this.#pending.delete(host);
    }
  }

  /** Returns the reason if the certificate is rejected. The previous certificate then stays in use. */
  async #install(run: Run, worker: WorkerState, host: string): Promise<string | undefined> {
    const { layout, files } = this.#options;
    const bundle = this.#desired.get(host);
    if (bundle === undefined)
      return 'the key and the chain must be PEM, and at most 15 kB together';
    const path = layout.certificate(host);
    const isListed = worker.certificates.has(path);
    if (isListed && this.#tables.of('certificates').get(host) === this.#hashOf(bundle))
      return undefined;
    const outputs = await run([
      ...(isListed ? [] : [`new ssl cert ${path}`]),
      `set ssl cert ${path} <<\n${bundle}`,
      `commit ssl cert ${path}`,
    ]);
    let isAccepted = outputs.at(-1)?.includes('Success!');
    if (isAccepted && !isListed) {
      const rsaNames = isWildcard(host) ? rsaNamesByWildcard(this.#tables).get(host) : [];
      outputs.push(
        await addLine(run, layout, host, wordsOf(filtersOf(host, rsaNames), this.#http2.has(host))),
      );
      isAccepted = outputs.at(-1)?.includes('Success!');
    }
    if (!isAccepted) {
      await run([`abort ssl cert ${path}`, ...(isListed ? [] : [`del ssl cert ${path}`])]);
      return outputs.join(' ').replace(/\s+/g, ' ');
    }
    worker.certificates.add(path);
    files.write(path, bundle);
    this.#record(host, this.#hashOf(bundle));
    return undefined;
  }

  async #remove(run: Run, worker: WorkerState, host: string): Promise<void> {
    const { layout, files } = this.#options;
    const path = layout.certificate(host);
    if (worker.certificates.has(path)) {
      await run([`del ssl crt-list ${layout.certificateList} ${path}`, `del ssl cert ${path}`]);
      worker.certificates.delete(path);
      worker.removed.certificates += 1;
    }
    files.remove(path);
  }

  #findChangedProtocols(): void {
    const http2 = http2CertificatesOf(this.#tables);
    for (const host of [...http2, ...this.#http2]) {
      if (http2.has(host) !== this.#http2.has(host)) this.#staleLines.add(host);
    }
    this.#http2 = http2;
  }

  /** Replaces the lines whose exclusions or protocols have changed. The new line is added first, so no handshake fails. */
  async #updateLines(run: Run): Promise<void> {
    const { layout, log } = this.#options;
    const stale = [...this.#staleLines].filter((host) => this.#tables.of('certificates').has(host));
    if (stale.length > 0) {
      const listed = await readLines(run, layout);
      const rsaNames = rsaNamesByWildcard(this.#tables);
      for (const host of stale) {
        const names = rsaNames.get(host) ?? [];
        const filters = filtersOf(host, names);
        if (filters.length <= names.length) {
          log.warn(
            "too many names under a wildcard have RSA keys, so some get the wildcard's certificate: use ECDSA keys",
            { host },
          );
        }
        const lines = listed.get(layout.certificate(host)) ?? [];
        const words = wordsOf(filters, this.#http2.has(host));
        const current = lines.find((line) => line.filters === words.join(' '));
        const output = current ? 'Success!' : await addLine(run, layout, host, words);
        if (!output.includes('Success!')) {
          log.warn('the HTTP proxy cannot use a certificate', { host, error: output });
          continue;
        }
        const outdated = lines.filter((line) => line !== current);
        await run(outdated.map(({ id }) => `del ssl crt-list ${layout.certificateList} ${id}`));
      }
    }
    this.#staleLines.clear();
  }

  #hashOf(bundle: string): string {
    const isRsa =
      bundle.includes('BEGIN RSA PRIVATE KEY') || fromPem('PRIVATE KEY', bundle).some(isRsaKey);
    return (isRsa ? RSA_PREFIX : '') + this.#options.digest(bundle);
  }

  #record(host: string, hash?: string): void {
    const hashes = [hash, this.#tables.of('certificates').get(host)];
    if (isWildcard(host) || hashes.some((each) => each?.startsWith(RSA_PREFIX))) {
      this.#staleLines.add(isWildcard(host) ? host : (wildcardOf(host) ?? host));
    }
    this.#tables.replace(`certificate ${host}`, hash ? [['certificates', host, hash]] : []);
  }
}
