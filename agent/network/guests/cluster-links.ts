import { doubledMs } from '../../../shared/backoff.ts';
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
import { withoutPrefix } from '../../../shared/model/cidr.ts';
import type { Random } from '../../../shared/random.ts';
import { within } from '../../../shared/within.ts';
import { containerNamespace } from '../bridge/names.ts';
import type { EndpointRequest, HostEndpoint } from '../bridge/types.ts';
import type { Answer } from '../dns/directory.ts';
import { containerMac } from '../names.ts';
import type { DataPlane, LocalTask } from '../types.ts';

type Question = Readonly<{ name: string; type: string }>;

/** What a membership of this host in a cluster gives to containers that no service made. */
export interface ClusterPlane {
  attachNetwork(request: AttachNetworkRequest): Promise<AttachNetworkResponse>;
  detachNetwork(request: DetachNetworkRequest): Promise<void>;
  dataPlane: Pick<DataPlane, 'attach' | 'detach' | 'expect'>;
  /** Resolves a name on the network of an attachment. */
  lookup(endpointId: string, question: Question): Answer;
}

/** Who asks: a container of this host. */
export type Guest = Readonly<{ containerId: string; name: string; hostname: string }>;

/** A container's place on one network of the cluster. */
export type ClusterLink = Readonly<{
  guest: Guest;
  request: EndpointRequest;
  /** `endpointId` is the id of the attachment in the managers' state. */
  endpoint: HostEndpoint;
}>;

type Entry = {
  link: ClusterLink;
  /** Store index at which the managers had it; from then on they are to show it. */
  revision: number;
};

export type ClusterLinksDeps = Readonly<{ clock: Clock; random: Random; log: Log }>;

/** Another try may succeed: nothing is wrong with what was asked. */
const PASSING: readonly ErrorCode[] = ['unavailable', 'unknown-outcome', 'deadline-exceeded'];
/** As long as Docker waits for the managers. A host that starts needs some of it to find them. */
const WITHIN_MS = 20_000;
const WIRE_WITHIN_MS = 15_000;
const RETURN_WITHIN_MS = 1_000;
const RETRY = { firstMs: 100, lastMs: 1_000 };
const SETTLE_RETRY = { firstMs: 500, lastMs: 30_000 };
const NEVER = Number.POSITIVE_INFINITY;

/**
 * The places that containers without a service have on networks of the cluster: asked for from the managers, wired by the
 * data plane. What the managers show of this host is compared with what its containers have, whenever it changes: what no
 * container has is given back, what they lack is asked for again. So a crash between any two steps leaves nothing.
 */
export class ClusterLinks {
  readonly #deps: ClusterLinksDeps;
  readonly #links = new Map<string, Entry>();
  #plane: ClusterPlane | undefined;
  #arrival: PromiseWithResolvers<void> | undefined;
  #shown: ReadonlyMap<string, Task> | undefined;
  #shownRevision = 0;
  /** Given back already, and still shown. */
  readonly #returned = new Set<string>();
  #settling: Promise<void> | undefined;
  #isStale = false;
  #failures = 0;
  #retry: Timer | undefined;

  constructor(deps: ClusterLinksDeps) {
    this.#deps = deps;
  }

  /** This host is in a cluster, and `join` is to come: who asks until then waits. */
  expect(): void {
    if (this.#plane === undefined) this.#arrival ??= Promise.withResolvers();
  }

  get isMember(): boolean {
    return this.#plane !== undefined || this.#arrival !== undefined;
  }

  /** Before the data plane adopts what runs. */
  join(plane: ClusterPlane): void {
    this.#plane = plane;
    this.#arrival?.resolve();
    this.#arrival = undefined;
    plane.dataPlane.expect([...this.#links.values()].map(({ link }) => localTask(link)));
  }

  /** `isOver`: the host is in no cluster any more, so that its containers have lost these networks. */
  leave(isOver: boolean): void {
    this.#plane = undefined;
    this.#shown = undefined;
    this.#retry?.cancel();
    this.#retry = undefined;
    this.#returned.clear();
    if (isOver) this.#links.clear();
  }

  /** What the managers show of this host, whole, as of a store index. */
  shown(attachments: ReadonlyMap<string, Task>, revision: number): void {
    this.#shown = attachments;
    this.#shownRevision = revision;
    for (const id of this.#returned) if (!attachments.has(id)) this.#returned.delete(id);
    this.#settleSoon();
  }

  /** Of a container that runs, as its configuration has it. */
  adopt(guest: Guest, request: EndpointRequest, endpoint: HostEndpoint): void {
    this.#links.set(endpoint.endpointId, { link: { guest, request, endpoint }, revision: 0 });
  }

  of(containerId: string): readonly ClusterLink[] {
    return [...this.#links.values()].flatMap(({ link }) =>
      link.guest.containerId === containerId ? link : [],
    );
  }

  /** Asks for a place. Throws ShoalError in Docker's words. */
  async ask(guest: Guest, request: EndpointRequest): Promise<ClusterLink> {
    const { clock, random } = this.#deps;
    const { network } = request;
    if (request.linkLocal?.length) {
      const what = 'link-local addresses (--link-local-ip) on a network of the cluster';
      throw new ShoalError('unimplemented', `this is not supported yet: ${what}`);
    }
    const id = newId(random);
    const endpoint = placeOf(guest, request, { id, networkId: '', networkName: network });
    // Known from here on: the managers may show it before their answer comes.
    const entry: Entry = { link: { guest, request, endpoint }, revision: NEVER };
    this.#links.set(id, entry);
    const untilMs = clock.monotonicMs() + WITHIN_MS;
    for (let failures = 1; ; failures++) {
      try {
        const answer = await this.#attach(entry.link, request, untilMs);
        if (this.#links.get(id) !== entry) throw gone(network);
        if (lacksAddress6(request, answer)) {
          await this.drop([entry.link]);
          throw outsideOf(request);
        }
        this.#note(entry, answer);
        return entry.link;
      } catch (error) {
        const isPassing = PASSING.some((code) => isShoalError(error, code));
        const pauseMs = doubledMs(failures, RETRY);
        if (isPassing && clock.monotonicMs() + pauseMs < untilMs && this.#links.has(id)) {
          await sleep(clock, pauseMs);
          continue;
        }
        this.#links.delete(id);
        this.#settleSoon(); // an answer that was lost may have been a yes
        throw refusal(network, error);
      }
    }
  }

  /** Makes the interface in the container's namespace, which is there. */
  async wire(link: ClusterLink, interfaceName: string, signal: AbortSignal): Promise<ClusterLink> {
    const { clock } = this.#deps;
    const id = link.endpoint.endpointId;
    const entry = this.#links.get(id);
    const plane = this.#plane;
    if (entry === undefined || plane === undefined) throw gone(link.endpoint.networkName);
    entry.link = { ...entry.link, endpoint: { ...entry.link.endpoint, interfaceName } };
    const late = new AbortController();
    const timer = clock.after(WIRE_WITHIN_MS, () => {
      const why = `network ${link.endpoint.networkName} did not reach this host in time`;
      late.abort(new ShoalError('deadline-exceeded', why));
    });
    try {
      const either = AbortSignal.any([signal, late.signal]);
      await plane.dataPlane.attach(localTask(entry.link), either);
      return entry.link;
    } finally {
      timer.cancel();
    }
  }

  /** Takes the interfaces away, while the container's namespace is still there. */
  async unwire(links: readonly ClusterLink[]): Promise<void> {
    const { dataPlane } = this.#plane ?? {};
    await Promise.all(links.map(({ endpoint }) => dataPlane?.detach(endpoint.endpointId)));
  }

  /** Gives the places back, after `unwire`. Never throws: what fails is done later. */
  async drop(links: readonly ClusterLink[]): Promise<void> {
    const ids = links.map(({ endpoint }) => endpoint.endpointId);
    for (const id of ids) this.#links.delete(id);
    const plane = this.#plane;
    if (ids.length === 0 || plane === undefined) return;
    const returned = plane.detachNetwork({ ids });
    try {
      // Nobody's container ends later because the managers have no leader.
      if (!(await within(this.#deps.clock, RETURN_WITHIN_MS, returned))) return this.#settleLater();
      await returned;
      for (const id of ids) if (this.#shown?.has(id)) this.#returned.add(id);
    } catch (error) {
      this.#deps.log.debug('places on networks are given back later', { error: messageOf(error) });
      this.#settleLater();
    }
  }

  /** Others find the container by its new name. */
  rename(containerId: string, name: string): void {
    for (const entry of this.#links.values()) {
      const { guest, request, endpoint } = entry.link;
      if (guest.containerId !== containerId) continue;
      const renamed = { ...guest, name };
      const dnsNames = namesOf(renamed, request);
      entry.link = { ...entry.link, guest: renamed, endpoint: { ...endpoint, dnsNames } };
      this.#attach(entry.link, endpoint).catch((error: unknown) => {
        this.#deps.log.warn('a container keeps its former name on a network of the cluster', {
          container: name,
          error: messageOf(error),
        });
      });
    }
  }

  /** `docker rm --link`: the container no longer knows another one by this name. */
  unlink(containerId: string, alias: string): void {
    for (const entry of this.#links.values()) {
      const { guest, request } = entry.link;
      if (guest.containerId !== containerId) continue;
      const { [alias]: _, ...links } = request.links ?? {};
      entry.link = { ...entry.link, request: { ...request, links } };
    }
  }

  /** Undefined for a name of none of the container's networks. */
  lookup(containerId: string, question: Question): Answer | undefined {
    for (const link of this.of(containerId)) {
      const name = this.#linked(link, question.name) ?? question.name;
      const answer = this.#plane?.lookup(link.endpoint.endpointId, {
        ...question,
        name,
      });
      if (answer !== undefined && answer.kind !== 'forward') return answer;
    }
    return undefined;
  }

  /** The name, on its network, of a container of this host that `--link` gave another name to. */
  #linked({ request, endpoint }: ClusterLink, asked: string): string | undefined {
    const wanted = asked.toLowerCase().replace(/\.$/, '');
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

  async #attach(
    { guest, request, endpoint }: ClusterLink,
    { address = '', address6 = '' }: Readonly<{ address?: string; address6?: string }>,
    untilMs = 0,
  ): Promise<AttachNetworkResponse> {
    const plane = this.#plane ?? (await this.#arrived(untilMs));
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

  async #arrived(untilMs: number): Promise<ClusterPlane> {
    const { clock } = this.#deps;
    const late = new AbortController();
    const waitMs = Math.max(0, untilMs - clock.monotonicMs());
    const timer = clock.after(waitMs, () => late.abort());
    const isLate = new Promise<void>((resolve) => {
      late.signal.addEventListener('abort', () => resolve(), { once: true });
    });
    await Promise.race([this.#arrival?.promise, isLate]);
    timer.cancel();
    if (this.#plane !== undefined) return this.#plane;
    throw new ShoalError('unavailable', 'this host has no link to its cluster yet');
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
      endpoint: { ...placeOf(guest, request, found), address, address6, internal },
    };
    entry.revision = revision;
  }

  // ---- what the managers show, and what containers have ---------------------------------------

  #settleLater(): void {
    this.#failures += 1;
    this.#retry?.cancel();
    this.#retry = this.#deps.clock.after(doubledMs(this.#failures, SETTLE_RETRY), () =>
      this.#settleSoon(),
    );
  }

  #settleSoon(): void {
    this.#isStale = true;
    this.#settling ??= this.#settle().finally(() => {
      this.#settling = undefined;
    });
  }

  async #settle(): Promise<void> {
    while (this.#isStale) {
      this.#isStale = false;
      const plane = this.#plane;
      const shown = this.#shown;
      if (plane === undefined || shown === undefined) return;
      try {
        const strays = [...shown.keys()].filter(
          (id) => !this.#links.has(id) && !this.#returned.has(id),
        );
        if (strays.length > 0) {
          await plane.detachNetwork({ ids: strays });
          for (const id of strays) this.#returned.add(id);
        }
        const lost = [...this.#links].filter(
          ([id, { revision }]) => revision <= this.#shownRevision && !shown.has(id),
        );
        for (const [id, entry] of lost) await this.#regain(id, entry);
        this.#failures = 0;
      } catch (error) {
        this.#deps.log.debug('networks of containers are compared again later', {
          error: messageOf(error),
        });
        this.#settleLater();
        return;
      }
    }
  }

  /** A running container whose attachment the managers have no more: the host was thought to be lost. */
  async #regain(id: string, entry: Entry): Promise<void> {
    const { guest, endpoint } = entry.link;
    const fields = { container: guest.name, network: endpoint.networkName };
    try {
      const answer = await this.#attach(entry.link, endpoint);
      entry.revision = answer.revision;
      this.#deps.log.info('a container is on its network again', fields);
    } catch (error) {
      if (PASSING.some((code) => isShoalError(error, code))) throw error;
      if (isShoalError(error, 'unimplemented')) throw error; // the leader's version is older
      if (this.#links.get(id) !== entry) return;
      // Another one may have its address by now.
      this.#links.delete(id);
      await this.#plane?.dataPlane.detach(id);
      const reason = messageOf(error);
      this.#deps.log.error('a container has lost a network: restart it', { ...fields, reason });
    }
  }
}

function placeOf(
  guest: Guest,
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

function namesOf({ name, containerId, hostname }: Guest, { aliases = [] }: EndpointRequest) {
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

/** A manager of an earlier version passes over what it does not know. */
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

function gone(network: string): ShoalError {
  return new ShoalError('unavailable', `this host has left the cluster of network ${network}`);
}

/** In Docker's words where it has some. */
function refusal(network: string, error: unknown): unknown {
  if (!isShoalError(error)) return error;
  const { code, message } = error;
  if (code === 'not-found') return error;
  const words =
    code === 'permission-denied'
      ? `rpc error: code = PermissionDenied desc = ${message}`
      : code === 'unimplemented'
        ? 'the leading manager is of an older version: update all managers'
        : message;
  const text = `Could not attach to network ${network}: ${words}`;
  return new ShoalError(code, text, { cause: error });
}
