import { alignedMs, type Clock, sleepOrAbort, type Timer } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import { FaultLog } from '../../../shared/fault-log.ts';
import type { Host, MeshHost } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import { MeshPhase, type MeshReport, OverlayReach } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Log } from '../../../shared/log.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { MESH_PORT, meshAddress } from '../../../shared/model/network/mesh.ts';
import type { Mesh, MeshHooks, MeshPeerStatus, MeshSettings, MeshStatus } from '../model/mesh.ts';
import { PathMonitor } from '../model/path-monitor.ts';
import { MtuMonitor, type ProbeResult } from './mtu.ts';
import {
  endpointOf,
  isBlocked,
  isUsable,
  type Peer,
  planPeers,
  relayBetween,
  sendsDirectly,
} from './paths.ts';

export type DeviceSettings = Readonly<{
  number: number;
  phase: MeshPhase;
  mtu: number;
  dataPathPort: number;
}>;

/** The kernel's data about a peer. */
export type PeerMeasurement = Readonly<{
  /** Undefined before the first handshake. */
  handshakeAtMs: number | undefined;
  /** The largest packet that the underlay carries without fragmentation, if a router has reported a limit. */
  reportedMtu: number | undefined;
}>;

/** The WireGuard device of the mesh, with its routes and firewall rules. */
export interface MeshDevice {
  /** Creates or repairs the device and returns its public key. With `verify`, cached state is not trusted. */
  prepare(settings: DeviceSettings, verify: boolean): Promise<string>;
  /** Sets the peers by public key. With `keepalive`, the device starts handshakes and keeps NAT mappings open. */
  setPeers(peers: ReadonlyMap<string, Peer>, keepalive: boolean): Promise<void>;
  exists(): boolean;
  /** Returns the public keys of the peers that have completed a handshake. */
  connectedPeers(): Promise<ReadonlySet<string>>;
  /** Reports whether the kernel of a peer answers over the direct path within the timeout. */
  probe(from: number, to: number, timeoutMs: number): Promise<boolean>;
  /** Sends a packet of the given size over the direct path, which the peer's shoald answers. */
  probeSize(to: number, sizeBytes: number): Promise<ProbeResult>;
  /**
   * Sets the MTU of the route to each listed node, so that the kernel fragments larger packets before it encrypts them.
   * The routes to other nodes keep their MTU, which a previous process can have measured.
   */
  setMtus(mtus: ReadonlyMap<number, number>): Promise<void>;
  /** Returns the measurements by public key. */
  measure(): Promise<ReadonlyMap<string, PeerMeasurement>>;
  remove(): Promise<void>;
  /** Stops answering probes of the MTU. */
  close(): void;
}

/** The probes that this node sends through the overlay once a second. */
export type OverlayProbes = Readonly<{ hasJustAnswered(nodeId: string): boolean }>;

type Deps = MeshHooks &
  Readonly<{ device: MeshDevice; overlay: OverlayProbes; clock: Clock; log: Log }>;

const PROBE_INTERVAL_MS = 1_000;
/** On a link that loses 1 %, this many lost probes in a row are rare enough. */
const MISSES_TO_FAIL = 4;
const REPAIR_ROUNDS = 3;
/** Time for the peers to apply a new key. WireGuard repeats a handshake that comes too early only after 5 s. */
const KEY_SPREAD_MS = 300;
/** Number of probe rounds without any path after which the node loses its traffic and its tasks. */
const ISOLATED_ROUNDS = 15;

/** This node's end of the mesh. It configures the device from the hosts, probes the direct paths and reports the results. */
export class MeshNode implements Mesh {
  readonly #deps: Deps;
  readonly #monitor = new PathMonitor<number>(MISSES_TO_FAIL);
  readonly #stop = new AbortController();
  readonly #mtus: MtuMonitor;
  readonly #probing: Promise<void>;
  #areRoutesOutdated = false;
  readonly #routeFault: FaultLog;
  #own: MeshHost | undefined;
  /** The other members, and those of them that are configured as peers. */
  #members: readonly Readonly<{ hostname: string; mesh: MeshHost }>[] = [];
  #peers: readonly MeshHost[] = [];
  /** The node IDs of the peers with which the overlay uses the direct path in both directions, by number. */
  #directNodeIds: ReadonlyMap<number, string> = new Map();
  /** The peers for which the overlay's probe has replaced the probe of the previous round. */
  #delegated: readonly number[] = [];
  /** The keys of the peers whose private endpoints have failed. A peer has a new key after a reboot. */
  #withoutPrivatePath = new Set<string>();
  #key = '';
  #isKeySpread = false;
  #keyTimer: Timer | undefined;
  readonly #fault: FaultLog;
  #appliedPhase: MeshPhase = MeshPhase.OFF;
  #isolatedRounds = 0;
  #isConnected = true;
  /** Whether the state of a path has changed since the status was computed. */
  #hasNews = false;
  #status: MeshStatus | undefined;

  constructor(deps: Deps) {
    this.#deps = deps;
    this.#fault = new FaultLog(deps.log, 'failed to set up the mesh, will retry');
    this.#routeFault = new FaultLog(deps.log, 'failed to set the MTU of a path, will retry');
    this.#mtus = new MtuMonitor(
      {
        probe: (number, sizeBytes) => deps.device.probeSize(number, sizeBytes),
        isUp: (number) => this.#monitor.stateOf(number) === 'up',
        onChange: () => {
          this.#areRoutesOutdated = true;
        },
        clock: deps.clock,
      },
      this.#stop.signal,
    );
    this.#probing = this.#probeForever();
  }

  get status(): MeshStatus | undefined {
    return this.#status;
  }

  async apply(settings: MeshSettings, hosts: ReadonlyMap<string, Host>, verify: boolean) {
    const { device } = this.#deps;
    const { nodeId, mtu, dataPathPort } = settings;
    const own = hosts.get(nodeId)?.mesh;
    if (own === undefined) return;
    const members = [...hosts.values()].flatMap(({ nodeId: id, hostname, mesh }) =>
      mesh === undefined || id === nodeId ? [] : { hostname, mesh },
    );
    try {
      const { number, phase } = own;
      const isBroken = this.#fault.current !== undefined || !device.exists();
      const key = await device.prepare({ number, phase, mtu, dataPathPort }, verify || isBroken);
      this.#followKey(key, own);
      this.#peers = members.flatMap(({ mesh }) => (isUsable(mesh) && mesh.key !== key ? mesh : []));
      const peerKeys = this.#peers.map((peer) => peer.key);
      this.#withoutPrivatePath = new Set(
        peerKeys.filter((one) => this.#withoutPrivatePath.has(one)),
      );
      const planned = planPeers(own, this.#peers, this.#withoutPrivatePath);
      await device.setPeers(planned, this.#isKeySpread);
      this.#fault.succeeded();
    } catch (error) {
      // The tasks of this host do not depend on the mesh, and its traffic cannot leave in clear text.
      this.#fault.failed(error);
    }
    this.#own = own;
    this.#members = members;
    this.#directNodeIds = new Map(
      hosts
        .values()
        .flatMap(({ nodeId: id, mesh }) =>
          mesh !== undefined && sendsDirectly(own, mesh) ? [[mesh.number, id] as const] : [],
        ),
    );
    const live = this.#peers.filter(({ isDown }) => !isDown);
    const keys = new Map(live.map(({ number, key }) => [number, key]));
    this.#monitor.setPeers(keys);
    this.#mtus.setPeers(keys, mtu);
    this.#areRoutesOutdated = true;
    this.#publish();
  }

  applied(): void {
    this.#probeManagers().catch((error: unknown) =>
      this.#deps.log.debug('failed to probe the managers', { error: messageOf(error) }),
    );
    const phase = this.#own?.phase ?? MeshPhase.OFF;
    if (phase === this.#appliedPhase) return;
    this.#appliedPhase = phase;
    this.#publish();
  }

  setConnected(isConnected: boolean): void {
    this.#isConnected = isConnected;
    if (isConnected || this.#isolatedRounds <= 1) return;
    this.#isolatedRounds = 1;
    this.#publish();
  }

  /** One manager is enough, because it relays to the nodes that have no direct path. */
  joinProblem(unknown: string): string | undefined {
    if (this.#fault.current !== undefined)
      return `the node cannot set up the mesh: ${this.#fault.current}`;
    const managers = this.#relays().filter(({ isDown }) => !isDown);
    const states = managers.map(({ number }) => this.#monitor.stateOf(number));
    if (states.length === 0 || states.includes('unknown')) return unknown;
    if (states.includes('up')) return undefined;
    const endpoints = managers.map(({ endpoint }) => endpoint).sort();
    return `the node reaches no manager through the mesh: allow UDP port ${MESH_PORT} between it and ${endpoints.join(', ')}`;
  }

  async peers(): Promise<MeshPeerStatus[]> {
    const [measured] = await Promise.all([this.#deps.device.measure(), this.#mtus.refresh()]);
    const names = new Map(this.#members.map(({ hostname, mesh }) => [mesh, hostname]));
    const relays = this.#relays();
    return this.#members.map(({ hostname, mesh }) => {
      const relay = this.#own && relayBetween(this.#own, mesh, relays);
      const hop = relay ?? mesh;
      const { handshakeAtMs, reportedMtu = Infinity } = measured.get(hop.key) ?? {};
      const mtu = this.#mtus.mtuOf(hop.number);
      return {
        hostname,
        endpoint: endpointOf(this.#own, mesh, this.#withoutPrivatePath),
        state: mesh.isDown ? 'node-down' : this.#monitor.stateOf(hop.number),
        ...(mesh.isDown && { downAddresses: [mesh.endpoint, meshAddress(mesh)] }),
        relay: relay && names.get(relay),
        handshakeAgeMs: handshakeAtMs && this.#deps.clock.now() - handshakeAtMs,
        mtu: mtu && Math.min(mtu, reportedMtu),
      };
    });
  }

  async remove(): Promise<void> {
    await this.close();
    await this.#deps.device.remove();
  }

  async close(): Promise<void> {
    this.#stop.abort();
    this.#keyTimer?.cancel();
    await this.#probing;
    this.#deps.device.close();
  }

  /** Delays the first handshakes until the peers have received this node's key. */
  #followKey(key: string, own: MeshHost): void {
    if (key !== this.#key) {
      this.#key = key;
      this.#keyTimer?.cancel();
      this.#keyTimer = undefined;
      // A key that the managers already distribute is that of a device from before a restart.
      this.#isKeySpread = key === own.key;
      this.#monitor.setPeers(new Map());
    }
    if (this.#isKeySpread || key !== own.key) return;
    this.#keyTimer ??= this.#deps.clock.after(KEY_SPREAD_MS, () => {
      this.#isKeySpread = true;
      this.#deps.requestApply();
    });
  }

  /**
   * Probes the managers between the rounds, because the admission of a new node waits for these paths. A manager that has
   * completed a handshake already has this node's key. Lost probes count only in the rounds, which measure the timeout.
   */
  async #probeManagers(): Promise<void> {
    const { device } = this.#deps;
    const own = this.#own;
    if (!own?.isJoining || this.#fault.current !== undefined) return;
    const unknown = this.#relays().filter(
      ({ number, isDown }) => !isDown && this.#monitor.stateOf(number) === 'unknown',
    );
    if (unknown.length === 0) return;
    const connected = this.#isKeySpread ? undefined : await device.connectedPeers();
    const due = unknown.filter(({ key }) => connected?.has(key) ?? true);
    const probes = due.map(async ({ number }) => {
      const isAnswered = await device.probe(own.number, number, PROBE_INTERVAL_MS);
      if (isAnswered && this.#monitor.record(number, true)) this.#pathChanged(number);
    });
    await Promise.all(probes);
  }

  async #probeForever(): Promise<void> {
    const { device, clock, requestApply } = this.#deps;
    const { signal } = this.#stop;
    for (let round = 1; !signal.aborted; round++) {
      const own = this.#own;
      const due = own !== undefined && this.#isKeySpread ? this.#duePeers() : [];
      const probes = due.map(async (number) => {
        const isAnswered = await device.probe(own?.number ?? 0, number, PROBE_INTERVAL_MS);
        if (!signal.aborted && this.#monitor.record(number, isAnswered)) this.#pathChanged(number);
      });
      this.#mtus.nextRound();
      const routes = this.#updateRoutes();
      const pause = sleepOrAbort(clock, alignedMs(clock, PROBE_INTERVAL_MS), signal);
      await Promise.all([...probes, routes, pause]);
      if (own === undefined || signal.aborted) continue;
      if (round % REPAIR_ROUNDS === 0 && (this.#fault.current !== undefined || !device.exists()))
        requestApply();
      const wasIsolated = this.#isolatedRounds > 0;
      // Without a session, this node does not learn that its peers are down, so their silence confirms nothing.
      const rounds = this.#isConnected ? this.#isolatedRounds + 1 : 1;
      this.#isolatedRounds = this.#isIsolated() ? rounds : 0;
      if (this.#hasNews || wasIsolated || this.#isolatedRounds > 0) this.#publish();
    }
  }

  /**
   * Returns the peers to probe in this round. A working path needs no second probe while the overlay's probes take it. If
   * such a probe is lost, it counts as a lost probe of the mesh, so a failure is detected equally soon.
   */
  #duePeers(): number[] {
    const hasAnswered = (number: number) => {
      const nodeId = this.#directNodeIds.get(number);
      return nodeId !== undefined && this.#deps.overlay.hasJustAnswered(nodeId);
    };
    for (const number of this.#delegated) {
      if (!hasAnswered(number) && this.#monitor.record(number, false)) this.#pathChanged(number);
    }
    const due = this.#monitor.nextRound();
    this.#delegated = due.filter((number) => this.#monitor.isSteady(number) && hasAnswered(number));
    return due.filter((number) => !this.#delegated.includes(number));
  }

  /** Gives the route to each peer the MTU of its first hop. A relay applies the MTU of the second hop. */
  async #updateRoutes(): Promise<void> {
    const own = this.#own;
    if (!this.#areRoutesOutdated || own === undefined || this.#fault.current !== undefined) return;
    this.#areRoutesOutdated = false;
    const relays = this.#relays();
    const mtus = new Map<number, number>();
    for (const peer of this.#peers) {
      const mtu = this.#mtus.mtuOf((relayBetween(own, peer, relays) ?? peer).number);
      if (mtu !== undefined) mtus.set(peer.number, mtu);
    }
    try {
      await this.#deps.device.setMtus(mtus);
      this.#routeFault.succeeded();
    } catch (error) {
      this.#areRoutesOutdated = true;
      this.#routeFault.failed(error);
    }
  }

  #pathChanged(number: number): void {
    this.#hasNews = true;
    const state = this.#monitor.stateOf(number);
    this.#deps.log.debug('a direct path of the mesh has changed', { number, state });
    const peer = this.#peers.find((one) => one.number === number);
    if (state !== 'down' || peer === undefined) return;
    if (endpointOf(this.#own, peer, this.#withoutPrivatePath) === peer.endpoint) return;
    this.#deps.log.warn('the private path to a node has failed, using its advertised address', {
      address: peer.endpoint,
    });
    this.#withoutPrivatePath.add(peer.key);
    this.#deps.requestApply();
  }

  #relays(): MeshHost[] {
    return this.#peers.filter(({ isRelay }) => isRelay);
  }

  /** A manager with a single peer is not isolated, because the fault can be that peer's and one of them must serve. */
  #isIsolated(): boolean {
    const live = this.#peers.filter(({ isDown, isJoining }) => !isDown && !isJoining);
    if (live.length < (this.#own?.isRelay ? 2 : 1)) return false;
    return live.every(({ number }) => this.#monitor.stateOf(number) === 'down');
  }

  #publish(): void {
    this.#hasNews = false;
    const own = this.#own;
    if (own === undefined) return;
    const status = { report: this.#report(own), ...this.#reach() };
    if (sameValue(status, this.#status)) return;
    this.#status = status;
    this.#deps.onChange();
  }

  /** Lists only the paths that differ from what the managers have recorded, so the report is usually empty. */
  #report(own: MeshHost): MeshReport {
    const differing = (state: 'up' | 'down') =>
      this.#peers
        .filter((peer) => this.#monitor.stateOf(peer.number) === state)
        .filter((peer) => isBlocked(own, peer) === (state === 'up'))
        .map(({ number }) => number)
        .sort((a, b) => a - b);
    return {
      key: this.#key,
      phase: this.#appliedPhase,
      failed: differing('down'),
      recovered: differing('up'),
      meshProblem: this.#appliedPhase === MeshPhase.PREPARED ? this.#obstacle(own) : undefined,
    };
  }

  /** Returns the reason why traffic would be lost if this node started to send through the mesh. */
  #obstacle(own: MeshHost): string | undefined {
    if (this.#fault.current !== undefined) return `cannot set up the mesh: ${this.#fault.current}`;
    const relays = this.#relays();
    const unreached = this.#members.find(({ mesh }) => {
      const hop = relayBetween(own, mesh, relays) ?? mesh;
      return !mesh.isDown && (mesh.key === '' || this.#monitor.stateOf(hop.number) !== 'up');
    });
    return unreached && `has no path to ${unreached.hostname} on UDP port ${MESH_PORT}`;
  }

  #reach(): Pick<MeshStatus, 'problem' | 'reach'> {
    const hasPeers = this.#members.some(({ mesh }) => !mesh.isDown);
    if (this.#fault.current !== undefined) {
      const problem = `this node cannot set up the mesh: ${this.#fault.current}`;
      return { problem, reach: hasPeers ? OverlayReach.UNREACHABLE : undefined };
    }
    if (this.#isolatedRounds === 0) return { problem: undefined, reach: undefined };
    return {
      problem: `this node reaches no other node through the mesh: allow UDP port ${MESH_PORT} between the nodes`,
      reach:
        this.#isolatedRounds < ISOLATED_ROUNDS ? OverlayReach.SUSPECT : OverlayReach.UNREACHABLE,
    };
  }
}
