import { sleepOrAbort } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { LeaderDeps } from '../../model/loop/loop.ts';
import { WakeSignal } from '../../model/loop/wake-signal.ts';
import { routedHosts } from '../../model/routes/dns.ts';
import { PUBLIC_ROUTE } from '../../store/route-keys.ts';
import { Keeper, type KeeperDeps } from './keeper.ts';
import type { NameServerDeps } from './name-servers.ts';
import { type LookupDeps, StaleNames } from './stale-names.ts';
import { Verifier } from './verifier.ts';

export type DnsDeps = KeeperDeps & LookupDeps & NameServerDeps;

const PAUSE_MS = 500;
const RETRY_MS = 2_000;

/** Runs the leader loop that keeps the DNS records of the routes, until `signal` aborts. */
export async function runDns(deps: DnsDeps, signal: AbortSignal): Promise<void> {
  // The parts run side by side, so that a DNS server that does not respond delays no withdrawal.
  const verifier = new Verifier(deps, () => {
    for (const { wake } of parts) wake.notify();
  });
  // A change of a node starts a pass too, which must not read all services.
  let routed: readonly string[] | undefined;
  const unsubscribe = deps.store.onCommit(({ changes }) => {
    if (changes.some(({ table }) => table === 'service')) routed = undefined;
  });
  const hosts = () => {
    routed ??= routedHosts(deps.store);
    return routed;
  };
  const parts = [new Keeper(deps, verifier, hosts), verifier, new StaleNames(deps, hosts)].map(
    (part) => ({
      part,
      wake: new WakeSignal(),
    }),
  );
  await Promise.all(parts.map(({ part, wake }) => repeat(deps, part, wake, signal))).finally(
    unsubscribe,
  );
}

/** Runs a pass after each relevant change, and at the time that the last pass has returned. */
async function repeat(
  { store, clock, log }: LeaderDeps,
  part: Readonly<{ pass(signal: AbortSignal): Promise<number> }>,
  wake: WakeSignal,
  signal: AbortSignal,
): Promise<void> {
  const unsubscribe = store.onCommit(({ changes }) => {
    const { spec, dns } = store.cluster() ?? {};
    if (!spec?.dns?.provider && !dns && store.countByKey('service', 'route', PUBLIC_ROUTE) === 0)
      return;
    if (changes.some(({ table }) => table === 'cluster' || table === 'node' || table === 'service'))
      wake.notify();
  });
  while (!signal.aborted) {
    const dueAtMs = await part.pass(signal).catch((error: unknown) => {
      if (!signal.aborted)
        log.warn('cannot store the state of DNS records', { error: messageOf(error) });
      return clock.monotonicMs() + RETRY_MS;
    });
    const delayMs = Math.max(0, dueAtMs - clock.monotonicMs());
    const timer = delayMs === Infinity ? undefined : clock.after(delayMs, () => wake.notify());
    await wake.wait(signal);
    timer?.cancel();
    await sleepOrAbort(clock, PAUSE_MS, signal);
  }
  unsubscribe();
}
