// One pass over the host names: stores the intent, brings each name up to date, and stores the result.

import { doubledMs } from '../../../shared/async/backoff.ts';
import { Limiter } from '../../../shared/async/limiter.ts';
import { messageOf } from '../../../shared/errors.ts';
import { DnsName, type DnsSettings, DnsStatus } from '../../../shared/gen/shoal/v1/dns.ts';
import {
  MAX_DNS_NAMES,
  passKey,
  writeKey,
  zoneOf,
} from '../../../shared/model/http/dns-settings.ts';
import { publicAddressesOf } from '../../../shared/model/node/public-addresses.ts';
import { redact } from '../../../shared/text/redact.ts';
import type { LeaderDeps } from '../../model/loop/loop.ts';
import { activeDns, routedHosts } from '../../model/routes/dns.ts';
import { AddressBook } from './addresses.ts';
import { type NamePlan, planName } from './plan.ts';
import { ADDRESS_TYPES, type DnsProvider, type OpenDns, ThrottledError } from './provider.ts';
import { changeStatus, statusOf } from './status.ts';

export type KeeperDeps = LeaderDeps & Readonly<{ openDns: OpenDns }>;

/** `goal` identifies what the name was last compared with. `rounds` counts the comparisons since the last write. */
type Check = Readonly<{ goal: string; rounds: number; dueAtMs: number }>;
type Pass = Readonly<{
  settings: DnsSettings;
  provider: DnsProvider;
  goal: string;
  signal: AbortSignal;
}>;

const CONCURRENCY = 4;
/** A request of the previous leader can arrive late, so a name is read again soon, and then less and less often. */
const CHECK_PAUSES = { firstMs: 5_000, lastMs: 600_000 };
const RETRY_PAUSES = { firstMs: 2_000, lastMs: 60_000 };
/** A stack that is removed and deployed again keeps its records, because resolvers also cache their absence. */
const UNUSED_MS = 3_600_000;
const MAX_THROTTLE_MS = 600_000;
const NO_ADDRESS =
  'no node that serves routes has a public address: run "shoal node label NODE shoal.public-address=ADDRESS"';

export class Keeper {
  readonly #deps: KeeperDeps;
  readonly #book: AddressBook;
  readonly #checks = new Map<string, Check>();
  #unusedSinceMs = new Map<string, number>();
  #throttledUntilMs = 0;
  #opened: Readonly<{ key: string; provider: DnsProvider }> | undefined;

  constructor(deps: KeeperDeps) {
    this.#deps = deps;
    this.#book = new AddressBook(deps.clock);
  }

  /** Returns the monotonic time at which the next pass is due, if nothing changes. */
  async pass(signal: AbortSignal): Promise<number> {
    const deps = this.#deps;
    const { store, clock } = deps;
    const settings = activeDns(store);
    if (settings === undefined) {
      this.#checks.clear();
      if (!store.cluster()?.spec?.dns?.provider)
        await changeStatus(deps, ({ stale }) => DnsStatus.fromPartial({ stale }), signal);
      return Infinity;
    }
    const { names, error } = this.#namesFor(settings);
    const addresses = this.#book.next(store, statusOf(store));
    await changeStatus(deps, () => ({ ...addresses, names }), signal);
    if (clock.monotonicMs() < this.#throttledUntilMs) return this.#throttledUntilMs;
    const goal = [writeKey(settings), ...addresses.published].join();
    const failure = await this.#visit(settings, names, goal, signal).catch((cause: unknown) => {
      signal.throwIfAborted();
      return redact(messageOf(cause), []);
    });
    const isCurrent = ({ host, origin, problem }: DnsName) =>
      origin === '' ||
      this.#unusedSinceMs.has(host) ||
      (problem === '' && this.#checks.get(host)?.goal === goal);
    if (statusOf(store).names.every(isCurrent)) this.#book.removed(addresses, settings.ttlSeconds);
    await changeStatus(
      deps,
      () => ({ settingsKey: passKey(settings), error: failure || error }),
      signal,
    );
    const dueAtMs = Math.min(
      this.#book.changesAtMs,
      ...[...this.#checks.values()].map((check) => check.dueAtMs),
      failure === '' ? Infinity : clock.monotonicMs() + RETRY_PAUSES.lastMs / 4,
    );
    return Math.max(dueAtMs, this.#throttledUntilMs);
  }

  /** Returns the routed names in the zones, and the names without a route whose records are still to be removed. */
  #namesFor(settings: DnsSettings) {
    const { store, clock } = this.#deps;
    const isInZone = (host: string) => zoneOf(settings, host) !== undefined;
    const known = new Map(statusOf(store).names.map((name) => [name.host, name]));
    const routed = routedHosts(store).filter(isInZone);
    const unused = [...known.values()]
      .filter(({ host, origin }) => origin !== '' && isInZone(host) && !routed.includes(host))
      .map(({ host }) => host);
    const nowMs = clock.monotonicMs();
    this.#unusedSinceMs = new Map(
      unused.map((host) => [host, this.#unusedSinceMs.get(host) ?? nowMs]),
    );
    const all = [...routed, ...unused].sort((a, b) => Number(known.has(b)) - Number(known.has(a)));
    const hosts = all.slice(0, MAX_DNS_NAMES).sort();
    for (const host of this.#checks.keys()) if (!hosts.includes(host)) this.#checks.delete(host);
    const excess = `${all.length - hosts.length} host names get no records, because the limit is ${MAX_DNS_NAMES}: use a wildcard route`;
    return {
      names: hosts.map((host) => known.get(host) ?? DnsName.fromPartial({ host })),
      error: all.length > hosts.length ? excess : '',
    };
  }

  /** Returns an error that concerns no single name, or an empty string. */
  async #visit(
    settings: DnsSettings,
    names: readonly DnsName[],
    goal: string,
    signal: AbortSignal,
  ) {
    const { store, clock, openDns } = this.#deps;
    const key = writeKey(settings);
    if (this.#opened?.key !== key) this.#opened = { key, provider: openDns(settings) };
    const pass = { settings, provider: this.#opened.provider, goal, signal };
    const { published, settingsKey, error } = statusOf(store);
    if (published.length === 0) {
      this.#checks.clear();
      return NO_ADDRESS;
    }
    const isNew = settingsKey !== passKey(settings);
    const isDue = ({ host }: DnsName) => {
      const check = this.#checks.get(host);
      return isNew || check?.goal !== goal || check.dueAtMs <= clock.monotonicMs();
    };
    const limiter = new Limiter(CONCURRENCY);
    const updates = names.filter(isDue).map((name) => limiter.run(() => this.#update(name, pass)));
    for (const result of await Promise.allSettled(updates))
      if (result.status === 'rejected') throw result.reason;
    // A zone without a routed name would hide a mistake in the settings.
    for (const zone of isNew || error !== '' ? settings.zones : [])
      if (!names.some(({ host }) => zoneOf(settings, host) === zone))
        await pass.provider.read({ zone, host: zone }, signal);
    return '';
  }

  async #update(name: DnsName, pass: Pass): Promise<void> {
    const { clock, log } = this.#deps;
    const { host } = name;
    const { goal, signal } = pass;
    if (clock.monotonicMs() < this.#throttledUntilMs) return;
    const before = this.#checks.get(host);
    const rounds = before?.goal === goal ? before.rounds + 1 : 1;
    try {
      const next = (await this.#reconcile(name, pass)) ? 1 : rounds;
      const dueAtMs = clock.monotonicMs() + doubledMs(next, CHECK_PAUSES);
      this.#checks.set(host, { goal, rounds: next, dueAtMs });
    } catch (error) {
      signal.throwIfAborted();
      const nowMs = clock.monotonicMs();
      if (error instanceof ThrottledError)
        this.#throttledUntilMs = nowMs + Math.min(error.retryAfterMs, MAX_THROTTLE_MS);
      const failures = name.problem === '' ? 1 : rounds;
      const dueAtMs = nowMs + doubledMs(failures, RETRY_PAUSES);
      this.#checks.set(host, { goal, rounds: failures, dueAtMs });
      const problem = redact(messageOf(error), []);
      if (problem !== name.problem) log.warn('cannot update DNS records', { host, error: problem });
      await this.#store(host, { problem }, signal);
    }
  }

  /** Returns whether it has written. */
  async #reconcile({ host, origin, writtenWith }: DnsName, pass: Pass): Promise<boolean> {
    const { store, clock, log } = this.#deps;
    const { settings, provider, signal } = pass;
    const name = { host, zone: zoneOf(settings, host) ?? '' };
    const present = await provider.read(name, signal);
    const { published: wanted, withdrawn } = statusOf(store);
    const own = [...wanted, ...withdrawn, ...[...store.all('node')].flatMap(publicAddressesOf)];
    const isAdopting = settings.adopting.includes(host);
    const isOutdated = writtenWith !== writeKey(settings);
    let plan: NamePlan = planName({ host, present, origin, isAdopting, isOutdated, wanted, own });
    if (plan.origin !== '') this.#book.seen([...present.A, ...present.AAAA]);
    if (clock.monotonicMs() - (this.#unusedSinceMs.get(host) ?? Infinity) >= UNUSED_MS) {
      const types = plan.origin === 'created' ? ADDRESS_TYPES : [];
      const writes = types
        .filter((type) => present[type].length > 0)
        .map((type) => ({ type, values: [] }));
      plan = { origin: '', writes, problem: '' };
    } else await this.#store(host, { origin: plan.origin }, signal);
    for (const { type, values } of plan.writes) {
      // The records can have been disabled during the read.
      if (activeDns(store) === undefined) return false;
      await provider.write(name, type, values, signal);
      log.info('changed DNS records', { host, type, addresses: values.join() });
    }
    const written = plan.origin === '' ? '' : writeKey(settings);
    const result = {
      origin: plan.origin,
      problem: plan.problem,
      writtenWith: written,
      isAlias: present.isAlias,
    };
    await this.#store(host, result, signal, isAdopting ? [host] : []);
    return plan.writes.length > 0;
  }

  #store(host: string, fields: Partial<DnsName>, signal: AbortSignal, adopted: string[] = []) {
    const change = ({ names }: DnsStatus) => ({
      names: names.map((name) => (name.host === host ? { ...name, ...fields } : name)),
    });
    return changeStatus(this.#deps, change, signal, adopted);
  }
}
