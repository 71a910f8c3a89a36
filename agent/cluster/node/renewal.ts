import { Backoff } from '../../../shared/async/backoff.ts';
import { type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { SessionUpdate } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { Log } from '../../../shared/log.ts';
import { BACKDATE_MS } from '../../../shared/pki/certificate.ts';
import type { IdentityHolder, TlsIdentity } from '../../../shared/pki/identity.ts';
import type { Random } from '../../../shared/random.ts';

export type CertificateValidity = Readonly<{ notBeforeMs: number; notAfterMs: number }>;

export type CertificateRenewerDeps = Readonly<{
  identity: IdentityHolder;
  life(identity: TlsIdentity): CertificateValidity;
  isIssuedBy(identity: TlsIdentity, rootPem: string): boolean;
  /** Asks a manager for a new certificate and saves it. */
  renew(signal: AbortSignal): Promise<TlsIdentity>;
  /** Saves and returns the current identity with new trusted roots. Throws if none of them issued the certificate. */
  trust(rootsPem: string): Promise<TlsIdentity>;
  clock: Clock;
  random: Random;
  log: Log;
}>;

// As in Swarm, renew at a random point between 50% and 80% of the lifetime, and back off from 5 s to 1 h after errors.
const EARLIEST_SHARE = 0.5;
const LATEST_SHARE = 0.8;
const RETRY = { firstMs: 5_000, lastMs: 3_600_000 };
/** Maximum backoff while the managers are waiting for a renewal or are rejecting the current certificate. */
const MAX_URGENT_RETRY_MS = 10_000;
/** Long sleeps are split into days, because setTimeout accepts at most 2^31 ms. */
const MAX_SLEEP_MS = 24 * 3_600_000;
/** Tolerance for comparing lifetimes, because certificate times are in whole seconds. */
const VALIDITY_TOLERANCE_MS = 60_000;

/**
 * Returns the time at which to renew a certificate. `share` is a random number in [0, 1) that spreads out the nodes'
 * renewals.
 */
export function renewAt(notBeforeMs: number, notAfterMs: number, share: number): number {
  const portion = EARLIEST_SHARE + (LATEST_SHARE - EARLIEST_SHARE) * share;
  return notBeforeMs + (notAfterMs - notBeforeMs) * portion;
}

export type CertificateRequirements = Pick<
  SessionUpdate,
  'rootCaPem' | 'signingRootPem' | 'certificateValidityMs' | 'renewWithinMs'
>;

/** Returns the reason why the cluster's settings require a new certificate, or undefined if they do not. */
export function renewalReason(
  validity: CertificateValidity,
  isIssuedBy: (rootPem: string) => boolean,
  { signingRootPem, certificateValidityMs }: CertificateRequirements,
): 'root' | 'life' | undefined {
  if (signingRootPem !== '' && !isIssuedBy(signingRootPem)) return 'root';
  // Renew early only if the certificate's lifetime is longer than the cluster allows. A shorter lifetime is extended by
  // the next regular renewal.
  const lifetimeMs = validity.notAfterMs - validity.notBeforeMs - BACKDATE_MS;
  const isTooLong =
    certificateValidityMs > 0 && lifetimeMs > certificateValidityMs + VALIDITY_TOLERANCE_MS;
  return isTooLong ? 'life' : undefined;
}

/**
 * Keeps this node's certificate valid. It renews the certificate before it expires, if it is not valid yet, when the root CA changes or the
 * lifetime is shortened, and when a manager rejects it. Root certificates from a session are trusted immediately.
 */
export class CertificateRenewer {
  readonly #deps: CertificateRenewerDeps;
  #requirements: CertificateRequirements | undefined;
  #isRefused = false;
  /** The regular renewal, in wall time. */
  #plan: { identity: TlsIdentity; validFromMs: number; dueMs: number } | undefined;
  /** The renewal that the cluster's settings require, in monotonic time. */
  #requested: { identity: TlsIdentity; dueMs: number } | undefined;
  #wake: () => void = () => undefined;

  constructor(deps: CertificateRenewerDeps) {
    this.#deps = deps;
  }

  update(requirements: CertificateRequirements): void {
    this.#requirements = requirements;
    this.#wake();
  }

  /** Triggers a renewal after a manager rejected the certificate, because it has expired or its root was removed. */
  refused(): void {
    this.#isRefused = true;
    this.#wake();
  }

  /** Runs until `signal` aborts. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, identity, log } = this.#deps;
    const backoff = new Backoff(RETRY);
    let resumeAtMs = 0;
    const stop = identity.onChange(() => this.#wake());
    const stopWatchingClock = clock.onStep?.((byMs) => {
      log.warn('the system clock has stepped', { bySeconds: Math.round(byMs / 1000) });
      backoff.reset();
      resumeAtMs = Math.min(resumeAtMs, clock.monotonicMs() + RETRY.firstMs);
      this.#wake();
    });
    try {
      while (!signal.aborted) {
        await this.#followRoots();
        const waitMs = Math.max(this.#dueInMs(), resumeAtMs - clock.monotonicMs());
        if (waitMs > 0) {
          await this.#pause(Math.min(waitMs, MAX_SLEEP_MS), signal);
          continue;
        }
        const isUrgent = this.#isRefused || this.#requested !== undefined;
        try {
          const fresh = await this.#deps.renew(signal);
          this.#isRefused = false;
          identity.replace(fresh);
          log.info('certificate renewed');
          if (this.#regularDueInMs() > 0) backoff.reset();
          else log.warn("the clocks of this node and the leader differ: run 'shoal doctor'");
        } catch (error) {
          if (signal.aborted) return;
          log.warn('cannot renew the node certificate', {
            error: messageOf(error),
            againInMs: backoff.delayMs,
          });
        }
        // Wait after a success too, to avoid a tight loop if a manager also rejects the new certificate.
        resumeAtMs =
          clock.monotonicMs() + backoff.next(isUrgent ? MAX_URGENT_RETRY_MS : RETRY.lastMs);
      }
    } finally {
      stop();
      stopWatchingClock?.();
    }
  }

  /**
   * Trusts the root CA certificates that a manager last sent. If none of them issued this node's certificate, that
   * certificate must be renewed first.
   */
  async #followRoots(): Promise<void> {
    const { identity, log } = this.#deps;
    const rootsPem = this.#requirements?.rootCaPem ?? '';
    if (rootsPem === '' || rootsPem === identity.current().rootsPem) return;
    try {
      identity.replace(await this.#deps.trust(rootsPem));
      log.info('trusted root certificates updated');
    } catch (error) {
      log.debug(
        'cannot trust the new root certificates yet: the node certificate is not signed by any of them',
        { error: messageOf(error) },
      );
    }
  }

  /** Returns the time until the regular renewal. A certificate from a clock that was ahead is not valid yet, and is due. */
  #regularDueInMs(): number {
    const { identity, life, clock, random } = this.#deps;
    const current = identity.current();
    if (this.#plan?.identity.certificatePem !== current.certificatePem) {
      const { notBeforeMs, notAfterMs } = life(current);
      const issuedMs = Math.min(notBeforeMs + BACKDATE_MS, notAfterMs);
      const dueMs = renewAt(issuedMs, notAfterMs, random.next());
      this.#plan = { identity: current, validFromMs: notBeforeMs, dueMs };
    }
    const nowMs = clock.now();
    return nowMs < this.#plan.validFromMs ? 0 : this.#plan.dueMs - nowMs;
  }

  #dueInMs(): number {
    if (this.#isRefused) return 0;
    const { identity, life, isIssuedBy, clock, random } = this.#deps;
    const current = identity.current();
    const regularMs = this.#regularDueInMs();
    const requirements = this.#requirements;
    const reason =
      requirements && renewalReason(life(current), (pem) => isIssuedBy(current, pem), requirements);
    if (requirements === undefined || reason === undefined) this.#requested = undefined;
    else if (this.#requested?.identity.certificatePem !== current.certificatePem) {
      const dueMs = clock.monotonicMs() + random.next() * requirements.renewWithinMs;
      this.#requested = { identity: current, dueMs };
    }
    const requestedMs = this.#requested?.dueMs ?? Number.POSITIVE_INFINITY;
    return Math.min(regularMs, requestedMs - clock.monotonicMs());
  }

  /** Sleeps for `ms`, or until an event wakes the loop. */
  async #pause(ms: number, signal: AbortSignal): Promise<void> {
    const woken = new AbortController();
    this.#wake = () => woken.abort();
    await sleepOrAbort(this.#deps.clock, ms, AbortSignal.any([signal, woken.signal]));
    this.#wake = () => undefined;
  }
}
