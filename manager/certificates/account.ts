import type { AcmeSettings } from '../../shared/gen/shoal/v1/certificates.ts';
import { eabKeyOf } from '../model/certificate-secret.ts';
import { precondition } from '../model/errors.ts';
import type { LeaderDeps } from '../model/loop.ts';
import { settingsKey } from './record.ts';
import type { AcmeClient, OpenAcme } from './types.ts';
import { updateStored } from './update.ts';

/** For this long, other orders reuse the error of a failed registration instead of repeating the request. */
const FAILURE_REUSE_MS = 1_500;

type AccountDeps = LeaderDeps & Readonly<{ openAcme: OpenAcme }>;

/** Opens clients for the cluster's ACME account, and registers the account once for all concurrent orders. */
export class Accounts {
  readonly #deps: AccountDeps;
  readonly #signal: AbortSignal;
  #registration: { key: string; done: Promise<void>; untilMs: number } | undefined;

  /** `signal` cancels a registration. It must outlive the individual orders. */
  constructor(deps: AccountDeps, signal: AbortSignal) {
    this.#deps = deps;
    this.#signal = signal;
  }

  async open(settings: AcmeSettings, signal: AbortSignal): Promise<AcmeClient> {
    const known = this.#stored(settings);
    if (known.accountUrl === '' || known.email !== settings.email)
      await this.#registerOnce(settings);
    const { keyPem, accountUrl } = this.#stored(settings);
    return this.#deps.openAcme({ settings, keyPem, url: accountUrl, eabKey: '' }, signal);
  }

  #registerOnce(settings: AcmeSettings): Promise<void> {
    const { clock } = this.#deps;
    const key = settingsKey(settings);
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
