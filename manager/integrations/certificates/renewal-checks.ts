import { doubledMs } from '../../../shared/async/backoff.ts';
import { sleep, type Timer } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { AcmeSettings, IssuedCertificate } from '../../../shared/gen/shoal/v1/certificates.ts';
import type { RouteCertificate } from '../../../shared/gen/shoal/v1/objects.ts';
import type { LeaderDeps } from '../../model/loop/loop.ts';
import { acmeSettingsOf } from '../../model/routes/certificates.ts';
import { DAY_MS } from './limits.ts';
import { settingsKey } from './record.ts';
import { suggestedRenewalTime } from './renewal-window.ts';
import { type AcmeClient, AcmeError, isRejection, type OpenAcme } from './types.ts';
import { updateStored } from './update.ts';

/** The intervals that RFC 9773 recommends in section 4.3. The first two bound the CA's Retry-After. */
const MIN_INTERVAL_MS = 60_000;
const MAX_INTERVAL_MS = DAY_MS;
const DEFAULT_INTERVAL_MS = DAY_MS / 4;
const ERROR_PAUSES = { firstMs: MIN_INTERVAL_MS, lastMs: DEFAULT_INTERVAL_MS };
const REQUEST_PAUSE_MS = 100;

type Deps = LeaderDeps & Readonly<{ openAcme: OpenAcme }>;
type Check = Readonly<{ certificate: IssuedCertificate; atMs: number }>;

/**
 * Polls the CA's renewal information, one certificate at a time, and moves each time of renewal into the suggested
 * window. The schedule is kept in memory, so a check that changes nothing causes no write.
 */
export class RenewalChecks {
  readonly #deps: Deps;
  readonly #signal: AbortSignal;
  /** The next check of each host, in monotonic time. */
  #checks = new Map<string, Check>();
  #settingsKey = '';
  /** No request is sent before this monotonic time. */
  #resumeAtMs = 0;
  #errors = 0;
  #timer: Timer | undefined;
  #running: Promise<void> | undefined;

  constructor(deps: Deps, signal: AbortSignal) {
    this.#deps = deps;
    this.#signal = signal;
  }

  /** Starts the checks that are due, or sets a timer for the next one. Call it after the stored records have changed. */
  schedule(): void {
    if (this.#running !== undefined || this.#signal.aborted) return;
    const { store, clock, log } = this.#deps;
    this.#timer?.cancel();
    const settings = acmeSettingsOf(store);
    const nextMs = this.#refresh(settings);
    if (settings === undefined || nextMs === undefined) return;
    const pausedMs = (store.get('issuer', settings.directory)?.pausedUntilMs ?? 0) - clock.now();
    const delayMs = Math.max(pausedMs, Math.max(nextMs, this.#resumeAtMs) - clock.monotonicMs());
    if (delayMs > 0) {
      this.#timer = clock.after(delayMs, () => this.schedule());
      return;
    }
    this.#running = this.#checkDue(settings)
      .catch((error: unknown) => {
        if (this.#signal.aborted) return;
        log.warn('cannot check when to renew the certificates', { error: messageOf(error) });
        const requestedMs = error instanceof AcmeError ? error.retryAfterMs : 0;
        this.#errors += 1;
        this.#resumeAtMs = this.#after(
          Math.max(requestedMs, doubledMs(this.#errors, ERROR_PAUSES)),
        );
      })
      .finally(() => {
        this.#running = undefined;
        this.schedule();
      });
  }

  /** Waits for the request in progress. The signal must have aborted. */
  async close(): Promise<void> {
    this.#timer?.cancel();
    await this.#running;
  }

  /** Updates the schedule from the store, and returns the time of its first check. A new certificate is due at once. */
  #refresh(settings: AcmeSettings | undefined): number | undefined {
    const { store, clock } = this.#deps;
    const key = settings === undefined ? '' : settingsKey(settings);
    if (key !== this.#settingsKey) [this.#settingsKey, this.#resumeAtMs] = [key, 0];
    const checks = new Map<string, Check>();
    let firstMs: number | undefined;
    for (const record of settings === undefined ? [] : store.all('certificate')) {
      const certificate = awaitingRenewal(record, settings, clock.now());
      if (certificate === undefined) continue;
      const known = this.#checks.get(record.id);
      const check =
        known?.certificate.keyPem === certificate.keyPem ? known : { certificate, atMs: 0 };
      checks.set(record.id, check);
      firstMs = Math.min(firstMs ?? check.atMs, check.atMs);
    }
    this.#checks = checks;
    return firstMs;
  }

  async #checkDue(settings: AcmeSettings): Promise<void> {
    const { store, clock, openAcme } = this.#deps;
    const due = [...this.#checks]
      .filter(([, { atMs }]) => atMs <= clock.monotonicMs())
      .sort(([, a], [, b]) => a.atMs - b.atMs);
    // The requests need no account.
    const acme = await openAcme({ settings, keyPem: '', url: '', eabKey: '' }, this.#signal);
    if (!(await acme.hasRenewalInfo())) {
      this.#resumeAtMs = this.#after(MAX_INTERVAL_MS);
      return;
    }
    for (const [host, { certificate }] of due) {
      const current = acmeSettingsOf(store);
      if (current === undefined || settingsKey(current) !== this.#settingsKey) return;
      // After an error, the other hosts are checked before this one.
      this.#checks.set(host, { certificate, atMs: clock.monotonicMs() });
      const intervalMs = await this.#check(acme, host, certificate);
      this.#checks.set(host, { certificate, atMs: this.#after(intervalMs) });
      this.#errors = 0;
      await sleep(clock, REQUEST_PAUSE_MS, this.#signal);
    }
  }

  /** Applies the CA's suggestion for one certificate, and returns the interval until the next check. */
  async #check(acme: AcmeClient, host: string, checked: IssuedCertificate): Promise<number> {
    const { clock, random, log } = this.#deps;
    const info = await acme.renewalInfo(checked.chainPem).catch((error: unknown) => {
      if (!isRejection(error)) throw error;
      log.debug('the certificate has no renewal information', { host, error: error.message });
    });
    if (!info) return DEFAULT_INTERVAL_MS;
    const change = (record: RouteCertificate) => {
      const { acme: stored, attempts } = record;
      const nowMs = clock.now();
      if (stored?.keyPem !== checked.keyPem || stored.renewAtMs <= nowMs) return record;
      const renewAtMs = suggestedRenewalTime(stored, attempts, info, { nowMs, random });
      if (renewAtMs === stored.renewAtMs) return record;
      log.info('the certificate authority has moved the renewal of a certificate', {
        host,
        renewAt: new Date(renewAtMs).toISOString(),
        ...(info.explanationUrl !== '' && { explanation: info.explanationUrl }),
      });
      return { ...record, acme: { ...stored, renewAtMs } };
    };
    await updateStored(this.#deps, ['certificate', host], change, this.#signal);
    return info.retryAfterMs || DEFAULT_INTERVAL_MS;
  }

  #after(intervalMs: number): number {
    const boundedMs = Math.min(Math.max(intervalMs, MIN_INTERVAL_MS), MAX_INTERVAL_MS);
    return this.#deps.clock.monotonicMs() + boundedMs;
  }
}

/** Returns a host's certificate if it is in use, comes from the current CA, and is not due for renewal yet. */
function awaitingRenewal(
  { acme, local, unusedSinceMs }: RouteCertificate,
  settings: AcmeSettings | undefined,
  nowMs: number,
): IssuedCertificate | undefined {
  if (acme === undefined || local !== undefined || unusedSinceMs > 0) return undefined;
  return acme.origin === settings?.directory && nowMs < acme.renewAtMs ? acme : undefined;
}
