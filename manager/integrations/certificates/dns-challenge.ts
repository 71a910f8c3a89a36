import { sleep } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import { zoneOf } from '../../../shared/model/http/dns-settings.ts';
import type { LeaderDeps } from '../../model/loop/loop.ts';
import { activeDns } from '../../model/routes/dns.ts';
import type { ReadView } from '../../store/types.ts';
import type { OpenDns } from '../dns/provider.ts';
import type { DnsProgram } from './types.ts';

const CLEANUP_TRIES = 3;
const CLEANUP_PAUSE_MS = 5_000;

/** The longest wait for a new record to reach the zone's other name servers. */
const PROPAGATION_SECONDS = 60;

export type ChallengeDeps = Pick<LeaderDeps, 'store' | 'clock' | 'log'> &
  Readonly<{ dnsProgram: DnsProgram | undefined; openDns: OpenDns }>;

/** Returns the settings of the provider that answers the DNS-01 challenges of a host, unless that is the program. */
export function challengeProvider(view: Pick<ReadView, 'cluster'>, host: string) {
  const settings = activeDns(view);
  const zone = settings && zoneOf(settings, host);
  return settings && zone && settings.provider !== 'program' ? { settings, zone } : undefined;
}

/** Creates or removes the TXT record of a DNS-01 challenge. Returns an error message, or undefined on success. */
export async function changeTxtRecord(
  { store, clock, dnsProgram: program, openDns }: ChallengeDeps,
  request: Readonly<{ action: 'present' | 'cleanup'; host: string; value: string }>,
  signal: AbortSignal,
): Promise<string | undefined> {
  const name = `_acme-challenge.${request.host.replace(/^\*\./, '')}`;
  const { settings, zone } = challengeProvider(store, request.host) ?? {};
  if (settings !== undefined && zone !== undefined) {
    const isAdded = request.action === 'present';
    try {
      await openDns(settings).changeText?.({ zone, host: name }, request.value, isAdded, signal);
    } catch (error) {
      signal.throwIfAborted();
      return `cannot change the TXT record ${name}: ${messageOf(error)}`;
    }
    if (isAdded)
      await sleep(clock, 1_000 * Math.min(settings.ttlSeconds, PROPAGATION_SECONDS), signal);
    return undefined;
  }
  if (program === undefined) return 'acme-dns-program is not configured on the leader';
  const text = `${JSON.stringify({ ...request, name })}\n`;
  const error = await program.call(request.action, { text, secret: '' }, signal);
  signal.throwIfAborted();
  return error && `acme-dns-program failed: ${error}`;
}

/** Removes a TXT record. A record that cannot be removed is harmless, so the error is only logged. */
export async function removeTxtRecord(
  deps: ChallengeDeps,
  host: string,
  value: string,
  signal: AbortSignal,
): Promise<void> {
  const { store, dnsProgram, clock, log } = deps;
  for (let tries = 1; ; tries++) {
    const error = await changeTxtRecord(deps, { action: 'cleanup', host, value }, signal);
    if (error === undefined) return;
    if (tries === CLEANUP_TRIES || !(dnsProgram ?? challengeProvider(store, host))) {
      log.warn('cannot remove the TXT record of an ACME challenge: remove it manually', {
        host,
        value,
        error,
      });
      return;
    }
    await sleep(clock, CLEANUP_PAUSE_MS, signal);
  }
}
