// The TXT records of DNS-01 challenges, at the operator's program or at the DNS provider.

import { doubledMs } from '../../../shared/async/backoff.ts';
import { sleep } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import { writeKey, zoneOf } from '../../../shared/model/http/dns-settings.ts';
import { PROPAGATION_LIMIT_MS, unverifiedWaitMs } from '../dns/name-servers.ts';
import { type DnsProvider, isRateLimited } from '../dns/provider.ts';
import {
  AliasLoopError,
  aliasDenial,
  type ChallengeDeps,
  challengeName,
  followAliases,
  publishedTarget,
  textSettings,
  unanswerable,
} from './challenge-target.ts';

const CLEANUP_TRIES = 3;
const CLEANUP_PAUSE_MS = 5_000;
const POLL_PAUSES = { firstMs: 500, lastMs: 5_000 };
/** Interval between changes at a provider with a rate limit. It leaves most requests for the withdrawal of addresses. */
const CHANGE_INTERVAL_MS = 2_000;
/** Time for which Let's Encrypt caches a record at most, whatever its TTL. */
const CA_CACHE_MS = 60_000;

type Action = 'present' | 'cleanup';
/** `target` is the name that gets the record, at the end of any aliases. */
type Challenge = Readonly<{ host: string; value: string; target: string }>;
type Writer = Readonly<{
  change(action: Action): Promise<void>;
  /** The wait after a change if the DNS servers cannot be queried. */
  unverifiedWaitMs: number;
  /** Time for which the CA's resolver can cache the record. */
  cacheMs: number;
}>;

export class DnsChallenges {
  readonly #deps: ChallengeDeps;
  #opened: Readonly<{ key: string; provider: DnsProvider }> | undefined;
  #nextChangeAtMs = 0;
  /** The values that the CA can have looked up, with the monotonic time at which their challenges ended. */
  readonly #published = new Map<string, { target: string; endedAtMs: number }>();

  constructor(deps: ChallengeDeps) {
    this.#deps = deps;
  }

  /**
   * Creates the record, and waits until the authoritative servers return it. The provider takes over if the program has
   * no effect. If the record never appears, the CA decides, because it can see another zone than the leader. The
   * result then names the server that lacks the record.
   */
  async present(host: string, value: string, signal: AbortSignal): Promise<string | undefined> {
    const challenge = { host, value, target: await this.#targetOf(host, signal) };
    const denial = aliasDenial(this.#deps.store, host, challenge.target);
    // Users with a scope cannot create the aliases that the provider has.
    if (denial !== undefined && (await this.#providerTarget(host, signal)) !== challenge.target)
      throw new Error(denial);
    const writers = this.#writers(challenge, signal);
    const errors: string[] = [];
    let server: string | undefined;
    for (const writer of writers) {
      const error = await attempt(writer, 'present', signal);
      if (error !== undefined) {
        errors.push(error);
        continue;
      }
      server = await this.#awaitRecord(challenge, writer, signal);
      if (server !== undefined) continue;
      await this.#outlastCache(challenge, writer, signal);
      return undefined;
    }
    if (writers.length === 0)
      throw new Error(unanswerable(this.#deps.store, host, challenge.target));
    if (errors.length === writers.length) throw new Error(errors.join('; '));
    this.#deps.log.warn('the DNS servers do not return the TXT record of an ACME challenge', {
      name: challenge.target,
      server,
      ...(errors.length > 0 && { error: errors.join('; ') }),
    });
    return `the DNS server ${server} did not return the TXT record of ${challenge.target}`;
  }

  /** Removes the record. A record that cannot be removed is harmless, so an error is only logged. */
  async remove(host: string, value: string, signal: AbortSignal): Promise<void> {
    const { store, clock, log } = this.#deps;
    const published = this.#published.get(value);
    if (published?.endedAtMs === Infinity) published.endedAtMs = clock.monotonicMs();
    const target = await this.#targetOf(host, signal).catch((error: unknown) => {
      if (error instanceof AliasLoopError) return challengeName(host);
      throw error;
    });
    const warn = (error: string) =>
      log.warn('cannot remove the TXT record of an ACME challenge: remove it manually', {
        name: target,
        value,
        error,
      });
    const writers = this.#writers({ host, value, target }, signal);
    if (writers.length === 0) warn(unanswerable(store, host, target));
    for (const writer of writers) {
      let error = await attempt(writer, 'cleanup', signal);
      for (let tries = 1; error !== undefined && tries < CLEANUP_TRIES; tries++) {
        await sleep(clock, CLEANUP_PAUSE_MS, signal);
        error = await attempt(writer, 'cleanup', signal);
      }
      if (error !== undefined) warn(error);
    }
  }

  /** If the DNS servers cannot be queried, the provider still shows the aliases in its own zones. */
  async #targetOf(host: string, signal: AbortSignal): Promise<string> {
    return (await publishedTarget(this.#deps, host, signal)) ?? this.#providerTarget(host, signal);
  }

  /** Follows only the aliases that the provider has in the zones. */
  #providerTarget(host: string, signal: AbortSignal): Promise<string> {
    const aliasOf = async (name: string) => {
      const settings = textSettings(this.#deps.store);
      const zone = settings && zoneOf(settings, name);
      if (zone === undefined) return undefined;
      return (await this.#provider(signal))?.aliasOf?.({ zone, host: name }, signal);
    };
    return followAliases(challengeName(host), aliasOf).catch((error: unknown) => {
      signal.throwIfAborted();
      if (error instanceof AliasLoopError) throw error;
      this.#deps.log.warn('cannot look up the alias of an ACME challenge', {
        host,
        error: messageOf(error),
      });
      return challengeName(host);
    });
  }

  /** Returns the ways to change the record, in the order in which they are tried. */
  #writers({ host, value, target }: Challenge, signal: AbortSignal): Writer[] {
    const { store, dnsProgram } = this.#deps;
    const writers: Writer[] = [];
    if (dnsProgram !== undefined) {
      const name = challengeName(host);
      const change = async (action: Action) => {
        const request = { action, host, value, name, ...(target !== name && { target }) };
        const input = { text: `${JSON.stringify(request)}\n`, secret: '' };
        const error = await dnsProgram.call(action, input, signal);
        if (error !== undefined) throw new Error(`acme-dns-program failed: ${error}`);
      };
      writers.push({ change, unverifiedWaitMs: 0, cacheMs: CA_CACHE_MS });
    }
    const settings = textSettings(store);
    const zone = settings && zoneOf(settings, target);
    if (settings !== undefined && zone !== undefined) {
      const change = async (action: Action) => {
        try {
          const provider = await this.#provider(signal);
          await provider?.changeText?.({ zone, host: target }, value, action === 'present', signal);
        } catch (cause) {
          throw new Error(`cannot change the TXT record ${target}: ${messageOf(cause)}`, { cause });
        }
      };
      const cacheMs = Math.min(1_000 * settings.ttlSeconds, CA_CACHE_MS);
      writers.push({ change, unverifiedWaitMs: unverifiedWaitMs(settings.ttlSeconds), cacheMs });
    }
    return writers;
  }

  /** Returns the provider as soon as it can be called, or undefined if it has been disabled by then. */
  async #provider(signal: AbortSignal): Promise<DnsProvider | undefined> {
    const { store, clock, openDns } = this.#deps;
    const settings = textSettings(store);
    if (settings === undefined) return undefined;
    const key = writeKey(settings);
    if (this.#opened?.key !== key) this.#opened = { key, provider: openDns(settings) };
    const { provider } = this.#opened;
    if (!isRateLimited(provider)) return provider;
    const atMs = Math.max(clock.monotonicMs(), this.#nextChangeAtMs);
    this.#nextChangeAtMs = atMs + CHANGE_INTERVAL_MS;
    await sleep(clock, atMs - clock.monotonicMs(), signal);
    return textSettings(store) && provider;
  }

  /**
   * Waits until the CA's resolver has dropped the answer that it received for another challenge with the same record.
   * That answer lacks the new value, so the validation would fail.
   */
  async #outlastCache({ target, value }: Challenge, { cacheMs }: Writer, signal: AbortSignal) {
    const { clock } = this.#deps;
    const nowMs = clock.monotonicMs();
    let waitMs = 0;
    for (const [other, published] of this.#published) {
      const ageMs = Math.max(0, nowMs - published.endedAtMs);
      if (ageMs >= CA_CACHE_MS) this.#published.delete(other);
      else if (published.target === target && other !== value)
        waitMs = Math.max(waitMs, cacheMs - ageMs);
    }
    this.#published.set(value, { target, endedAtMs: Infinity });
    if (waitMs > 0) await sleep(clock, waitMs, signal);
  }

  /** Returns a DNS server that still lacks the record at the end of the wait, if there is one. */
  async #awaitRecord({ target, value }: Challenge, writer: Writer, signal: AbortSignal) {
    const { clock, openNameServers } = this.#deps;
    const startMs = clock.monotonicMs();
    const ask = async () => openNameServers(signal).ask({ host: target, type: 'TXT' });
    let lacking: string | undefined;
    for (let polls = 1; ; polls++) {
      const answers = await ask().catch(() => signal.throwIfAborted());
      if (answers) {
        lacking = answers.find(({ values }) => !values.includes(value))?.server;
        if (lacking === undefined) return undefined;
      }
      const limitMs = lacking === undefined ? writer.unverifiedWaitMs : PROPAGATION_LIMIT_MS;
      if (clock.monotonicMs() - startMs >= limitMs) return lacking;
      await sleep(clock, doubledMs(polls, POLL_PAUSES), signal);
    }
  }
}

/** Returns an error message, or undefined on success. */
async function attempt(writer: Writer, action: Action, signal: AbortSignal) {
  const error = await writer.change(action).then(() => undefined, messageOf);
  signal.throwIfAborted();
  return error;
}
