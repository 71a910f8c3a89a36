// One pass over the zones: stores the intent, brings the names up to date, and stores the result.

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
import { redact } from '../../../shared/text/redact.ts';
import type { LeaderDeps } from '../../model/loop/loop.ts';
import { activeDns } from '../../model/routes/dns.ts';
import { AddressBook, ownAddresses } from './addresses.ts';
import { addressesOf, type NamePlan, planName } from './plan.ts';
import {
  type DnsProvider,
  isRateLimited,
  type OpenDns,
  openZone,
  type Records,
  ThrottledError,
  type Zone,
} from './provider.ts';
import { changeStatus, statusOf } from './status.ts';
import type { Verifier } from './verifier.ts';

export type KeeperDeps = LeaderDeps & Readonly<{ openDns: OpenDns }>;

/** The last attempt for a name. `goal` identifies the settings and the addresses. */
type Attempt = Readonly<{ goal: string; hasFailed: boolean; hasProblem: boolean }>;
/** The names of a zone share their timers, so that one read serves all of them. */
type Schedule = {
  /** Number of complete checks by this leader, and the time of the next one. */
  checks: number;
  checkAtMs: number;
  /** Number of visits for the current goal, and the time at which the names with a problem are tried again. */
  tries: number;
  retryAtMs: number;
  /** The error of a zone without names. */
  error: string;
};
type Pass = Readonly<{
  settings: DnsSettings;
  provider: DnsProvider;
  goal: string;
  /** Whether the settings have changed since the last pass. */
  isNew: boolean;
  /** Reports whether an address belongs to the cluster. */
  isOwn(address: string): boolean;
  signal: AbortSignal;
}>;
type NameUpdate = Partial<DnsName> & Pick<DnsName, 'host'>;
type Planned = Readonly<{ name: DnsName; present: Records; plan: NamePlan }>;

const CONCURRENCY = 4;
/** A request of the previous leader can arrive late, so a new leader reads a zone again soon, and then less and less often. */
const CHECK_PAUSES = { firstMs: 5_000, lastMs: 600_000 };
const RETRY_PAUSES = { firstMs: 2_000, lastMs: 60_000 };
const REOPEN_MS = 15_000;
/** A stack that is removed and deployed again keeps its records, because resolvers also cache their absence. */
const UNUSED_MS = 3_600_000;
const MAX_THROTTLE_MS = 600_000;
const MAX_REPLACED = 16;
const POSTPONED: Attempt = { goal: '', hasFailed: true, hasProblem: true };
const NO_ADDRESS =
  'no node that serves routes has a public address: run "shoal node label NODE shoal.public-address=ADDRESS"';

export class Keeper {
  readonly #deps: KeeperDeps;
  readonly #verifier: Verifier;
  readonly #routedHosts: () => readonly string[];
  readonly #book: AddressBook;
  readonly #attempts = new Map<string, Attempt>();
  readonly #schedules = new Map<string, Schedule>();
  #unusedSinceMs = new Map<string, number>();
  #throttledUntilMs = 0;
  #opened: Readonly<{ key: string; provider: DnsProvider }> | undefined;

  constructor(deps: KeeperDeps, verifier: Verifier, routedHosts: () => readonly string[]) {
    this.#routedHosts = routedHosts;
    this.#deps = deps;
    this.#verifier = verifier;
    this.#book = new AddressBook(deps.clock);
  }

  /** Returns the monotonic time at which the next pass is due, if nothing changes. */
  async pass(signal: AbortSignal): Promise<number> {
    const deps = this.#deps;
    const { store, clock } = deps;
    const settings = activeDns(store);
    if (settings === undefined) {
      this.#retain([], []);
      if (!store.cluster()?.spec?.dns?.provider)
        await changeStatus(deps, ({ stale }) => DnsStatus.fromPartial({ stale }), signal);
      return Infinity;
    }
    const { hosts, error } = this.#hostsFor(settings);
    this.#retain(hosts, settings.zones);
    const addresses = this.#book.next(store, statusOf(store));
    const namesIn = ({ names }: DnsStatus) =>
      hosts.map((host) => names.find((one) => one.host === host) ?? DnsName.fromPartial({ host }));
    await changeStatus(deps, (status) => ({ ...addresses, names: namesIn(status) }), signal);
    if (clock.monotonicMs() < this.#throttledUntilMs) return this.#throttledUntilMs;
    const goal = [writeKey(settings), ...addresses.published].join();
    const failure = await this.#visit(settings, goal, signal).catch((cause: unknown) => {
      signal.throwIfAborted();
      return redact(messageOf(cause), []);
    });
    this.#trackWithdrawal(settings, goal);
    const ofZone = [...this.#schedules.values()].find((one) => one.error !== '')?.error;
    await changeStatus(
      deps,
      ({ names }) => ({
        names: names.map(this.#verifier.withResult),
        settingsKey: passKey(settings),
        error: failure || ofZone || error,
      }),
      signal,
    );
    const zonesDueAtMs = failure === '' ? this.#dueAtMs(settings) : clock.monotonicMs() + REOPEN_MS;
    return Math.max(Math.min(this.#book.changesAtMs, zonesDueAtMs), this.#throttledUntilMs);
  }

  /** Returns the routed names in the zones, and the names without a route whose records are still to be removed. */
  #hostsFor(settings: DnsSettings) {
    const { store, clock } = this.#deps;
    const isInZone = (host: string) => zoneOf(settings, host) !== undefined;
    const known = new Map(statusOf(store).names.map((name) => [name.host, name]));
    const routed = this.#routedHosts().filter(isInZone);
    const unused = [...known.values()]
      .filter(({ host, origin }) => origin !== '' && isInZone(host) && !routed.includes(host))
      .map(({ host }) => host);
    const nowMs = clock.monotonicMs();
    this.#unusedSinceMs = new Map(
      unused.map((host) => [host, this.#unusedSinceMs.get(host) ?? nowMs]),
    );
    const all = [...routed, ...unused].sort((a, b) => Number(known.has(b)) - Number(known.has(a)));
    const hosts = all.slice(0, MAX_DNS_NAMES).sort();
    const excess = `${all.length - hosts.length} host names get no records, because the limit is ${MAX_DNS_NAMES}: use a wildcard route`;
    return { hosts, error: all.length > hosts.length ? excess : '' };
  }

  /** Forgets the other names and zones. */
  #retain(hosts: readonly string[], zones: readonly string[]): void {
    for (const host of this.#attempts.keys()) {
      if (hosts.includes(host)) continue;
      this.#attempts.delete(host);
      this.#verifier.expect(host, undefined);
    }
    for (const zone of this.#schedules.keys())
      if (!zones.includes(zone)) this.#schedules.delete(zone);
  }

  /** Starts the wait for the caches once neither the provider nor the zone's servers have a withdrawn address. */
  #trackWithdrawal({ ttlSeconds }: DnsSettings, goal: string): void {
    const status = statusOf(this.#deps.store);
    const kept = status.names.filter(
      ({ host, origin }) => origin !== '' && !this.#unusedSinceMs.has(host),
    );
    const isCurrent = ({ host }: DnsName) => {
      const attempt = this.#attempts.get(host);
      return attempt?.goal === goal && !attempt.hasFailed;
    };
    if (kept.every(isCurrent)) this.#book.removed(status, ttlSeconds);
    this.#book.seen(kept.flatMap(({ host }) => this.#verifier.served(host)));
  }

  #needsRetry(host: string): boolean {
    return this.#attempts.get(host)?.hasProblem === true || this.#verifier.isDisputed(host);
  }

  #dueAtMs(settings: DnsSettings): number {
    const retried = [...this.#attempts.keys()].filter((host) => this.#needsRetry(host));
    const zones = new Set(retried.map((host) => zoneOf(settings, host)));
    return Math.min(
      ...[...this.#schedules].map(([zone, { checkAtMs, retryAtMs, error }]) =>
        zones.has(zone) || error !== '' ? Math.min(checkAtMs, retryAtMs) : checkAtMs,
      ),
    );
  }

  /** Returns an error that concerns no single zone, or an empty string. */
  async #visit(settings: DnsSettings, goal: string, signal: AbortSignal): Promise<string> {
    const { store, openDns } = this.#deps;
    const key = writeKey(settings);
    if (this.#opened?.key !== key) this.#opened = { key, provider: openDns(settings) };
    const { published, settingsKey } = statusOf(store);
    if (published.length === 0) return NO_ADDRESS;
    const isNew = settingsKey !== passKey(settings);
    if (isNew) this.#verifier.restart();
    let own: ReadonlySet<string> | undefined;
    const isOwn = (address: string) => {
      own ??= new Set(ownAddresses(store, statusOf(store)));
      return own.has(address);
    };
    const pass = { settings, provider: this.#opened.provider, goal, isNew, isOwn, signal };
    await runLimited(settings.zones, (zone) => this.#visitZone(zone, pass));
    return '';
  }

  async #visitZone(zoneName: string, pass: Pass): Promise<void> {
    const { store, clock } = this.#deps;
    const { settings, goal, isNew } = pass;
    const first = { checks: 0, checkAtMs: 0, tries: 0, retryAtMs: 0, error: '' };
    const schedule = this.#schedules.get(zoneName) ?? first;
    this.#schedules.set(zoneName, schedule);
    const nowMs = clock.monotonicMs();
    const names = statusOf(store).names.filter(({ host }) => zoneOf(settings, host) === zoneName);
    const isCheck = isNew || schedule.checkAtMs <= nowMs;
    const isRetry = schedule.retryAtMs <= nowMs;
    const isOutdated = ({ host }: DnsName) => this.#attempts.get(host)?.goal !== goal;
    const due = names.filter(
      (name) => isCheck || isOutdated(name) || (isRetry && this.#needsRetry(name.host)),
    );
    if (due.length === 0 && !isCheck && !(isRetry && schedule.error !== '')) return;
    const isFresh =
      isNew || due.some(isOutdated) || !due.some(({ host }) => this.#needsRetry(host));
    if (names.length === 0) {
      schedule.tries = schedule.error === '' ? 1 : schedule.tries + 1;
      schedule.error = await this.#probe(zoneName, pass);
    } else {
      schedule.tries = isFresh ? 1 : schedule.tries + 1;
      schedule.error = '';
      await this.#updateZone(zoneName, due, pass);
    }
    const endMs = clock.monotonicMs();
    schedule.retryAtMs = endMs + doubledMs(schedule.tries, RETRY_PAUSES);
    if (isCheck) schedule.checkAtMs = endMs + doubledMs(++schedule.checks, CHECK_PAUSES);
  }

  /** Returns the error of a zone without a routed name, which would otherwise hide a mistake in the settings. */
  async #probe(zoneName: string, { provider, signal }: Pass): Promise<string> {
    try {
      const zone = await openZone(provider, zoneName, signal);
      await zone.read(zoneName);
      return zone.problem;
    } catch (error) {
      return this.#failed(error, signal);
    }
  }

  async #updateZone(zoneName: string, names: readonly DnsName[], pass: Pass): Promise<void> {
    const { provider, signal } = pass;
    const groups = isRateLimited(provider) ? [names] : names.map((name) => [name]);
    await runLimited(groups, async (group) => {
      if (this.#deps.clock.monotonicMs() < this.#throttledUntilMs) {
        for (const { host } of group) this.#attempts.set(host, POSTPONED);
        return;
      }
      try {
        await this.#reconcile(await openZone(provider, zoneName, signal), group, pass);
      } catch (error) {
        await this.#store(
          group.map((name) => this.#failure(name, error, pass)),
          signal,
        );
      }
    });
  }

  async #reconcile(zone: Zone, names: readonly DnsName[], pass: Pass): Promise<void> {
    const { store } = this.#deps;
    const { settings, signal } = pass;
    const planned: Planned[] = [];
    for (const name of names) planned.push(this.#plan(name, await zone.read(name.host), pass));
    const intents = planned
      .filter(({ name }) => !this.#isExpired(name.host))
      .map(({ name: { host, replaced }, plan }) => ({
        host,
        origin: plan.origin,
        replaced: [...new Set([...plan.replaced, ...replaced])].slice(0, MAX_REPLACED),
      }));
    await this.#store(intents, signal);
    // The records can have been disabled during the read.
    if (activeDns(store) === undefined) return;
    const errors = await zone.write(
      planned.flatMap(({ name: { host }, plan: { writes } }) =>
        writes.length > 0 ? { host, writes } : [],
      ),
    );
    const results = planned.map((one) =>
      errors.has(one.name.host)
        ? this.#failure(one.name, errors.get(one.name.host), pass)
        : this.#success(one, zone.problem, pass),
    );
    const adopted = names
      .map(({ host }) => host)
      .filter((host) => settings.adopting.includes(host) && !errors.has(host));
    await this.#store(results, signal, adopted);
  }

  #plan(name: DnsName, present: Records, { settings, isOwn }: Pass): Planned {
    const { host, origin, writtenWith } = name;
    const plan = planName({
      host,
      present,
      origin,
      isAdopting: settings.adopting.includes(host),
      isExpired: this.#isExpired(host),
      isOutdated: writtenWith !== writeKey(settings),
      wanted: statusOf(this.#deps.store).published,
      own: addressesOf(present).filter(isOwn),
    });
    if (plan.origin !== '') this.#book.seen(addressesOf(present));
    return { name, present, plan };
  }

  #isExpired(host: string): boolean {
    return (
      this.#deps.clock.monotonicMs() - (this.#unusedSinceMs.get(host) ?? Infinity) >= UNUSED_MS
    );
  }

  /** Records that a name is up to date, and returns the fields to store. */
  #success({ name: { host }, present, plan }: Planned, ofZone: string, pass: Pass): NameUpdate {
    const { origin, writes, addresses } = plan;
    const { isAlias, isProxied = false } = present;
    for (const { type, values } of writes)
      this.#deps.log.info('changed DNS records', { host, type, addresses: values.join() });
    const problem = ofZone || plan.problem;
    this.#attempts.set(host, { goal: pass.goal, hasFailed: false, hasProblem: problem !== '' });
    this.#verifier.expect(host, isAlias ? undefined : { addresses, isProxied });
    const writtenWith = origin === '' ? '' : writeKey(pass.settings);
    const unchecked = isAlias && { verification: undefined, verificationDetail: undefined };
    return { host, origin, problem, writtenWith, isAlias, ...unchecked };
  }

  /** Records that a name could not be read or written, and returns the fields to store. */
  #failure({ host, problem: before }: DnsName, error: unknown, { goal, signal }: Pass): NameUpdate {
    const problem = this.#failed(error, signal);
    this.#attempts.set(host, { goal, hasFailed: true, hasProblem: true });
    if (problem !== before)
      this.#deps.log.warn('cannot update DNS records', { host, error: problem });
    return { host, problem };
  }

  /** Starts the pause that an error requests, and returns its message. */
  #failed(error: unknown, signal: AbortSignal): string {
    signal.throwIfAborted();
    if (error instanceof ThrottledError)
      this.#throttledUntilMs =
        this.#deps.clock.monotonicMs() + Math.min(error.retryAfterMs, MAX_THROTTLE_MS);
    return redact(messageOf(error), []);
  }

  #store(updates: readonly NameUpdate[], signal: AbortSignal, adopted: readonly string[] = []) {
    const byHost = new Map(updates.map((update) => [update.host, update]));
    const change = ({ names }: DnsStatus) => ({
      names: names.map((name) => ({ ...name, ...byHost.get(name.host) })),
    });
    return changeStatus(this.#deps, change, signal, adopted);
  }
}

/** Waits for all items, and then throws the first error. */
async function runLimited<T>(items: readonly T[], work: (item: T) => Promise<void>): Promise<void> {
  const limiter = new Limiter(CONCURRENCY);
  const results = await Promise.allSettled(items.map((item) => limiter.run(() => work(item))));
  for (const result of results) if (result.status === 'rejected') throw result.reason;
}
