import { doubledMs } from '../../../shared/async/backoff.ts';
import { finishAll } from '../../../shared/async/finish-all.ts';
import { within } from '../../../shared/async/within.ts';
import { type Clock, sleep, type Timer } from '../../../shared/clock.ts';
import { type ErrorCode, isShoalError, messageOf, ShoalError } from '../../../shared/errors.ts';
import type {
  AttachNetworkRequest,
  AttachNetworkResponse,
  DetachNetworkRequest,
} from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { newId } from '../../../shared/ids.ts';
import type { Log } from '../../../shared/log.ts';
import { withoutPrefix } from '../../../shared/model/network/cidr.ts';
import type { Random } from '../../../shared/random.ts';
import { containerNamespace } from '../bridge/names.ts';
import type { EndpointRequest, HostEndpoint } from '../bridge/types.ts';
import type { DnsAnswer } from '../dns/directory.ts';
import { containerMac } from '../model/names.ts';
import type { DataPlane, LocalTask } from '../model/types.ts';

type AttachRequest = Readonly<{ name: string; type: string }>;

/**
 * The cluster operations that standalone containers need in order to use cluster networks. They are available while
 * this host is in a cluster.
 */
export interface ClusterPlane {
  attachNetwork(request: AttachNetworkRequest): Promise<AttachNetworkResponse>;
  detachNetwork(request: DetachNetworkRequest): Promise<void>;
  dataPlane: Pick<DataPlane, 'attach' | 'detach' | 'expect'>;
  /** Resolves a name on the network of an attachment. */
  lookup(endpointId: string, question: AttachRequest): DnsAnswer;
}

/** A standalone container on this host that attaches to a cluster network. */
export type AttachableContainer = Readonly<{ containerId: string; name: string; hostname: string }>;

/** A container's attachment to one cluster network. */
export type ClusterLink = Readonly<{
  guest: AttachableContainer;
  request: EndpointRequest;
  /** `endpointId` is the id of the attachment in the managers' state. */
  endpoint: HostEndpoint;
}>;

type Entry = {
  link: ClusterLink;
  /**
   * The Raft store index at which the managers created the attachment. Every attachment list from the managers with
   * this index or a later one must include it.
   */
  revision: number;
};

export type ClusterLinksDeps = Readonly<{ clock: Clock; random: Random; log: Log }>;

/** Transient errors, for which a retry may succeed. */
const TRANSIENT_CODES: readonly ErrorCode[] = [
  'unavailable',
  'unknown-outcome',
  'deadline-exceeded',
];
/**
 * Timeout for an attach request, which is the same as Docker's. A host that is starting needs part of it to reach the
 * managers.
 */
const REQUEST_TIMEOUT_MS = 20_000;
const ATTACH_TIMEOUT_MS = 15_000;
const RELEASE_TIMEOUT_MS = 1_000;
const RETRY = { firstMs: 100, lastMs: 1_000 };
const RECONCILE_RETRY = { firstMs: 500, lastMs: 30_000 };
const NEVER = Number.POSITIVE_INFINITY;

/**
 * Manages the attachments of standalone containers to cluster networks. The managers allocate them, and the data plane
 * sets them up.
 *
 * Whenever the managers' list for this host changes, it is reconciled with the local containers. Unused attachments are
 * released and missing ones are requested again, so a crash between any two steps leaks nothing.
 */
export class ClusterLinks {
  readonly #deps: ClusterLinksDeps;
  readonly #links = new Map<string, Entry>();
  #plane: ClusterPlane | undefined;
  /** Unlike `#plane`, this stays set while shoald shuts down, because the containers' DNS servers stop later. */
  #names: Pick<ClusterPlane, 'lookup'> | undefined;
  #connected: PromiseWithResolvers<void> | undefined;
  #reported: ReadonlyMap<string, Task> | undefined;
  #reportedRevision = 0;
  /** Network attachments that this host has released but that the managers still report. */
  readonly #released = new Set<string>();
  #reconciling: Promise<void> | undefined;
  #isStale = false;
  #failures = 0;
  #retry: Timer | undefined;

  constructor(deps: ClusterLinksDeps) {
    this.#deps = deps;
  }

  /** Declares that this host is in a cluster and that `join` will be called. Until then, attach requests wait. */
  expect(): void {
    if (this.#plane === undefined) this.#connected ??= Promise.withResolvers();
  }

  get isMember(): boolean {
    return this.#plane !== undefined || this.#connected !== undefined;
  }

  /**
   * Makes cluster networks available to standalone containers. Call this before the data plane adopts the running
   * tasks.
   */
  join(plane: ClusterPlane): void {
    this.#plane = plane;
    this.#names = plane;
    this.#connected?.resolve();
    this.#connected = undefined;
    plane.dataPlane.expect([...this.#links.values()].map(({ link }) => localTask(link)));
  }

  /**
   * Makes cluster networks unavailable to standalone containers. `isOver` means that the host has left the cluster, so
   * the containers lose their attachments.
   */
  leave(isOver: boolean): void {
    this.#plane = undefined;
    this.#reported = undefined;
    this.#retry?.cancel();
    this.#retry = undefined;
    this.#released.clear();
    if (!isOver) return;
    this.#links.clear();
    this.#names = undefined;
  }

  /** Receives the managers' complete list of this host's attachments as of a store index. */
  setAttachments(attachments: ReadonlyMap<string, Task>, revision: number): void {
    this.#reported = attachments;
    this.#reportedRevision = revision;
    for (const id of this.#released) if (!attachments.has(id)) this.#released.delete(id);
    this.#reconcileSoon();
  }

  /** Restores an attachment of a running container from its stored configuration. */
  adopt(guest: AttachableContainer, request: EndpointRequest, endpoint: HostEndpoint): void {
    this.#links.set(endpoint.endpointId, { link: { guest, request, endpoint }, revision: 0 });
  }

  linksOf(containerId: string): readonly ClusterLink[] {
    return [...this.#links.values()].flatMap(({ link }) =>
      link.guest.containerId === containerId ? link : [],
    );
  }

  /** Requests an attachment from the managers. Throws ShoalError with Docker's message. */
  async request(guest: AttachableContainer, request: EndpointRequest): Promise<ClusterLink> {
    const { clock, random } = this.#deps;
    const { network } = request;
    if (request.linkLocal?.length) {
      const what = 'link-local addresses (--link-local-ip) on an overlay network';
      throw new ShoalError('unimplemented', `this is not supported yet: ${what}`);
    }
    const id = newId(random);
    const endpoint = endpointOf(guest, request, { id, networkId: '', networkName: network });
    // Register the attachment before requesting it, because the managers may list it for this host before their
    // response arrives.
    const entry: Entry = { link: { guest, request, endpoint }, revision: NEVER };
    this.#links.set(id, entry);
    const untilMs = clock.monotonicMs() + REQUEST_TIMEOUT_MS;
    for (let failures = 1; ; failures++) {
      try {
        const answer = await this.#requestAttachment(entry.link, request, untilMs);
        if (this.#links.get(id) !== entry) throw leftClusterError(network);
        if (lacksAddress6(request, answer)) {
          await this.drop([entry.link]);
          throw outsideOf(request);
        }
        this.#note(entry, answer);
        return entry.link;
      } catch (error) {
        const isPassing = TRANSIENT_CODES.some((code) => isShoalError(error, code));
        const pauseMs = doubledMs(failures, RETRY);
        if (isPassing && clock.monotonicMs() + pauseMs < untilMs && this.#links.has(id)) {
          await sleep(clock, pauseMs);
          continue;
        }
        this.#links.delete(id);
        this.#reconcileSoon(); // The managers may have created the attachment although their response was lost.
        throw attachError(network, error);
      }
    }
  }

  /** Creates an attachment's network interface in the container's namespace, which must already exist. */
  async attach(
    link: ClusterLink,
    interfaceName: string,
    signal: AbortSignal,
  ): Promise<ClusterLink> {
    const { clock } = this.#deps;
    const id = link.endpoint.endpointId;
    const entry = this.#links.get(id);
    const plane = this.#plane;
    if (entry === undefined || plane === undefined)
      throw leftClusterError(link.endpoint.networkName);
    entry.link = { ...entry.link, endpoint: { ...entry.link.endpoint, interfaceName } };
    const late = new AbortController();
    const timer = clock.after(ATTACH_TIMEOUT_MS, () => {
      const why = `network ${link.endpoint.networkName} was not delivered to this node in time`;
      late.abort(new ShoalError('deadline-exceeded', why));
    });
    try {
      const combined = AbortSignal.any([signal, late.signal]);
      await plane.dataPlane.attach(localTask(entry.link), combined);
      return entry.link;
    } finally {
      timer.cancel();
    }
  }

  /** Removes the network interfaces of these attachments. Call this while the container's namespace still exists. */
  async detach(links: readonly ClusterLink[]): Promise<void> {
    const { dataPlane } = this.#plane ?? {};
    await finishAll(links.map(({ endpoint }) => dataPlane?.detach(endpoint.endpointId)));
  }

  /** Releases attachments after `detach`. Never throws, because failures are retried later. */
  async drop(links: readonly ClusterLink[]): Promise<void> {
    const ids = links.map(({ endpoint }) => endpoint.endpointId);
    for (const id of ids) this.#links.delete(id);
    const plane = this.#plane;
    if (ids.length === 0 || plane === undefined) return;
    const returned = plane.detachNetwork({ ids });
    try {
      // Do not delay the container's exit when the managers have no leader.
      if (!(await within(this.#deps.clock, RELEASE_TIMEOUT_MS, returned)))
        return this.#reconcileLater();
      await returned;
      for (const id of ids) if (this.#reported?.has(id)) this.#released.add(id);
    } catch (error) {
      this.#deps.log.debug('failed to release overlay network attachments, will retry', {
        error: messageOf(error),
      });
      this.#reconcileLater();
    }
  }

  /** Updates a container's DNS name on its cluster networks. */
  rename(containerId: string, name: string): void {
    for (const entry of this.#links.values()) {
      const { guest, request, endpoint } = entry.link;
      if (guest.containerId !== containerId) continue;
      const renamed = { ...guest, name };
      const dnsNames = namesOf(renamed, request);
      entry.link = { ...entry.link, guest: renamed, endpoint: { ...endpoint, dnsNames } };
      this.#requestAttachment(entry.link, endpoint).catch((error: unknown) => {
        this.#deps.log.warn(
          'failed to update the DNS name of a renamed container on an overlay network',
          {
            container: name,
            error: messageOf(error),
          },
        );
      });
    }
  }

  /** Removes a link alias from a container, for `docker rm --link`. */
  unlink(containerId: string, alias: string): void {
    for (const entry of this.#links.values()) {
      const { guest, request } = entry.link;
      if (guest.containerId !== containerId) continue;
      const { [alias]: _, ...links } = request.links ?? {};
      entry.link = { ...entry.link, request: { ...request, links } };
    }
  }

  /** Resolves a name on the container's cluster networks. Returns undefined if it belongs to none of them. */
  lookup(containerId: string, question: AttachRequest): DnsAnswer | undefined {
    for (const link of this.linksOf(containerId)) {
      const name = this.#resolveLinkAlias(link, question.name) ?? question.name;
      const answer = this.#names?.lookup(link.endpoint.endpointId, {
        ...question,
        name,
      });
      if (answer !== undefined && answer.kind !== 'forward') return answer;
    }
    return undefined;
  }

  /** Resolves a `--link` alias to the name of the local container that it refers to on the same network. */
  #resolveLinkAlias({ request, endpoint }: ClusterLink, requested: string): string | undefined {
    const wanted = requested.toLowerCase().replace(/\.$/, '');
    const links = Object.entries(request.links ?? {});
    const target = links.find(([alias]) => alias.toLowerCase() === wanted)?.[1];
    if (target === undefined) return undefined;
    const other = [...this.#links.values()].find(
      ({ link: { guest, endpoint: place } }) =>
        place.networkId === endpoint.networkId &&
        (guest.name === target || guest.containerId.startsWith(target)),
    );
    return other?.link.guest.name;
  }

  async #requestAttachment(
    { guest, request, endpoint }: ClusterLink,
    { address = '', address6 = '' }: Readonly<{ address?: string; address6?: string }>,
    untilMs = 0,
  ): Promise<AttachNetworkResponse> {
    const plane = this.#plane ?? (await this.#waitForPlane(untilMs));
    return plane.attachNetwork({
      id: endpoint.endpointId,
      network: endpoint.networkId || request.network,
      containerId: guest.containerId,
      containerName: guest.name,
      aliases: endpoint.dnsNames.filter((name) => name !== guest.name),
      address: withoutPrefix(address),
      ...(address6 && { address6: withoutPrefix(address6) }),
    });
  }

  async #waitForPlane(untilMs: number): Promise<ClusterPlane> {
    const { clock } = this.#deps;
    const late = new AbortController();
    const waitMs = Math.max(0, untilMs - clock.monotonicMs());
    const timer = clock.after(waitMs, () => late.abort());
    const isLate = new Promise<void>((resolve) => {
      late.signal.addEventListener('abort', () => resolve(), { once: true });
    });
    await Promise.race([this.#connected?.promise, isLate]);
    timer.cancel();
    if (this.#plane !== undefined) return this.#plane;
    throw new ShoalError('unavailable', 'this node is not connected to the cluster yet');
  }

  #note(entry: Entry, { network, addresses, revision }: AttachNetworkResponse): void {
    const { guest, request, endpoint } = entry.link;
    const found = {
      id: endpoint.endpointId,
      networkId: network?.id ?? '',
      networkName: network?.spec?.name ?? request.network,
    };
    const address = addresses.find((one) => !one.includes(':')) ?? '';
    const address6 = addresses.find((one) => one.includes(':')) ?? '';
    const internal = network?.spec?.internal ?? false;
    entry.link = {
      guest,
      request,
      endpoint: { ...endpointOf(guest, request, found), address, address6, internal },
    };
    entry.revision = revision;
  }

  // ---- Reconciliation: match the managers' list of attachments with the local containers ----

  #reconcileLater(): void {
    this.#failures += 1;
    this.#retry?.cancel();
    this.#retry = this.#deps.clock.after(doubledMs(this.#failures, RECONCILE_RETRY), () =>
      this.#reconcileSoon(),
    );
  }

  #reconcileSoon(): void {
    this.#isStale = true;
    this.#reconciling ??= this.#reconcile().finally(() => {
      this.#reconciling = undefined;
    });
  }

  async #reconcile(): Promise<void> {
    while (this.#isStale) {
      this.#isStale = false;
      const plane = this.#plane;
      const shown = this.#reported;
      if (plane === undefined || shown === undefined) return;
      try {
        const strays = [...shown.keys()].filter(
          (id) => !this.#links.has(id) && !this.#released.has(id),
        );
        if (strays.length > 0) {
          await plane.detachNetwork({ ids: strays });
          for (const id of strays) this.#released.add(id);
        }
        const lost = [...this.#links].filter(
          ([id, { revision }]) => revision <= this.#reportedRevision && !shown.has(id),
        );
        for (const [id, entry] of lost) await this.#reattach(id, entry);
        this.#failures = 0;
      } catch (error) {
        this.#deps.log.debug('failed to reconcile overlay network attachments, will retry', {
          error: messageOf(error),
        });
        this.#reconcileLater();
        return;
      }
    }
  }

  /**
   * Requests a running container's attachment again after the managers removed it because they considered the host
   * lost.
   */
  async #reattach(id: string, entry: Entry): Promise<void> {
    const { guest, endpoint } = entry.link;
    const fields = { container: guest.name, network: endpoint.networkName };
    try {
      const answer = await this.#requestAttachment(entry.link, endpoint);
      entry.revision = answer.revision;
      this.#deps.log.info('reattached a container to its overlay network', fields);
    } catch (error) {
      if (TRANSIENT_CODES.some((code) => isShoalError(error, code))) throw error;
      if (this.#links.get(id) !== entry) return;
      // The attachment could not be restored, and another container may have its IP address by now, so remove the
      // container's interface.
      this.#links.delete(id);
      await this.#plane?.dataPlane.detach(id);
      const reason = messageOf(error);
      this.#deps.log.error('container lost its overlay network attachment: restart the container', {
        ...fields,
        reason,
      });
    }
  }
}

function endpointOf(
  guest: AttachableContainer,
  request: EndpointRequest,
  { id, networkId, networkName }: Readonly<{ id: string; networkId: string; networkName: string }>,
): HostEndpoint {
  return {
    endpointId: id,
    networkId,
    networkName,
    address: '',
    gateway: '',
    address6: '',
    gateway6: '',
    macAddress: request.macAddress?.toLowerCase() || containerMac(id, networkId),
    aliases: request.aliases ?? [],
    dnsNames: namesOf(guest, request),
    interfaceName: '',
  };
}

function namesOf(
  { name, containerId, hostname }: AttachableContainer,
  { aliases = [] }: EndpointRequest,
) {
  return [...new Set([name, ...aliases, containerId.slice(0, 12), hostname])];
}

function localTask({ guest, endpoint }: ClusterLink): LocalTask {
  const { endpointId, networkId, address, address6, macAddress, interfaceName } = endpoint;
  return {
    taskId: endpointId,
    serviceId: '',
    hostname: guest.name,
    attachments: [{ networkId, address, ...(address6 && { address6 }) }],
    hostPorts: [],
    guest: { namespace: containerNamespace(guest.containerId), macAddress, interfaceName },
  };
}

/** Reports whether the managers' response lacks a requested IPv6 address, as it does on a network without IPv6. */
function lacksAddress6(
  { address6 = '' }: EndpointRequest,
  { addresses }: AttachNetworkResponse,
): boolean {
  return address6 !== '' && !addresses.some((one) => one.includes(':'));
}

function outsideOf({ network, address6 }: EndpointRequest): ShoalError {
  const problems = `invalid config for network ${network}: invalid endpoint settings:\n`;
  const why = `${problems}no configured subnet contains IP address ${address6}`;
  return new ShoalError('invalid-argument', why);
}

function leftClusterError(network: string): ShoalError {
  return new ShoalError(
    'unavailable',
    `this node has left the cluster that owns network ${network}`,
  );
}

/** Converts an attach error to Docker's message, if there is one. */
function attachError(network: string, error: unknown): unknown {
  if (!isShoalError(error)) return error;
  const { code, message } = error;
  if (code === 'not-found') return error;
  const reason =
    code === 'permission-denied' ? `rpc error: code = PermissionDenied desc = ${message}` : message;
  const text = `Could not attach to network ${network}: ${reason}`;
  return new ShoalError(code, text, { cause: error });
}
