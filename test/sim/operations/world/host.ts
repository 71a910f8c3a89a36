import type {
  Installation,
  MaintainedHost,
  MaintenanceFollower,
} from '../../../../agent/cluster/maintenance/follower.ts';
import { agentClusterInfo, updateFor } from '../../../../manager/model/nodes/agent-cluster-info.ts';
import { isShoalError } from '../../../../shared/errors.ts';
import type { NodeMaintenance } from '../../../../shared/gen/shoal/v1/maintenance.ts';
import {
  MeshReport,
  type Node,
  NodeDescription,
  type WrittenVolume,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { silentLog } from '../../../../shared/log.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { SHOAL_VERSION } from '../../../../shared/version.ts';
import { FEATURES } from '../../../../shared/version-gates/table.ts';
import { writesOf } from './contents.ts';
import { Disk, FILE_SERVER } from './disk.ts';
import type { Environment } from './environment.ts';
import { rootDigest } from './outside.ts';
import { storageOf } from './storage.ts';
import { Tasks } from './tasks.ts';

/** Only some proxies start this slowly, because the wait for them would hide a plan that omits its other waits. */
const SLOW_PROXY_START_MS = 4_000;
const RETRY_MS = 200;

/** A machine with a power supply, a network link, an installer and an agent. Its maintenance follower is real. */
export class Host implements MaintainedHost {
  readonly id: string;
  /** Empty for a worker. */
  readonly raftId: string;
  /** The address of a manager in the Raft configuration. */
  address = '';
  readonly disk = new Disk();
  readonly tasks: Tasks;
  /** Changes with each `describe`, and with each report of the follower. */
  description: NodeDescription;
  boots = 0;
  /** Number of reboots that the follower has requested. */
  reboots = 0;
  /** The attempts for which an installer was started, with repetitions. */
  readonly installs: string[] = [];
  /** Undefined while the daemon is not running. */
  follower: MaintenanceFollower | undefined;
  /** When the daemon last connected or disconnected. */
  changedAtMs = Number.NEGATIVE_INFINITY;
  /** When the daemon's proxy has its routes. */
  proxyReadyAtMs = 0;
  isOn = true;
  isLinked = true;
  isDead = false;
  /** While set, a manager takes no part in Raft, although its agent stays connected. */
  isCutFromRaft = false;
  /** True once the host has lost its power or its link by a fault. */
  hasFailed = false;
  /** True if the host and its disk are permanently lost. */
  isDestroyed = false;
  /** True if the host has disappeared before its first session. */
  hasAbandonedJoin = false;
  /** While set, downloads, installations and reboots fail. */
  isBroken = false;
  canPull = true;
  /** Additional time that a reboot takes. */
  bootMs = 0;
  needsReboot = true;
  refusals: Record<string, string> = {};
  /** Whether the agent reports what its disk holds. */
  reportsContents = false;
  readonly #world: Environment;
  readonly #installations = new Map<string, Installation>();
  #hasPackage = false;
  #isWaking = false;
  #isReporting = false;
  #followed: unknown;

  constructor(world: Environment, id: string, raftId: string) {
    this.#world = world;
    this.id = id;
    this.raftId = raftId;
    this.tasks = new Tasks(world, this);
    this.description = NodeDescription.fromPartial({
      hostname: id,
      platform: { architecture: 'x86_64', os: 'linux' },
      resources: { nanoCpus: 4e9, memoryBytes: 8 * 2 ** 30 },
      plugins: ['Network/overlay', 'Volume/local', 'Log/json-file'],
      dataPathAddress: `192.0.2.${Number(id.slice(1)) + 1}`,
      imagePort: 2378,
      shoalVersion: SHOAL_VERSION,
      features: [...FEATURES],
      networkFeatures: ['encrypted'],
      storage: storageOf(id),
      fileServers: { paths: [FILE_SERVER] },
    });
  }

  get isManager(): boolean {
    return this.raftId !== '';
  }

  get hasDaemon(): boolean {
    return this.follower !== undefined;
  }

  get isConnected(): boolean {
    return this.follower !== undefined && this.isLinked;
  }

  get isVoting(): boolean {
    return this.isConnected && !this.isCutFromRaft;
  }

  describe(change: Partial<NodeDescription> = {}): void {
    this.description = { ...this.description, ...change, maintenance: this.follower?.report };
    this.#world.clock.after(this.#world.delayMs(), () => this.#world.sendDigest());
  }

  /** Reports the changes of what the disk holds. */
  reportStorage(): void {
    const { disk, description } = this;
    const contents = this.reportsContents ? this.#world.contentsOf(this) : undefined;
    if (contents && !sameValue(contents, description.contents)) this.describe({ contents });
    if (!disk.checksWrites) return;
    const [writes, { written, unwritten }] = [writesOf(disk), description];
    if (!sameValue(writes, { written, unwritten })) this.describe(writes);
  }

  /** Returns whether the host has the image afterwards. */
  pull(image: string): boolean {
    if (this.canPull) this.disk.images.add(image);
    return this.disk.images.has(image);
  }

  /** Makes the agent read its assignments and send its reports, after a network delay. */
  wake(delayMs = this.#world.delayMs()): void {
    if (this.#isWaking) return;
    this.#isWaking = true;
    this.#world.clock.after(delayMs, () => {
      this.#isWaking = false;
      this.#sync();
    });
  }

  async state() {
    const { id, boots, needsReboot, refusals } = this;
    return { bootId: `${id}/${boots}`, needsReboot, refusals };
  }

  /** Makes the daemon report changes of `refusals` and `needsReboot`. */
  async refresh(): Promise<void> {
    await this.follower?.refresh();
    this.describe();
  }

  async download(): Promise<void> {
    await new Promise<void>((resolve) => this.#after(200, 1_500, resolve));
    if (this.isBroken) throw new Error('the download failed');
    this.#hasPackage = true;
  }

  async installation({ attempt }: NodeMaintenance): Promise<Installation> {
    return this.#installations.get(attempt) ?? 'absent';
  }

  async startInstallation({ attempt, version }: NodeMaintenance): Promise<void> {
    if (!this.#hasPackage) throw new Error('the package is missing');
    this.installs.push(attempt);
    this.#installations.set(attempt, 'running');
    const { boots } = this;
    this.#after(100, 1_000, () => {
      if (this.boots !== boots || !this.isOn) return;
      const error = this.isBroken ? 'the installation failed' : '';
      if (error === '') this.description = { ...this.description, shoalVersion: version };
      for (const observer of this.#world.observers) observer.restarting?.(this, 'upgrade');
      this.restartDaemon(500, 5_000, () =>
        this.#after(0, 500, () => this.#installations.set(attempt, { error })),
      );
    });
  }

  async reboot(): Promise<void> {
    if (this.isBroken) throw new Error('the reboot failed');
    if (!this.isOn) return;
    this.reboots += 1;
    for (const observer of this.#world.observers) observer.restarting?.(this, 'reboot');
    this.#powerOff();
    this.#after(this.bootMs + 1_000, this.bootMs + 6_000, () => this.#boot());
  }

  async removeFiles(ageMs: number): Promise<void> {
    if (ageMs === 0) this.#hasPackage = false;
  }

  async startDaemon(): Promise<void> {
    if (!this.isOn || this.follower !== undefined) return;
    const { code, clock, random } = this.#world;
    this.proxyReadyAtMs = clock.monotonicMs() + (random.chance(0.3) ? SLOW_PROXY_START_MS : 0);
    const follower = new code.MaintenanceFollower({
      host: this,
      isProxySettled: () => clock.monotonicMs() >= this.proxyReadyAtMs,
      onChange: () => this.describe(),
      clock,
      log: silentLog,
    });
    await follower.refresh();
    if (!this.isOn) return follower.close();
    this.follower = follower;
    this.#followed = undefined;
    this.tasks.daemonStarted();
    this.describe(this.disk.checksWrites ? writesOf(this.disk) : {});
    this.#connectionChanged();
  }

  restartDaemon(minMs: number, maxMs: number, onStart: () => void = () => undefined): void {
    this.stopDaemon();
    this.#after(minMs, maxMs, () => this.#world.watch(this.startDaemon().then(onStart)));
  }

  stopDaemon(): void {
    if (this.follower === undefined) return;
    this.follower.close();
    this.follower = undefined;
    this.tasks.daemonStopped();
    this.#connectionChanged();
  }

  /** Cuts the link. The containers keep running and writing. */
  partition(): void {
    this.hasFailed = true;
    this.isLinked = false;
    this.#connectionChanged();
  }

  die(): void {
    this.isDead = true;
    this.hasFailed = true;
    this.#powerOff();
  }

  destroy(): void {
    this.isDestroyed = true;
    this.die();
  }

  abandonJoin(): void {
    this.hasAbandonedJoin = true;
    this.#powerOff();
  }

  /** Ends the faults of the power supply, the link and the installer. */
  repair(): void {
    if (this.isDestroyed) return;
    this.isBroken = false;
    if (!this.isLinked) {
      this.isLinked = true;
      this.#connectionChanged();
    }
    this.powerOn();
  }

  /** Ends a power loss, but not a partition. */
  powerOn(): void {
    if (!this.isDead || this.isDestroyed) return;
    this.isDead = false;
    this.#boot();
  }

  #sync(): void {
    const world = this.#world;
    const { store, leader } = world;
    const node = store.get('node', this.id);
    if (!this.isConnected || leader === undefined || node === undefined) return;
    const plan = store.cluster()?.maintenance?.plan;
    const order = `${node.maintenance?.attempt} ${node.maintenance?.phase} ${plan?.id} ${plan?.state}`;
    if (order !== this.#followed) this.follower?.update(updateFor(node, agentClusterInfo(store)));
    this.#followed = order;
    this.#applySettings(node);
    const reports = this.tasks.sync();
    this.reportStorage();
    // The managers commit the status of a task only after the report of the volume that its node has named.
    const stored = node.description?.written?.volumes ?? [];
    const isStored = ({ name, origin }: WrittenVolume) =>
      !origin || stored.some((one) => one.name === name);
    if (!(this.description.written?.volumes ?? []).every(isStored)) return;
    const releases = world.storage.releasesOf(this);
    if (this.#isReporting || reports.length + releases.length === 0) return;
    this.#isReporting = true;
    const sent = Promise.all([leader.writer.write(reports), ...releases.map((send) => send())]);
    const ended = (delayMs?: number) => {
      this.#isReporting = false;
      this.wake(delayMs);
    };
    world.watch(
      sent.then(
        () => ended(),
        (error: unknown) => {
          if (!isShoalError(error)) throw error;
          ended(RETRY_MS);
        },
      ),
    );
  }

  /** Reports that the agent has applied the phase of the mesh, and has a certificate of the next root. */
  #applySettings({ mesh }: Node): void {
    const { description } = this;
    if (mesh?.phase !== description.mesh?.phase)
      this.describe({ mesh: mesh && MeshReport.fromPartial({ key: this.id, phase: mesh.phase }) });
    const next = this.#world.store.cluster()?.rootCa?.rotation?.certificatePem;
    const issuerDigest = next && rootDigest(next);
    if (issuerDigest && issuerDigest !== description.tls?.issuerDigest)
      this.describe({ tls: { issuerDigest, rootDigests: [issuerDigest], keyDigest: '' } });
  }

  #connectionChanged(): void {
    this.changedAtMs = this.#world.nowMs;
    this.#world.connectionChanged(this);
    this.wake();
  }

  #powerOff(): void {
    this.stopDaemon();
    if (!this.isOn) return;
    this.isOn = false;
    this.tasks.losePower();
    for (const [attempt, state] of this.#installations)
      if (state === 'running') this.#installations.delete(attempt);
  }

  #boot(): void {
    if (this.isDead || this.isOn) return;
    this.isOn = true;
    this.boots += 1;
    this.needsReboot = false;
    this.#world.watch(this.startDaemon());
  }

  #after(minMs: number, maxMs: number, run: () => void): void {
    const { clock, random } = this.#world;
    clock.after(random.between(minMs, maxMs), run);
  }
}
