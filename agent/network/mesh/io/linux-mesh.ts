import { createSocket } from 'node:dgram';
import { connect, isIPv6 } from 'node:net';
import { finishAll } from '../../../../shared/async/finish-all.ts';
import { type Clock, sleep } from '../../../../shared/clock.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import type { Log } from '../../../../shared/log.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { splitHostPort } from '../../../../shared/model/network/host-port.ts';
import { MESH_PORT, meshAddress, probeAddress } from '../../../../shared/model/network/mesh.ts';
import { MESH_LINKS } from '../../kernel/firewalls.ts';
import { removeFromFirewalls } from '../../kernel/io/firewalls.ts';
import { hasLink, hasTool } from '../../kernel/io/network-features.ts';
import { run } from '../../kernel/io/run.ts';
import {
  configure,
  createDevice,
  newKey,
  runOrThrow,
  untilExited,
} from '../../kernel/io/wireguard-device.ts';
import { KEEPALIVE_SECONDS, WIREGUARD_OVERHEAD_BYTES } from '../../model/encryption.ts';
import type { Mesh, MeshHooks } from '../../model/mesh.ts';
import { MESH_FALLBACK_METRIC, MESH_LINK, MESH_TABLE, PROBE_PORT } from '../../model/names.ts';
import {
  type DeviceSettings,
  type MeshDevice,
  MeshNode,
  type OverlayProbes,
  type PeerMeasurement,
} from '../mesh.ts';
import type { ProbeResult } from '../mtu.ts';
import type { Peer } from '../paths.ts';
import { meshTable, type PeerListener } from '../table.ts';
import { SizeProbeSocket } from './size-probes.ts';

type Options = Readonly<{
  listener: PeerListener | undefined;
  subnet: string;
  overlay: OverlayProbes;
  clock: Clock;
  log: Log;
}>;
/** A peer as it was configured. `endpoint` is undefined if WireGuard has an endpoint that this process did not set. */
type Configured = Readonly<{
  endpoint: string | undefined;
  allowedIps: string;
  keepalive: boolean;
}>;

/**
 * Without the device, this route keeps packets for the mesh off the default route, even if nftables is flushed.
 * systemd-networkd deletes other programs' routes that have no device, unless their protocol is `kernel`.
 */
const fallbackRoute = (subnet: string) => `blackhole ${subnet} metric ${MESH_FALLBACK_METRIC}`;
const REMOVALS_PER_COMMAND = 100;
/** WireGuard's header and authentication tag. */
const WIREGUARD_FRAME_BYTES = 32;
/** Time for a router to answer a packet that is too large. */
const PATH_MTU_WAIT_MS = 300;

export function openMesh(options: Options, hooks: MeshHooks): Mesh {
  return new MeshNode({ ...options, ...hooks, device: new LinuxMeshDevice(options) });
}

/** The private key exists only in the device, so it survives a restart of shoald but not a reboot. */
class LinuxMeshDevice implements MeshDevice {
  readonly #options: Options;
  #settings: DeviceSettings | undefined;
  #publicKey = '';
  #peers = new Map<string, Configured>();
  #sizeProbes: SizeProbeSocket | undefined;
  /** The MTUs of the routes to single nodes, by address. Undefined if they must be read from the kernel. */
  #routeMtus: Map<string, number> | undefined;

  constructor(options: Options) {
    this.#options = options;
  }

  exists(): boolean {
    return hasLink(MESH_LINK);
  }

  async connectedPeers(): Promise<Set<string>> {
    const { peers } = await readDevice();
    return new Set(peers.flatMap(({ key, handshakeAtMs }) => (handshakeAtMs ? key : [])));
  }

  async prepare(settings: DeviceSettings, verify: boolean): Promise<string> {
    if (!verify && sameValue(settings, this.#settings)) return this.#publicKey;
    const { listener, subnet, clock, log } = this.#options;
    this.#settings = undefined;
    const route = ['route', 'replace', ...fallbackRoute(subnet).split(' '), 'proto', 'kernel'];
    // A new device carries nothing until it has its addresses and its key, so it need not wait for its filters.
    await finishAll([
      runOrThrow('nft', ['-f', '-'], meshTable(settings, listener, subnet)),
      runOrThrow('ip', route),
      this.#createDevice(),
    ]);
    const [dump] = await finishAll([readDevice(), this.#setAddresses(settings)]);
    this.#routeMtus = undefined;
    const address = this.#probeAddress(settings.number);
    if (this.#sizeProbes?.address !== address || this.#sizeProbes.isClosed) {
      this.close();
      this.#sizeProbes = new SizeProbeSocket({ address, port: PROBE_PORT, clock, log });
    }
    this.#publicKey = dump.publicKey ?? (await this.#setNewKey());
    if (dump.port !== MESH_PORT)
      await runOrThrow('wg', ['set', MESH_LINK, 'listen-port', String(MESH_PORT)]);
    this.#peers = new Map(
      dump.peers.map(({ key, allowedIps, keepalive, handshakeAtMs }) => {
        const endpoint = this.#peers.get(key)?.endpoint ?? (handshakeAtMs ? undefined : '');
        return [key, { endpoint, allowedIps, keepalive }];
      }),
    );
    this.#settings = settings;
    return this.#publicKey;
  }

  async setPeers(peers: ReadonlyMap<string, Peer>, keepalive: boolean): Promise<void> {
    const sections = [...peers].flatMap(([key, { endpoint, allowedIps }]) => {
      const before = this.#peers.get(key);
      // Keep the endpoint that WireGuard has learned, which is the only usable one for a peer behind NAT.
      const hasMoved = before === undefined || (before.endpoint ?? endpoint) !== endpoint;
      if (!hasMoved && before.allowedIps === allowedIps && before.keepalive === keepalive)
        return [];
      return [
        '[Peer]',
        `PublicKey = ${key}`,
        ...(hasMoved ? [`Endpoint = ${endpoint}`] : []),
        `AllowedIPs = ${allowedIps}`,
        `PersistentKeepalive = ${keepalive ? KEEPALIVE_SECONDS : 0}`,
      ];
    });
    if (sections.length > 0) await configure('addconf', MESH_LINK, `${sections.join('\n')}\n`);
    const removed = [...this.#peers.keys()].filter((key) => !peers.has(key));
    while (removed.length > 0) {
      const args = removed
        .splice(0, REMOVALS_PER_COMMAND)
        .flatMap((key) => ['peer', key, 'remove']);
      await runOrThrow('wg', ['set', MESH_LINK, ...args]);
    }
    this.#peers = new Map([...peers].map(([key, peer]) => [key, { ...peer, keepalive }]));
  }

  /** The peer's kernel refuses the connection, so a path also counts as working while the peer's shoald restarts. */
  probe(from: number, to: number, timeoutMs: number): Promise<boolean> {
    return new Promise((resolve) => {
      const localAddress = this.#probeAddress(from);
      const socket = connect({ localAddress, host: this.#probeAddress(to), port: PROBE_PORT });
      const finish = (isAnswered: boolean) => {
        timer.cancel();
        socket.destroy();
        resolve(isAnswered);
      };
      // After a stall of this process, let the event loop read an answer that has arrived in the meantime.
      const timer = this.#options.clock.after(timeoutMs, () => setImmediate(finish, false));
      socket.once('connect', () => finish(true));
      socket.on('error', ({ code }: NodeJS.ErrnoException) => finish(code === 'ECONNREFUSED'));
    });
  }

  async probeSize(to: number, sizeBytes: number): Promise<ProbeResult> {
    return this.#sizeProbes?.probe(this.#probeAddress(to), sizeBytes) ?? 'silent';
  }

  async setMtus(mtus: ReadonlyMap<number, number>): Promise<void> {
    const settings = this.#settings;
    if (settings === undefined) throw new ShoalError('unavailable', 'the device is not ready');
    const before = this.#routeMtus ?? (await readRouteMtus());
    const wanted = new Map(before);
    for (const [number, mtu] of mtus) wanted.set(this.#meshAddress(number), mtu);
    const lines: string[] = [];
    for (const [address, mtu] of wanted) {
      const route = `${address}/32 dev ${MESH_LINK}`;
      if (mtu >= settings.mtu) {
        wanted.delete(address);
        if (before.has(address)) lines.push(`route del ${route}`);
      } else if (mtu !== before.get(address)) {
        lines.push(`route replace ${route} src ${this.#meshAddress(settings.number)} mtu ${mtu}`);
      }
    }
    this.#routeMtus = undefined;
    if (lines.length > 0) await runOrThrow('ip', ['-batch', '-'], `${lines.join('\n')}\n`);
    // `prepare` may have recreated the device in the meantime.
    if (this.#settings === settings) this.#routeMtus = wanted;
  }

  close(): void {
    this.#sizeProbes?.close();
  }

  async measure(): Promise<Map<string, PeerMeasurement>> {
    const deviceMtu = this.#settings?.mtu;
    if (deviceMtu === undefined) return new Map();
    const { peers } = await readDevice();
    const endpoints = peers.flatMap(({ endpoint, handshakeAtMs }) =>
      handshakeAtMs === undefined ? [] : endpoint,
    );
    const pathMtus = await this.#pathMtus(endpoints, deviceMtu + WIREGUARD_FRAME_BYTES);
    return new Map(
      peers.map(({ key, endpoint, handshakeAtMs }) => {
        const pathMtu = pathMtus.get(endpoint.host);
        return [key, { handshakeAtMs, reportedMtu: pathMtu && pathMtu - WIREGUARD_OVERHEAD_BYTES }];
      }),
    );
  }

  /** The device is removed last, because a later process detects leftovers by it. */
  async remove(): Promise<void> {
    await runOrThrow('nft', ['-f', '-'], `table ip ${MESH_TABLE}\ndelete table ip ${MESH_TABLE}\n`);
    // Only a host that listens on IPv6 has this table.
    await run('nft', ['delete', 'table', 'ip6', MESH_TABLE]);
    await removeFromFirewalls(MESH_LINKS);
    // Either of them may not exist.
    await run(
      'ip',
      ['-force', '-batch', '-'],
      `route del ${fallbackRoute(this.#options.subnet)}\nlink del ${MESH_LINK}\n`,
    );
    await untilExited(MESH_LINK, this.#options.clock);
  }

  #meshAddress(number: number): string {
    return meshAddress({ number, subnet: this.#options.subnet });
  }

  #probeAddress(number: number): string {
    return probeAddress({ number, subnet: this.#options.subnet });
  }

  async #createDevice(): Promise<void> {
    if (!hasTool('wg')) throw new ShoalError('failed-precondition', 'install wireguard-tools');
    if (this.exists()) return;
    await untilExited(MESH_LINK, this.#options.clock);
    await createDevice(MESH_LINK, this.#options.log);
  }

  async #setAddresses({ number, mtu }: DeviceSettings): Promise<void> {
    const wanted = [this.#meshAddress(number), this.#probeAddress(number)].map(
      (address) => `${address}/32`,
    );
    const listing = await runOrThrow('ip', ['-4', '-brief', 'address', 'show', 'dev', MESH_LINK]);
    const stale = listing
      .split(/\s+/)
      .filter((word) => word.includes('/') && !wanted.includes(word));
    const lines = [
      `link set ${MESH_LINK} mtu ${mtu} up`,
      ...wanted.map((address) => `address replace ${address} dev ${MESH_LINK}`),
      ...stale.map((address) => `address del ${address} dev ${MESH_LINK}`),
      `route replace ${this.#options.subnet} dev ${MESH_LINK} src ${this.#meshAddress(number)}`,
    ];
    await runOrThrow('ip', ['-batch', '-'], `${lines.join('\n')}\n`);
  }

  async #setNewKey(): Promise<string> {
    const { privateKey, publicKey } = newKey();
    await configure('addconf', MESH_LINK, `[Interface]\nPrivateKey = ${privateKey}\n`);
    return publicKey;
  }

  /**
   * Sends a datagram of the largest size to each endpoint, where WireGuard discards it. Returns the smaller MTUs that
   * routers have reported, by address.
   */
  async #pathMtus(endpoints: readonly PeerListener[], bytes: number): Promise<Map<string, number>> {
    for (const { host, port } of endpoints) {
      await using socket = createSocket(isIPv6(host) ? 'udp6' : 'udp4');
      // An endpoint that cannot be sent to has no measurement.
      await new Promise((resolve) => {
        socket.once('error', resolve).send(new Uint8Array(bytes), port, host, resolve);
      });
    }
    await sleep(this.#options.clock, PATH_MTU_WAIT_MS);
    const queries = endpoints.map(({ host }) => `route get ${host}\n`).join('');
    const { stdout } = await run('ip', ['-oneline', '-force', '-batch', '-'], queries);
    const found = [...stdout.matchAll(/^(\S+) .* mtu (\d+)/gm)];
    return new Map(found.map(([, address = '', mtu]) => [address, Number(mtu)]));
  }
}

async function readRouteMtus(): Promise<Map<string, number>> {
  const listing = await runOrThrow('ip', ['-4', '-oneline', 'route', 'show', 'dev', MESH_LINK]);
  const found = [...listing.matchAll(/^([\d.]+) .*\bmtu (\d+)/gm)];
  return new Map(found.map(([, address = '', mtu]) => [address, Number(mtu)]));
}

/** Parses `wg show dump`. The output contains the private key, which is neither returned nor logged. */
async function readDevice() {
  const dump = await runOrThrow('wg', ['show', MESH_LINK, 'dump']);
  const [[, publicKey, port] = [], ...rows] = dump
    .trim()
    .split('\n')
    .map((line) => line.split('\t'));
  const peers = rows.map(([key = '', , endpoint = '', allowed = '', handshake, , , keepalive]) => ({
    key,
    endpoint: endpoint === '(none)' ? { host: '', port: 0 } : splitHostPort(endpoint, MESH_PORT),
    allowedIps: allowed.replaceAll('/32', '').split(',').sort().join(','),
    handshakeAtMs: Number(handshake) * 1_000 || undefined,
    keepalive: keepalive !== 'off',
  }));
  return { publicKey: publicKey === '(none)' ? undefined : publicKey, port: Number(port), peers };
}
