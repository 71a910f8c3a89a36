import { sleep } from '../../../shared/clock.ts';
import type { LeaderDeps } from '../../model/loop/loop.ts';
import type { DnsProgram } from './types.ts';

const CLEANUP_TRIES = 3;
const CLEANUP_PAUSE_MS = 5_000;

/** Creates or removes the TXT record of a DNS-01 challenge. Returns an error message, or undefined on success. */
export async function changeTxtRecord(
  program: DnsProgram | undefined,
  request: Readonly<{ action: 'present' | 'cleanup'; host: string; value: string }>,
  signal: AbortSignal,
): Promise<string | undefined> {
  if (program === undefined) return 'acme-dns-program is not configured on the leader';
  const name = `_acme-challenge.${request.host.replace(/^\*\./, '')}`;
  const text = `${JSON.stringify({ ...request, name })}\n`;
  const error = await program.call(request.action, { text, secret: '' }, signal);
  signal.throwIfAborted();
  return error && `acme-dns-program failed: ${error}`;
}

/** Removes a TXT record. A record that cannot be removed is harmless, so the error is only logged. */
export async function removeTxtRecord(
  {
    dnsProgram,
    clock,
    log,
  }: Pick<LeaderDeps, 'clock' | 'log'> & Readonly<{ dnsProgram: DnsProgram | undefined }>,
  host: string,
  value: string,
  signal: AbortSignal,
): Promise<void> {
  for (let tries = 1; ; tries++) {
    const error = await changeTxtRecord(dnsProgram, { action: 'cleanup', host, value }, signal);
    if (error === undefined) return;
    if (tries === CLEANUP_TRIES || dnsProgram === undefined) {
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
