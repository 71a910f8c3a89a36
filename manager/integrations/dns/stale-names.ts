// Finds the host names whose records the leader does not keep or cannot verify, and that still resolve to a node that is down.

import type { DnsName } from '../../../shared/gen/shoal/v1/dns.ts';
import { NodeState } from '../../../shared/gen/shoal/v1/objects.ts';
import { problemOf } from '../../../shared/model/http/dns-settings.ts';
import { isWildcard } from '../../../shared/model/http/host-name.ts';
import { canonicalIp, publicAddressesOf } from '../../../shared/model/node/public-addresses.ts';
import type { LeaderDeps } from '../../model/loop/loop.ts';
import { activeDns } from '../../model/routes/dns.ts';
import { isDrill } from '../../model/volumes/drill.ts';
import { changeStatus, statusOf } from './status.ts';

/** `lookUp` returns the A and AAAA records of a name, and none if the lookup fails. */
export type LookupDeps = LeaderDeps &
  Readonly<{ lookUp(host: string, signal: AbortSignal): Promise<readonly string[]> }>;

const MAX_LOOKUPS = 50;
const LOOKUP_INTERVAL_MS = 60_000;

export class StaleNames {
  readonly #deps: LookupDeps;
  readonly #routedHosts: () => readonly string[];
  #last = { key: '', atMs: 0 };

  constructor(deps: LookupDeps, routedHosts: () => readonly string[]) {
    this.#routedHosts = routedHosts;
    this.#deps = deps;
  }

  /** Returns the monotonic time at which the next pass is due, if nothing changes. */
  async pass(signal: AbortSignal): Promise<number> {
    const deps = this.#deps;
    const { store, clock } = deps;
    const down = [...store.sorted('node', ({ status }) => status?.state === NodeState.DOWN)];
    const hosts = down.length === 0 || isDrill(store) ? [] : this.#unkeptHosts();
    const key = hosts.length === 0 ? '' : [...hosts, ...down.map(({ id }) => id)].join();
    const dueAtMs = this.#last.atMs + LOOKUP_INTERVAL_MS;
    if (key !== '' && key === this.#last.key && clock.monotonicMs() < dueAtMs) return dueAtMs;
    const answers = await Promise.all(hosts.map((host) => deps.lookUp(host, signal)));
    const stale = down.flatMap((node) => {
      const own = [...publicAddressesOf(node), node.status?.address];
      const isOwn = (address: string) => own.includes(canonicalIp(address) ?? address);
      const resolving = hosts.filter((_, at) => answers[at]?.some(isOwn));
      return resolving.length === 0 ? [] : { nodeId: node.id, hosts: resolving };
    });
    await changeStatus(deps, () => ({ stale }), signal);
    this.#last = { key, atMs: clock.monotonicMs() };
    return key === '' ? Infinity : this.#last.atMs + LOOKUP_INTERVAL_MS;
  }

  #unkeptHosts(): string[] {
    const { store } = this.#deps;
    const { names, withdrawn } = statusOf(store);
    // An unverified name is looked up once the caches have had time to expire.
    const isSound = (name: DnsName) =>
      problemOf(name) === '' && (name.verification !== 'unverified' || withdrawn.length > 0);
    const isKept = (host: string) =>
      activeDns(store) !== undefined &&
      names.some((name) => name.host === host && name.origin !== '' && isSound(name));
    return this.#routedHosts()
      .filter((host) => !isWildcard(host) && !isKept(host))
      .slice(0, MAX_LOOKUPS);
  }
}
