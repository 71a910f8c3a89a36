import type { Node, RouteCertificate } from '../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { ingressSettingsOf } from '../../../shared/model/http/ingress-settings.ts';
import type { RouteGate } from '../../../shared/model/http/route-options.ts';
import { keyOf, PROXY_SETTINGS_KEY } from '../../../shared/topics/keys.ts';
import type { Item } from '../../model/nodes/items.ts';
import { hostCertificateOf, httpChallengeOf } from '../../model/routes/certificates.ts';
import { proxyGates, proxyNodeFilter, serviceRoutesOf } from '../../model/routes/routes.ts';
import type { Change, ChangeBatch, ReadView } from '../../store/types.ts';

export interface ProxySink {
  itemChanged(key: string): void;
  /** Reports that a node starts or stops receiving the items. */
  followerChanged(nodeId: string): void;
}

/**
 * Holds the items of the HTTP proxies, which are the same for all nodes that run one, and tracks those nodes. While no
 * service has a route, no node receives any item. `apply` must be called for every commit, in order, while the view is
 * at that commit's index.
 */
export class ProxyItems {
  readonly #view: ReadView;
  readonly #sink: ProxySink | undefined;
  readonly #items = new Map<string, Item>();
  readonly #routedServices = new Set<string>();
  readonly #followers = new Set<string>();
  /** Undefined while there are no routes. */
  #runsProxy: ((node: Node) => boolean) | undefined;
  #gates: readonly RouteGate[] = [];

  constructor(view: ReadView, sink: ProxySink) {
    this.#view = view;
    for (const { id } of view.all('service')) this.#serviceChanged(id);
    for (const record of view.all('certificate')) this.#certificateChanged(undefined, record);
    this.#settingsChanged();
    // The initial state is not reported as a change.
    this.#sink = sink;
  }

  get items(): ReadonlyMap<string, Item> {
    return this.#items;
  }

  get followers(): ReadonlySet<string> {
    return this.#followers;
  }

  /** The features that a node needs to receive the items. */
  get gates(): readonly RouteGate[] {
    return this.#gates;
  }

  apply({ changes }: ChangeBatch): void {
    const services = new Set<string>();
    for (const change of changes) this.#applyOne(change, services);
    for (const id of services) this.#serviceChanged(id);
    if (
      this.#routedServices.size > 0 !== (this.#runsProxy !== undefined) ||
      (services.size > 0 && !sameValue(this.#gates, proxyGates(this.#view)))
    ) {
      this.#settingsChanged();
    }
  }

  /** Adds the services whose item may have changed to `services`, so that each item is built once per commit. */
  #applyOne(change: Change, services: Set<string>): void {
    if (change.table === 'service') {
      services.add(change.object.id);
    } else if (change.table === 'task') {
      // The canary split depends on the service's tasks.
      const { serviceId } = change.object;
      if (this.#routedServices.has(serviceId)) services.add(serviceId);
    } else if (change.table === 'location') {
      // The proxies hold requests while a volume moves.
      for (const name of change.object.services) {
        const id = this.#view.byName('service', name)?.id ?? '';
        if (this.#routedServices.has(id)) services.add(id);
      }
    } else if (change.table === 'secret') {
      const name = change.object.spec?.name ?? '';
      for (const { id } of this.#view.byKey('service', 'routeSecret', name)) services.add(id);
    } else if (change.table === 'certificate') {
      const isGone = change.action === 'remove';
      this.#certificateChanged(change.previous, isGone ? undefined : change.object);
    } else if (change.table === 'node') {
      this.#nodeChanged(change.object.id);
    } else if (change.table === 'cluster') {
      const [before, after] = [change.previous?.spec, change.object.spec];
      if (!sameValue(before?.httpIngress, after?.httpIngress)) this.#settingsChanged();
    }
  }

  #serviceChanged(id: string): void {
    const service = this.#view.get('service', id);
    const value = service && serviceRoutesOf(this.#view, service);
    if (value === undefined) this.#routedServices.delete(id);
    else this.#routedServices.add(id);
    this.#put(keyOf.routes(id), value && { $case: 'routes', value });
  }

  #certificateChanged(
    before: RouteCertificate | undefined,
    after: RouteCertificate | undefined,
  ): void {
    const value = hostCertificateOf(after);
    const host = after?.id ?? before?.id ?? '';
    this.#put(keyOf.certificate(host), value && { $case: 'certificate', value });
    const [was, is] = [httpChallengeOf(before), httpChallengeOf(after)];
    if (was && was.token !== is?.token) this.#put(keyOf.challenge(was.token), undefined);
    if (is) this.#put(keyOf.challenge(is.token), { $case: 'challenge', value: is });
  }

  /** Handles a change of the settings or the gates, the first route and the removal of the last route. */
  #settingsChanged(): void {
    const spec = this.#view.cluster()?.spec;
    this.#runsProxy = this.#routedServices.size > 0 ? proxyNodeFilter(this.#view) : undefined;
    this.#gates = proxyGates(this.#view);
    const value = ingressSettingsOf(spec);
    this.#put(PROXY_SETTINGS_KEY, this.#runsProxy && { $case: 'proxy', value });
    for (const { id } of this.#view.all('node')) this.#nodeChanged(id);
  }

  #nodeChanged(id: string): void {
    const node = this.#view.get('node', id);
    const follows = node !== undefined && this.#runsProxy?.(node) === true;
    if (follows === this.#followers.has(id)) return;
    if (follows) this.#followers.add(id);
    else this.#followers.delete(id);
    this.#sink?.followerChanged(id);
  }

  #put(key: string, item: Item | undefined): void {
    if (sameValue(this.#items.get(key), item)) return;
    if (item === undefined) this.#items.delete(key);
    else this.#items.set(key, item);
    this.#sink?.itemChanged(key);
  }
}
