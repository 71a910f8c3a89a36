import {
  AssignmentChange,
  type AssignmentItem,
  type Endpoint,
} from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { Network, Node, Service, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { changesOnlyFormerVips } from '../../../shared/model/network/former-vips.ts';
import {
  HOSTS_TOPIC,
  keyOf,
  networkOfTopic,
  type ParsedKey,
  parseKey,
} from '../../../shared/topics/keys.ts';
import { ShortIds } from '../../../shared/topics/short-ids.ts';
import { unreachable } from '../../../shared/unreachable.ts';
import {
  endpointOf,
  hostOf,
  type Item,
  isAwaited,
  isHeld,
  isIngress,
  isKnown,
  needsOf,
  networksWithVip,
  sameAssignment,
  takesTraffic,
  vipOf,
} from '../../model/nodes/items.ts';
import type { Change, ChangeBatch, ReadView } from '../../store/types.ts';
import { DerivedValues, INGRESS_FIELDS, PLANNED_GAP } from './derived-values.ts';
import { EncodedItems } from './encoded-items.ts';
import { itemOf } from './item-of.ts';
import { getOrCreate, NodeDependencies, removeMember } from './node-dependencies.ts';
import { ProxyItems } from './proxy-items.ts';
import { ReservedNames } from './reserved-names.ts';
import { Samplings } from './samplings.ts';
import type { TopicContent } from './topic-encoding.ts';
import type { ChangeKind } from './topic-log.ts';
import { touchVolumeItems, volumeKeysOf } from './volume-items.ts';

/** A change of a shared item. `canWait` is true if no existing traffic and no drain depends on the change. */
export type TopicChange = Readonly<{ kind: ChangeKind; canWait: boolean }>;

const ANY_CHANGE: TopicChange = { kind: 'other', canWait: false };

/**
 * Receives notifications that an assignment item, such as a task or a network, may have changed for a node. Called
 * synchronously while a commit is applied.
 */
export interface TouchSink {
  /** Reports a change of one of the node's own items. */
  touch(nodeId: string, key: string): void;
  /** Reports a change of an item that all followers of the topic receive. */
  touchTopic(topic: string, key: string, change: TopicChange): void;
  /** Reports that the node starts or stops following a topic. */
  followChanged(nodeId: string): void;
  /** Reports that the topic's network became or ceased to be an ingress network, which can affect any item of any node. */
  ingressChanged(topic: string): void;
  /** Reports that the node starts or stops receiving the items of the HTTP proxies. */
  proxyChanged?(nodeId: string): void;
}

/**
 * Derives from the store which items each node receives:
 * - its own items, which are its tasks, the secrets and configs that they use, and its cluster volumes
 * - the topics of the networks that it follows, with all their VIPs and endpoints. A node follows the networks of its
 *   tasks and the ingress network.
 * - the topic of all hosts. In a cluster without an ingress network, a node instead receives the hosts that share a
 *   network with it, as its own items.
 * - the topic of the HTTP proxies, if the node runs one
 *
 * Items are built on demand from a key and the store, so repeated changes of one key cost no more than a single change.
 * The index only tracks which node follows what, which makes the cost of a commit proportional to its size. `apply`
 * must be called for every commit, in order, while the view is at that commit's index.
 */
export class AssignmentIndex implements TopicContent {
  readonly #view: ReadView;
  readonly #sink: TouchSink;
  readonly #drainWaitsFor: (taskId: string) => string | undefined;
  readonly #networks = new NodeDependencies();
  readonly #secrets = new NodeDependencies();
  readonly #configs = new NodeDependencies();
  readonly #servicesOn = new Map<string, Set<string>>();
  readonly #tasksOn = new Map<string, ShortIds>();
  readonly #hosts = new ShortIds();
  readonly #ingress = new Set<string>();
  #meshNodes = 0;
  readonly #samplings: Samplings;
  readonly #proxy: ProxyItems;
  readonly #reservedNames: ReservedNames;
  readonly #gaps: DerivedValues;
  readonly #ingressFields: DerivedValues;
  readonly #encoded = new EncodedItems();

  /**
   * `drainWaitsFor` returns the nodes that may still send connections to a stopping task. It returns an empty string if
   * no node is late, and undefined if the task is not draining. When the result changes, the caller must report the
   * task as changed to the `TouchSink`.
   */
  constructor(
    view: ReadView,
    sink: TouchSink,
    drainWaitsFor: (taskId: string) => string | undefined = () => undefined,
  ) {
    this.#view = view;
    this.#sink = sink;
    this.#drainWaitsFor = drainWaitsFor;
    this.#samplings = new Samplings(view, (nodeId, key) => sink.touch(nodeId, key));
    this.#reservedNames = new ReservedNames(view, (networkId, serviceId) =>
      this.#networkTouched(networkId, keyOf.vip(networkId, serviceId), ANY_CHANGE),
    );
    this.#gaps = new DerivedValues(view, PLANNED_GAP);
    this.#ingressFields = new DerivedValues(view, INGRESS_FIELDS);
    this.#proxy = new ProxyItems(view, {
      itemChanged: (topic, key) => {
        this.#encoded.forget(key);
        sink.touchTopic(topic, key, ANY_CHANGE);
      },
      followerChanged: (nodeId) => sink.proxyChanged?.(nodeId),
    });
    for (const network of view.all('network')) {
      if (isIngress(network)) this.#ingress.add(network.id);
    }
    for (const node of view.all('node')) {
      if (hostOf(node) !== undefined) this.#hosts.add(node.id);
      if (node.mesh !== undefined) this.#meshNodes += 1;
    }
    for (const service of view.all('service')) {
      for (const id of networksWithVip(service)) member(this.#servicesOn, id, service.id);
      this.#samplings.changed(service.id, undefined, service);
    }
    for (const task of view.all('task')) if (isHeld(task)) this.#hold(task, undefined);
  }

  /**
   * Returns the current assignment item, such as a task or secret, for a key. Returns undefined if the item does not
   * exist or is not visible to this node.
   */
  item(nodeId: string, key: string): AssignmentItem | undefined {
    const parsed = parseKey(key);
    const item = this.#isSeenBy(nodeId, parsed) ? this.#itemOf(parsed) : undefined;
    return item === undefined ? undefined : this.#assignment(item);
  }

  /** Returns the nodes that receive the endpoints of any of the networks. */
  followers(networkIds: readonly string[]): ReadonlySet<string> {
    const nodes = new Set<string>();
    if (networkIds.some((id) => this.#ingress.has(id))) {
      for (const { id } of this.#view.all('node')) nodes.add(id);
      return nodes;
    }
    for (const id of networkIds) for (const node of this.#networks.nodesOf(id)) nodes.add(node);
    return nodes;
  }

  /** Returns the current item as an encoded `AssignmentChange`, or undefined if the node has no such item. */
  encodedChange(nodeId: string, key: string): Uint8Array | undefined {
    const parsed = parseKey(key);
    return this.#isSeenBy(nodeId, parsed) ? this.#encode(key, parsed) : undefined;
  }

  /** Yields the keys of the node's own items, without duplicates. Some keys may have no item. */
  *ownKeysOf(nodeId: string): Generator<string> {
    for (const task of this.#view.tasksOfNode(nodeId)) if (isKnown(task)) yield keyOf.task(task.id);
    for (const id of this.#secrets.objectsOf(nodeId)) yield keyOf.secret(id);
    for (const id of this.#configs.objectsOf(nodeId)) yield keyOf.config(id);
    for (const id of this.#samplings.servicesOf(nodeId)) yield keyOf.sampling(id);
    yield* volumeKeysOf(this.#view, nodeId);
    if (!this.#sharesHosts) for (const id of this.#peersOf(nodeId)) yield keyOf.host(id);
  }

  /** Returns the topics that the node follows, with the hosts topic first. */
  topicsOf(nodeId: string): readonly string[] {
    const networks = new Set([...this.#ingress, ...this.#networks.objectsOf(nodeId)]);
    const topics = Array.from(networks, keyOf.network);
    return this.#sharesHosts ? [HOSTS_TOPIC, ...topics] : topics;
  }

  proxyTopicOf(nodeId: string): string | undefined {
    return this.#proxy.topicOf(nodeId);
  }

  /** Returns the nodes that follow a topic, or undefined if all nodes do. */
  followersOfTopic(topic: string): Iterable<string> | undefined {
    const proxies = this.#proxy.topic(topic);
    if (proxies !== undefined) return proxies.followers;
    if (topic === HOSTS_TOPIC) return this.#sharesHosts ? undefined : [];
    return this.isIngressTopic(topic) ? undefined : this.#networks.nodesOf(networkOfTopic(topic));
  }

  // ---- Topics: provide the items that many nodes share ----

  *keysOfTopic(topic: string): Generator<string> {
    const proxies = this.#proxy.topic(topic);
    if (proxies !== undefined) {
      yield* proxies.items.keys();
      return;
    }
    if (topic === HOSTS_TOPIC) {
      for (const id of this.#hosts) yield keyOf.host(id);
      return;
    }
    const networkId = networkOfTopic(topic);
    yield keyOf.network(networkId);
    for (const id of this.#servicesOn.get(networkId) ?? []) yield keyOf.vip(networkId, id);
    for (const id of this.#tasksOn.get(networkId) ?? []) yield keyOf.endpoint(networkId, id);
  }

  sizeOfTopic(topic: string): number {
    const proxies = this.#proxy.topic(topic);
    if (proxies !== undefined) return proxies.items.size;
    if (topic === HOSTS_TOPIC) return this.#hosts.size;
    const id = networkOfTopic(topic);
    const members = (this.#servicesOn.get(id)?.size ?? 0) + (this.#tasksOn.get(id)?.size ?? 0);
    return this.#view.get('network', id) === undefined ? members : members + 1;
  }

  sharedItem(key: string): Item | undefined {
    return this.#itemOf(parseKey(key));
  }

  encodedSharedItem(key: string): Uint8Array | undefined {
    return this.#encode(key, parseKey(key));
  }

  isIngressTopic(topic: string): boolean {
    return this.#ingress.has(networkOfTopic(topic));
  }

  followedHosts(): ShortIds | undefined {
    return this.#sharesHosts ? this.#hosts : undefined;
  }

  tasksOfTopic(topic: string): ShortIds | undefined {
    return this.#tasksOn.get(networkOfTopic(topic));
  }

  // ---- Commits: apply each change to the index ----

  apply(batch: ChangeBatch): void {
    for (const change of batch.changes) this.#applyOne(change);
    for (const serviceId of this.#ingressFields.apply(batch)) {
      for (const networkId of this.#ingress)
        this.#networkTouched(networkId, keyOf.vip(networkId, serviceId), ANY_CHANGE);
    }
    this.#reservedNames.apply(batch);
    const changedGaps = this.#gaps.apply(batch);
    for (const serviceId of changedGaps) {
      for (const networkId of networksWithVip(this.#view.get('service', serviceId)))
        this.#networkTouched(networkId, keyOf.vip(networkId, serviceId), ANY_CHANGE);
    }
    this.#proxy.apply(batch, changedGaps);
  }

  #applyOne(change: Change): void {
    const isGone = change.action === 'remove';
    const { id } = change.object;
    switch (change.table) {
      case 'task':
        this.#taskChanged(change.previous, isGone ? undefined : change.object);
        break;
      case 'service':
        this.#serviceChanged(change.previous, isGone ? undefined : change.object);
        break;
      case 'network':
        if (!isGone && changesOnlyFormerVips(change.previous, change.object)) break;
        this.#networkChanged(id, isGone ? undefined : change.object);
        break;
      case 'node':
        this.#nodeChanged(change.previous, isGone ? undefined : change.object);
        break;
      case 'secret':
        this.#usersTouched(this.#secrets, id, keyOf.secret(id));
        break;
      case 'config':
        this.#usersTouched(this.#configs, id, keyOf.config(id));
        break;
      case 'volume':
      case 'claim':
        touchVolumeItems(this.#view, change, (nodeId, key) => this.#sink.touch(nodeId, key));
        break;
      case 'cluster':
        break; // Cluster settings are sent in the session update, not as an assignment item.
      case 'certificate':
        break; // `ProxyItems` derives the certificate items.
      case 'autoscaling':
      case 'sink':
      case 'alert':
      case 'user':
      case 'credential':
      case 'issuer':
      case 'location':
      case 'release':
      case 'releaseSpec':
      case 'gitSource':
      case 'gitLog':
        break; // Only managers use these store tables, so nodes receive nothing.
      default:
        unreachable(change);
    }
  }

  // ---- Assignment items: decide whether a node receives an item, and build it ----

  /** Whether every node receives all hosts, which the ingress network and the mesh require. */
  get #sharesHosts(): boolean {
    return this.#ingress.size > 0 || this.#meshNodes > 0;
  }

  #isSeenBy(nodeId: string, { kind, first, second }: ParsedKey): boolean {
    switch (kind) {
      case 'volume':
        return second === nodeId;
      case 'task':
        return this.#view.get('task', first)?.nodeId === nodeId;
      case 'secret':
        return this.#secrets.has(nodeId, first);
      case 'config':
        return this.#configs.has(nodeId, first);
      case 'sampling':
        return this.#samplings.has(nodeId, first);
      case 'host':
        return this.#sharesHosts || this.#networks.share(nodeId, first);
      default:
        return this.#ingress.has(first) || this.#networks.has(nodeId, first);
    }
  }

  #itemOf(key: ParsedKey): Item | undefined {
    const item = itemOf(this.#view, key);
    if (item?.$case !== 'vip') return item;
    const names = this.#reservedNames.of(item.value.stack, item.value.networkId);
    return names
      ? { ...item, value: { ...item.value, reservedNames: { names: [...names] } } }
      : item;
  }

  #assignment(item: Item): AssignmentItem {
    const waitsFor = item.$case === 'task' ? this.#drainWaitsFor(item.value.id) : undefined;
    if (waitsFor === undefined) return { item };
    return { item, draining: true, drainWaitsFor: waitsFor || undefined };
  }

  /** Encodes an item. Items that several nodes share are encoded only once. */
  #encode(key: string, parsed: ParsedKey): Uint8Array | undefined {
    const known = this.#encoded.get(key);
    if (known !== undefined) return known;
    const item = this.#proxy.item(key) ?? this.#itemOf(parsed);
    if (item === undefined) return undefined;
    const bytes = AssignmentChange.encode({ key, item: this.#assignment(item) }).finish();
    // Tasks and volumes are not cached. Each is sent to only one node, and its changes do not invalidate the cache.
    if (item.$case !== 'task' && item.$case !== 'volume') this.#encoded.keep(key, bytes);
    return bytes;
  }

  /** Returns the nodes that have tasks on a network of this node's tasks. */
  #peersOf(nodeId: string): ReadonlySet<string> {
    const peers = new Set<string>();
    for (const id of this.#networks.objectsOf(nodeId)) {
      for (const peer of this.#networks.nodesOf(id)) peers.add(peer);
    }
    return peers;
  }

  // ---- Store changes: find the nodes and assignment items that a change affects ----

  #taskChanged(previous: Task | undefined, object: Task | undefined): void {
    const knownBefore = previous !== undefined && isKnown(previous) ? previous : undefined;
    const knownAfter = object !== undefined && isKnown(object) ? object : undefined;
    if (
      knownAfter !== undefined &&
      (knownBefore === undefined || !sameAssignment(knownBefore, knownAfter))
    ) {
      this.#sink.touch(knownAfter.nodeId, keyOf.task(knownAfter.id));
    }
    if (knownBefore !== undefined && knownBefore.nodeId !== knownAfter?.nodeId) {
      this.#sink.touch(knownBefore.nodeId, keyOf.task(knownBefore.id));
    }
    const before = knownBefore !== undefined && isHeld(knownBefore) ? knownBefore : undefined;
    const after = knownAfter !== undefined && isHeld(knownAfter) ? knownAfter : undefined;
    if (!sameNeeds(before, after)) {
      // Add the new task's dependencies before releasing the old ones. Otherwise a changed task would make its node
      // drop and reload a network.
      if (after !== undefined) this.#hold(after, this.#sink);
      if (before !== undefined) this.#release(before, after);
    }
    this.#endpointsChanged(before, after);
    const nodeId = (after ?? before)?.nodeId;
    if (nodeId === undefined || isAwaited(before) === isAwaited(after)) return;
    const node = this.#view.get('node', nodeId);
    if (node !== undefined && !takesTraffic(node) && hostOf(node) !== undefined)
      this.#hostTouched(nodeId, ANY_CHANGE);
  }

  #hold(task: Task, sink: TouchSink | undefined): void {
    const needs = needsOf(task);
    const { nodeId } = task;
    for (const id of needs.secrets) {
      if (this.#secrets.add(nodeId, id)) sink?.touch(nodeId, keyOf.secret(id));
    }
    for (const id of needs.configs) {
      if (this.#configs.add(nodeId, id)) sink?.touch(nodeId, keyOf.config(id));
    }
    this.#samplings.hold(task);
    for (const id of needs.networks) {
      getOrCreate(this.#tasksOn, id, () => new ShortIds()).add(task.id);
      if (this.#networks.add(nodeId, id) && sink !== undefined) this.#followChanged(nodeId, id);
    }
  }

  /**
   * Releases the networks, secrets and configs that the task needed. `now` is the new version of the task, if that
   * version is still active on the node.
   */
  #release(task: Task, now: Task | undefined): void {
    const needs = needsOf(task);
    const still = now === undefined ? undefined : needsOf(now).networks;
    const { nodeId } = task;
    for (const id of needs.secrets) {
      if (this.#secrets.remove(nodeId, id)) this.#sink.touch(nodeId, keyOf.secret(id));
    }
    for (const id of needs.configs) {
      if (this.#configs.remove(nodeId, id)) this.#sink.touch(nodeId, keyOf.config(id));
    }
    if (now?.nodeId !== nodeId || now.serviceId !== task.serviceId) this.#samplings.release(task);
    for (const id of needs.networks) {
      if (this.#networks.remove(nodeId, id)) this.#followChanged(nodeId, id);
      if (still?.has(id) !== true) removeMember(this.#tasksOn, id, task.id);
    }
  }

  /** Handles a node getting its first task on a network, or losing its last one. */
  #followChanged(nodeId: string, networkId: string): void {
    if (this.#ingress.has(networkId)) return; // Every node already receives the ingress network.
    this.#sink.followChanged(nodeId);
    if (this.#sharesHosts) return; // Every node already receives all hosts.
    for (const otherId of this.#networks.nodesOf(networkId)) {
      this.#sink.touch(nodeId, keyOf.host(otherId));
      this.#sink.touch(otherId, keyOf.host(nodeId));
    }
    this.#sink.touch(nodeId, keyOf.host(nodeId));
  }

  #endpointsChanged(before: Task | undefined, after: Task | undefined): void {
    if (!before?.networks.length && !after?.networks.length) return;
    const networks = new Set<string>();
    for (const { networkId } of before?.networks ?? []) networks.add(networkId);
    for (const { networkId } of after?.networks ?? []) networks.add(networkId);
    const taskId = after?.id ?? before?.id ?? '';
    const isOnline = takesTraffic(this.#view.get('node', after?.nodeId ?? ''));
    for (const networkId of networks) {
      const isGivenUp = (task: Task | undefined) =>
        !isOnline && task !== undefined && endpointOf(task, networkId, false)?.isGivenUp === true;
      // Build both versions as if the node were up, because the same commit can also change the node. `#nodeChanged`
      // handles that change.
      const was = before && endpointOf(before, networkId, true);
      const is = after && endpointOf(after, networkId, true);
      if (sameValue(was, is) && isGivenUp(before) === isGivenUp(after)) continue;
      const change = endpointChange(was, is, this.#ingress.has(networkId));
      this.#networkTouched(networkId, keyOf.endpoint(networkId, taskId), change);
    }
  }

  #serviceChanged(before: Service | undefined, after: Service | undefined): void {
    const was = new Set(networksWithVip(before));
    const is = new Set(networksWithVip(after));
    const serviceId = after?.id ?? before?.id ?? '';
    for (const networkId of new Set([...was, ...is])) {
      if (is.has(networkId)) member(this.#servicesOn, networkId, serviceId);
      else removeMember(this.#servicesOn, networkId, serviceId);
      const network = this.#view.get('network', networkId);
      const serviceVip = (service: Service | undefined) =>
        service && network && vipOf(service, network);
      if (network !== undefined && sameValue(serviceVip(before), serviceVip(after))) continue;
      this.#networkTouched(networkId, keyOf.vip(networkId, serviceId), ANY_CHANGE);
    }
    if (this.#samplings.changed(serviceId, before, after))
      this.#encoded.forget(keyOf.sampling(serviceId));
  }

  #networkChanged(id: string, after: Network | undefined): void {
    if (this.#ingress.has(id) !== isIngress(after)) {
      if (!this.#ingress.delete(id)) this.#ingress.add(id);
      this.#sink.ingressChanged(keyOf.network(id));
    }
    this.#networkTouched(id, keyOf.network(id), ANY_CHANGE);
    // A network and its VIPs can be created and removed in any order, and aliases are resolved through the network.
    for (const serviceId of this.#servicesOn.get(id) ?? []) {
      this.#networkTouched(id, keyOf.vip(id, serviceId), ANY_CHANGE);
    }
  }

  #nodeChanged(before: Node | undefined, after: Node | undefined): void {
    const id = after?.id ?? before?.id ?? '';
    const sharedHosts = this.#sharesHosts;
    this.#meshNodes += Number(after?.mesh !== undefined) - Number(before?.mesh !== undefined);
    if (sharedHosts !== this.#sharesHosts) this.#sink.ingressChanged(HOSTS_TOPIC);
    if (takesTraffic(before) !== takesTraffic(after)) {
      const change: TopicChange = { kind: 'state', canWait: false };
      for (const task of this.#view.tasksOfNode(id)) {
        if (!isHeld(task)) continue;
        for (const { networkId } of task.networks) {
          this.#networkTouched(networkId, keyOf.endpoint(networkId, task.id), change);
        }
      }
    }
    const [was, is] = [before && hostOf(before), after && hostOf(after)];
    if (sameValue(was, is)) return;
    if (is === undefined) this.#hosts.delete(id);
    else this.#hosts.add(id);
    // A new host without endpoints can wait, because an update with its first endpoint also has the pending hosts.
    const canWait = !this.#networks.hasAny(id);
    this.#hostTouched(id, was === undefined ? { kind: 'added', canWait } : ANY_CHANGE);
  }

  #hostTouched(id: string, change: TopicChange): void {
    const key = keyOf.host(id);
    this.#encoded.forget(key);
    this.#sink.touchTopic(HOSTS_TOPIC, key, change);
    if (!this.#sharesHosts) for (const peer of this.#peersOf(id)) this.#sink.touch(peer, key);
  }

  #usersTouched(needs: NodeDependencies, id: string, key: string): void {
    this.#encoded.forget(key);
    for (const nodeId of needs.nodesOf(id)) this.#sink.touch(nodeId, key);
  }

  #networkTouched(networkId: string, key: string, change: TopicChange): void {
    this.#encoded.forget(key);
    this.#sink.touchTopic(keyOf.network(networkId), key, change);
  }
}

/**
 * Classifies the change of an endpoint. The ingress network has no DNS, so the names of its endpoints are ignored, and
 * other nodes need one of its endpoints only from the time that the endpoint is ready.
 */
function endpointChange(
  was: Endpoint | undefined,
  is: Endpoint | undefined,
  isOnIngress: boolean,
): TopicChange {
  const canWait = isOnIngress && was?.ready !== true && is?.ready !== true;
  if (was === undefined) return { kind: 'added', canWait };
  if (is === undefined) return { kind: 'other', canWait };
  const { name, hostNames } = isOnIngress ? is : was;
  const withNewState = { ...was, name, hostNames, ready: is.ready, starting: is.starting };
  return { kind: sameValue(withNewState, is) ? 'state' : 'other', canWait };
}

function sameNeeds(before: Task | undefined, after: Task | undefined): boolean {
  if (before === undefined || after === undefined) return before === after;
  const [was, is] = [before.spec?.container, after.spec?.container];
  return (
    before.nodeId === after.nodeId &&
    before.serviceId === after.serviceId &&
    sameValue(before.networks, after.networks) &&
    sameValue(was?.secrets, is?.secrets) &&
    sameValue(was?.configs, is?.configs)
  );
}

function member(sets: Map<string, Set<string>>, key: string, value: string): void {
  getOrCreate(sets, key, () => new Set<string>()).add(value);
}
