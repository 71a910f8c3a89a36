import { HttpIngressSettings } from '../../../shared/gen/shoal/v1/ingress.ts';
import type { Node, RouteCertificate } from '../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { ingressSettingsOf } from '../../../shared/model/http/ingress-settings.ts';
import { isPublic } from '../../../shared/model/http/internal-routes.ts';
import { routesOfSpec } from '../../../shared/model/http/service-routes.ts';
import { INTERNAL_PROXY_KEY, keyOf, PROXY_SETTINGS_KEY } from '../../../shared/topics/keys.ts';
import type { Item } from '../../model/nodes/items.ts';
import { hostCertificateOf, httpChallengeOf } from '../../model/routes/certificates.ts';
import { enforcesMesh } from '../../model/routes/internal-routes.ts';
import { internalRoutesOf, proxyNodeFilter, serviceRoutesOf } from '../../model/routes/routes.ts';
import type { Change, ChangeBatch, ReadView } from '../../store/types.ts';
import { INTERNAL_PROXY_TOPIC, PROXY_TOPIC } from './topics.ts';

export interface ProxySink {
  itemChanged(topic: string, key: string): void;
  /** Reports that a node starts or stops following a topic. */
  followerChanged(nodeId: string): void;
}

/** The items of one kind of proxy, the services for which it runs, and its nodes. */
class ProxyTopic {
  readonly name: string;
  readonly items = new Map<string, Item>();
  readonly services = new Set<string>();
  readonly followers = new Set<string>();
  /** Undefined while the topic has no services. */
  accepts: ((node: Node) => boolean) | undefined;

  constructor(name: string) {
    this.name = name;
  }
}

/**
 * Holds the items of the HTTP proxies, and tracks the nodes that run one. The nodes that serve host names receive all
 * routes and the certificates. The other nodes receive the internal routes. While no service has a route, no node
 * receives any item. `apply` must be called for every commit, in order, while the view is at that commit's index.
 */
export class ProxyItems {
  readonly #view: ReadView;
  readonly #sink: ProxySink | undefined;
  readonly #public = new ProxyTopic(PROXY_TOPIC);
  readonly #internal = new ProxyTopic(INTERNAL_PROXY_TOPIC);
  /** A node follows the first topic that accepts it. */
  readonly #topics = [this.#public, this.#internal];

  constructor(view: ReadView, sink: ProxySink) {
    this.#view = view;
    for (const { id } of view.all('service')) this.#serviceChanged(id);
    for (const record of view.all('certificate')) this.#certificateChanged(undefined, record);
    this.#settingsChanged();
    // The initial state is not reported as a change.
    this.#sink = sink;
  }

  topic(name: string): Pick<ProxyTopic, 'items' | 'followers'> | undefined {
    return this.#topics.find((each) => each.name === name);
  }

  topicOf(nodeId: string): string | undefined {
    return this.#topics.find(({ followers }) => followers.has(nodeId))?.name;
  }

  item(key: string): Item | undefined {
    return this.#public.items.get(key) ?? this.#internal.items.get(key);
  }

  /** `changedGaps` has the ids of the services whose planned gap has changed with the batch. */
  apply({ changes }: ChangeBatch, changedGaps: readonly string[]): void {
    const services = new Set(changedGaps);
    for (const change of changes) this.#applyOne(change, services);
    // Only a service that has had routes can have closing ones, so the tasks of the others are not read.
    for (const id of services)
      if (this.#isRouted(id) || routesOfSpec(this.#view.get('service', id)?.spec).length > 0)
        this.#serviceChanged(id);
    if (this.#topics.some((topic) => topic.services.size > 0 !== (topic.accepts !== undefined))) {
      this.#settingsChanged();
    }
  }

  /** Adds the services whose item may have changed to `services`, so that each item is built once per commit. */
  #applyOne(change: Change, services: Set<string>): void {
    if (change.table === 'service') {
      services.add(change.object.id);
    } else if (change.table === 'task') {
      // The canary split and the hold depend on the service's tasks.
      const { serviceId } = change.object;
      if (this.#isRouted(serviceId)) services.add(serviceId);
    } else if (change.table === 'secret') {
      const name = change.object.spec?.name ?? '';
      for (const { id } of this.#view.byKey('service', 'routeSecret', name)) services.add(id);
    } else if (change.table === 'certificate') {
      const isGone = change.action === 'remove';
      this.#certificateChanged(change.previous, isGone ? undefined : change.object);
    } else if (change.table === 'node') {
      this.#nodeChanged(change.object.id);
      if (enforcesMesh(change.previous) !== enforcesMesh(change.object))
        for (const id of this.#internal.services) services.add(id);
    } else if (change.table === 'cluster') {
      const [before, after] = [change.previous?.spec, change.object.spec];
      if (!sameValue(before?.httpIngress, after?.httpIngress)) this.#settingsChanged();
    }
  }

  #isRouted(serviceId: string): boolean {
    return this.#public.services.has(serviceId) || this.#internal.services.has(serviceId);
  }

  #serviceChanged(id: string): void {
    const service = this.#view.get('service', id);
    const all = service && serviceRoutesOf(this.#view, service);
    const internal = all && internalRoutesOf(all);
    this.#public.services[all?.routes.some(isPublic) ? 'add' : 'delete'](id);
    this.#internal.services[internal ? 'add' : 'delete'](id);
    this.#put(keyOf.routes(id), all && { $case: 'routes', value: all });
    const item: Item | undefined = internal && { $case: 'routes', value: internal };
    this.#put(keyOf.internalRoutes(id), item, this.#internal);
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

  /** Handles a change of the settings, and a topic's first service and the removal of its last one. */
  #settingsChanged(): void {
    const hasConnected = ({ description }: Node) => description !== undefined;
    this.#public.accepts = this.#public.services.size > 0 ? proxyNodeFilter(this.#view) : undefined;
    this.#internal.accepts = this.#internal.services.size > 0 ? hasConnected : undefined;
    const value = ingressSettingsOf(this.#view.cluster()?.spec);
    const { accessLog, accessLogDriver, accessLogOptions } = value;
    const portless = HttpIngressSettings.create({ accessLog, accessLogDriver, accessLogOptions });
    this.#put(PROXY_SETTINGS_KEY, this.#public.accepts && { $case: 'proxy', value });
    const item: Item | undefined = this.#internal.accepts && { $case: 'proxy', value: portless };
    this.#put(INTERNAL_PROXY_KEY, item, this.#internal);
    for (const { id } of this.#view.all('node')) this.#nodeChanged(id);
  }

  #nodeChanged(id: string): void {
    const node = this.#view.get('node', id);
    const topic = node && this.#topics.find(({ accepts }) => accepts?.(node));
    if (topic?.name === this.topicOf(id)) return;
    for (const { followers } of this.#topics) followers.delete(id);
    topic?.followers.add(id);
    this.#sink?.followerChanged(id);
  }

  #put(key: string, item: Item | undefined, { name, items } = this.#public): void {
    if (sameValue(items.get(key), item)) return;
    if (item === undefined) items.delete(key);
    else items.set(key, item);
    this.#sink?.itemChanged(name, key);
  }
}
