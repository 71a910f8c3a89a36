import type { AcmeSettings } from '../../../shared/gen/shoal/v1/certificates.ts';
import type { CertificateIssuer } from '../../../shared/gen/shoal/v1/objects.ts';
import { precondition } from '../../model/errors.ts';
import type { LeaderDeps } from '../../model/loop/loop.ts';
import { eabKeyOf } from '../../model/routes/certificate-secret.ts';
import { settingsKey } from './record.ts';
import { type AcmeClient, AcmeError, type CertificateTools, type OpenAcme } from './types.ts';
import { updateStored } from './update.ts';

/** For this long, other orders reuse the error of a failed registration instead of repeating the request. */
const FAILURE_REUSE_MS = 1_500;
/** Minimum interval between replacements of the account, in case the CA also deactivates every new one. */
const REPLACEMENT_INTERVAL_MS = 3_600_000;

type AccountDeps = LeaderDeps & Readonly<{ openAcme: OpenAcme; tools: CertificateTools }>;

type Account = Pick<CertificateIssuer, 'keyPem' | 'accountUrl'>;

/** Reports that the CA no longer accepted the account, and that the next attempt uses a new one. */
export class AccountReplaced extends Error {}

/** Opens clients for the cluster's ACME account, and registers the account once for all concurrent orders. */
export class Accounts {
  readonly #deps: AccountDeps;
  readonly #signal: AbortSignal;
  #registration: { key: string; done: Promise<void>; untilMs: number } | undefined;
  /** The last deactivated key, with the key that replaces it. */
  #replacement: Readonly<{ from: string; to: string; atMs: number }> | undefined;

  /** `signal` cancels a registration. It must outlive the individual orders. */
  constructor(deps: AccountDeps, signal: AbortSignal) {
    this.#deps = deps;
    this.#signal = signal;
  }

  /** Runs `work` with a client for the account. Throws AccountReplaced if it failed because the account is gone. */
  async use<T>(
    settings: AcmeSettings,
    signal: AbortSignal,
    work: (acme: AcmeClient) => Promise<T>,
  ): Promise<T> {
    let account = this.#stored(settings);
    try {
      if (account.accountUrl === '' || account.email !== settings.email)
        await this.#registerOnce(settings);
      account = this.#stored(settings);
      return await work(await this.#open(settings, account, signal));
    } catch (error) {
      if (error instanceof AcmeError && (await this.#replace(settings, account, error, signal))) {
        throw new AccountReplaced(`registering a new ACME account, because ${error.message}`);
      }
      throw error;
    }
  }

  #open(settings: AcmeSettings, { keyPem, accountUrl: url }: Account, signal: AbortSignal) {
    return this.#deps.openAcme({ settings, keyPem, url, eabKey: '' }, signal);
  }

  /** Forgets the account if the CA has deleted or deactivated it. Returns whether `used` is no longer the account. */
  async #replace(
    settings: AcmeSettings,
    used: Account,
    { type }: AcmeError,
    signal: AbortSignal,
  ): Promise<boolean> {
    let keyPem: string | undefined;
    if (type === 'accountDoesNotExist') keyPem = used.keyPem;
    // A CA also uses this type for errors of a single order.
    else if (type === 'unauthorized')
      keyPem = await this.#keyAfterDeactivation(settings, used, signal);
    if (keyPem === undefined) return this.#stored(settings).keyPem !== used.keyPem;
    const next = { keyPem, accountUrl: '' };
    const change = (stored: CertificateIssuer) =>
      stored.keyPem === used.keyPem && stored.accountUrl === used.accountUrl
        ? { ...stored, ...next }
        : stored;
    await updateStored(this.#deps, ['issuer', settings.directory], change, signal);
    return true;
  }

  /** Returns a new key if the account is deactivated, because a CA never accepts such an account's key again. */
  async #keyAfterDeactivation(
    settings: AcmeSettings,
    used: Account,
    signal: AbortSignal,
  ): Promise<string | undefined> {
    const { clock, tools, log } = this.#deps;
    if (!(await (await this.#open(settings, used, signal)).isDeactivated())) return undefined;
    const last = this.#replacement;
    if (last?.from === used.keyPem) return last.to;
    if (last && clock.monotonicMs() < last.atMs + REPLACEMENT_INTERVAL_MS) return undefined;
    log.warn('replacing the deactivated ACME account', { account: used.accountUrl });
    this.#replacement = { from: used.keyPem, to: tools.createKey(), atMs: clock.monotonicMs() };
    return this.#replacement.to;
  }

  #registerOnce(settings: AcmeSettings): Promise<void> {
    const { clock } = this.#deps;
    const key = settingsKey(settings) + this.#stored(settings).keyPem;
    const last = this.#registration;
    if (last?.key === key && clock.monotonicMs() < last.untilMs) return last.done;
    const next = { key, done: this.#register(settings), untilMs: Number.POSITIVE_INFINITY };
    this.#registration = next;
    next.done.then(
      () => Object.assign(next, { untilMs: Number.NEGATIVE_INFINITY }),
      () => Object.assign(next, { untilMs: clock.monotonicMs() + FAILURE_REUSE_MS }),
    );
    return next.done;
  }

  async #register(settings: AcmeSettings): Promise<void> {
    const { keyPem, accountUrl: url } = this.#stored(settings);
    const eabKey = url === '' ? eabKeyOf(this.#deps.store, settings) : '';
    const client = await this.#deps.openAcme({ settings, keyPem, url, eabKey }, this.#signal);
    const registered = { accountUrl: await client.register(), email: settings.email };
    await updateStored(
      this.#deps,
      ['issuer', settings.directory],
      (stored) => (stored.keyPem === keyPem ? { ...stored, ...registered } : stored),
      this.#signal,
    );
  }

  #stored({ directory }: AcmeSettings) {
    const account = this.#deps.store.get('issuer', directory);
    if (account === undefined) throw precondition('the ACME account does not exist yet');
    return account;
  }
}
