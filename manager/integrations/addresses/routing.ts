import { doubledMs } from '../../../shared/async/backoff.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { FloatingAddress } from '../../../shared/gen/shoal/v1/address.ts';
import type { Node } from '../../../shared/gen/shoal/v1/objects.ts';
import { contendedWrite } from '../../model/loop/contended-write.ts';
import type { LeaderDeps } from '../../model/loop/loop.ts';
import { activeAddresses, addressStatusOf } from '../../model/routes/floating-addresses.ts';
import { isUp } from '../../model/routes/serving.ts';
import { updateAction } from '../../store/tables.ts';
import { ThrottledError } from '../dns/provider.ts';
import type { AddressProvider, OpenAddressProvider } from './provider.ts';
import type { Route } from './step.ts';

export type RoutingDeps = LeaderDeps & Readonly<{ openAddressProvider: OpenAddressProvider }>;

type Entry = {
  route: Route;
  /** The destination of the last attempt. */
  wantedId: string;
  dueAtMs: number;
  /** The number of consecutive attempts that have failed, or that have found nothing to change. */
  failures: number;
  checks: number;
};

const CHECKS = { firstMs: 2_000, lastMs: 60_000 };
const RETRIES = { firstMs: 1_000, lastMs: 30_000 };
const MAX_ERROR_LENGTH = 400;

/** Makes the providers route each address to the node that its status names. */
export class Routing {
  readonly #deps: RoutingDeps;
  readonly #onChange: () => void;
  /** A change of an address's settings replaces its entry. */
  #entries = new Map<string, Entry>();

  constructor(deps: RoutingDeps, onChange: () => void) {
    this.#deps = deps;
    this.#onChange = onChange;
  }

  routeOf(address: FloatingAddress): Route {
    return this.#entryOf(address).route;
  }

  /** Makes the calls that are due, one at a time. Returns the monotonic time of the next one. */
  async pass(signal: AbortSignal): Promise<number> {
    const { store, clock } = this.#deps;
    const routed = activeAddresses(store).filter(({ provider }) => provider !== '');
    this.#entries = new Map(routed.map((one) => [keyOf(one), this.#entryOf(one)]));
    for (const address of routed) {
      const entry = this.#entryOf(address);
      const hasChanged = entry.failures === 0 && this.#wantedId(address) !== entry.wantedId;
      if (!hasChanged && clock.monotonicMs() < entry.dueAtMs) continue;
      const delayMs = await this.#attempt(address, entry, signal);
      entry.dueAtMs = clock.monotonicMs() + delayMs;
      this.#onChange();
    }
    return Math.min(...[...this.#entries.values()].map(({ dueAtMs }) => dueAtMs));
  }

  #entryOf(address: FloatingAddress): Entry {
    const route = { nodeId: undefined, error: '', refused: [] };
    const fresh = { route, wantedId: '', dueAtMs: 0, failures: 0, checks: 0 };
    return this.#entries.get(keyOf(address)) ?? fresh;
  }

  #wantedId({ address }: FloatingAddress): string {
    const { store } = this.#deps;
    if (!activeAddresses(store).some((one) => one.address === address)) return '';
    const { holderId, nextId } = addressStatusOf(store.cluster(), address);
    return nextId || holderId;
  }

  /** Returns the delay until the next attempt. */
  async #attempt(address: FloatingAddress, entry: Entry, signal: AbortSignal): Promise<number> {
    const { store, log } = this.#deps;
    let destination: Node | undefined;
    try {
      const provider = this.#deps.openAddressProvider(address);
      const serverId = await this.#read(address, entry, provider, signal);
      entry.wantedId = this.#wantedId(address);
      const node = store.get('node', entry.wantedId);
      const id = node && isUp(node) ? serverIdOf(address, node) : '';
      if (id !== '' && id !== serverId) {
        await this.#confirmLeadership(signal);
        // The write can have taken long enough for the decision to change.
        if (this.#wantedId(address) !== entry.wantedId) return 0;
        destination = node;
        entry.checks = 0;
        await provider.assign({ id, nodeAddress: node?.status?.address ?? '' }, signal);
        if ((await this.#read(address, entry, provider, signal)) !== id)
          throw new Error('the provider has accepted the request, but reports another server');
      }
      entry.route = { ...entry.route, error: '', refused: [] };
      entry.failures = 0;
      return doubledMs(++entry.checks, CHECKS);
    } catch (cause) {
      signal.throwIfAborted();
      const name = destination?.description?.hostname;
      const error = `${name ? `cannot move the address to ${name}: ` : ''}${messageOf(cause)}`;
      if (error !== entry.route.error)
        log.warn('cannot route a floating address', { address: address.address, error });
      const others = entry.route.refused.filter((id) => id !== destination?.id);
      const refused = destination ? [...others, destination.id] : others;
      entry.route = { ...entry.route, error: error.slice(0, MAX_ERROR_LENGTH), refused };
      const delayMs = doubledMs(++entry.failures, RETRIES);
      return Math.max(delayMs, cause instanceof ThrottledError ? cause.retryAfterMs : 0);
    }
  }

  /** Records the node to which the address leads, and returns the ID of its server. */
  async #read(
    address: FloatingAddress,
    entry: Entry,
    provider: AddressProvider,
    signal: AbortSignal,
  ): Promise<string> {
    const serverId = await provider.get(signal);
    const { store } = this.#deps;
    const { holderId } = addressStatusOf(store.cluster(), address.address);
    const holder = store.get('node', holderId);
    const matches = [...store.all('node')].filter(
      (node) => serverId !== '' && serverIdOf(address, node) === serverId,
    );
    // A server that has joined again is also the server of its former node.
    const node = matches.find(isUp) ?? matches[0];
    // A holder whose daemon restarts does not report its server's ID.
    const isUnknown = serverId !== '' && !node && holder && serverIdOf(address, holder) === '';
    if (!isUnknown) entry.route = { ...entry.route, nodeId: node?.id ?? '' };
    return serverId;
  }

  /** A leader that has been replaced without noticing cannot commit a write. */
  #confirmLeadership(signal: AbortSignal): Promise<void> {
    const { store, writer } = this.#deps;
    return contendedWrite(this.#deps, signal, async () => {
      const cluster = store.cluster();
      if (cluster !== undefined) await writer.write([updateAction('cluster', cluster)], signal);
    });
  }
}

function keyOf({ address, provider, secret }: FloatingAddress): string {
  return `${address} ${provider} ${secret}`;
}

function serverIdOf({ address, provider }: FloatingAddress, { description }: Node): string {
  if (provider === 'program') return description?.hostname ?? '';
  return description?.floating?.addresses.find((one) => one.address === address)?.serverId ?? '';
}
