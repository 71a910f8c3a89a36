import { aborted } from '../../../../shared/async/abort.ts';
import { doubledMs } from '../../../../shared/async/backoff.ts';
import { sleepOrAbort } from '../../../../shared/clock.ts';
import { redactError } from '../../../../shared/csi/requests.ts';
import { messageOf } from '../../../../shared/errors.ts';
import type {
  AssignedVolume,
  VolumeLease,
  VolumeReport,
} from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import type { VolumeClaim } from '../../../../shared/gen/shoal/v1/objects.ts';
import { ClaimState } from '../../../../shared/gen/shoal/v1/storage.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import type { CsiVolumeDeps, MountRecord, MountState } from './types.ts';

type Fault = Exclude<MountState, 'mounted'>;

const RETRY_DELAYS = { firstMs: 250, lastMs: 15_000 };
/** Interval of checks while the volume waits for its containers or for the leader. */
const POLL_MS = 1_000;
/** Interval at which the file system of a mounted volume is queried. */
const CHECK_MS = 10_000;
const LEASE_TIMEOUT_MS = 5_000;
const PROBLEMS: Readonly<Record<Fault, string>> = {
  unpublished: 'the volume is no longer mounted',
  dead: 'the mount of the volume no longer works',
  unresponsive: 'the file system of the volume does not respond',
};
const WRITE_DISABLED =
  'the file system of the volume has become read-only: check the kernel log, then stop its tasks to unmount it';

/** Mounts, repairs and unmounts one CSI volume as its claim requires. At most one call to the driver is in flight. */
export class NodeVolume {
  readonly #id: string;
  readonly #deps: CsiVolumeDeps;
  /** The containers that were given the path, and whose tasks have not terminated. They might not exist yet. */
  readonly #holders = new Set<string>();
  #assigned: AssignedVolume | undefined;
  #record: MountRecord | undefined;
  #isReady = false;
  #problem = '';
  #failures = 0;
  /** The number of times that the driver has mounted the volume since it last worked. */
  #mounts = 0;
  /** The file system is not queried again before this time, unless its mount is gone. */
  #checkAtMs = 0;
  #wake = new AbortController();

  constructor(id: string, record: MountRecord | undefined, deps: CsiVolumeDeps) {
    this.#id = id;
    this.#record = record;
    this.#deps = deps;
  }

  get claim(): VolumeClaim | undefined {
    return this.#assigned?.claim;
  }

  get record(): MountRecord | undefined {
    return this.#record;
  }

  assign(assigned: AssignedVolume | undefined): void {
    const { claim } = this;
    const isSameStep =
      claim?.state === assigned?.claim?.state &&
      claim?.generation === assigned?.claim?.generation &&
      sameValue(this.#assigned?.secrets, assigned?.secrets);
    this.#assigned = assigned;
    // The loop can be waiting for the driver, and a fenced writer must not wait with it.
    if (this.#record !== undefined && this.#isFenced(this.#record)) {
      this.#killUsers(this.#record).catch((error) => this.#note(error));
    }
    // A reported problem changes the claim too, which must not end the back-off.
    if (!isSameStep || this.#failures === 0) this.wake();
  }

  wake(): void {
    this.#wake.abort();
  }

  /** Checks the mount for a container that is about to use it. A container that has to wait must not delay the repair. */
  async verify(containerId: string): Promise<void> {
    const { record } = this;
    if (this.#isReady && record !== undefined) {
      const { mounter } = this.#deps;
      const [state, device] = [await mounter.stateOf(record), await mounter.deviceOf(record)];
      const isLost = state !== 'mounted' || device !== record.device;
      if (isLost && record === this.#record && this.#isReady) {
        this.#markLost(state === 'mounted' ? 'unpublished' : state);
        this.wake();
      }
    }
    if (!('path' in this.mountpoint()) && this.#holders.delete(containerId)) this.wake();
  }

  mountpoint(): Readonly<{ path: string } | { waiting: string }> {
    const { claim, record } = this;
    if (claim?.state === ClaimState.PENDING_PUBLISH)
      return { waiting: claim.problem || 'waiting for the driver to attach the volume' };
    const isUsable =
      this.#isReady &&
      claim?.state === ClaimState.PUBLISHED &&
      claim.generation === record?.generation &&
      (claim.leaseMs === 0 || this.#deps.watchdog.state(this.#id) === 'armed');
    return isUsable ? { path: record.target } : { waiting: this.#problem };
  }

  hold(containerId: string): void {
    if (this.claim?.leaseMs) this.#deps.watchdog.addUser(this.#id, containerId);
    this.#holders.add(containerId);
  }

  async release(containerId: string): Promise<void> {
    if (!this.#holders.delete(containerId) || this.#record === undefined) return;
    this.wake();
    const running = await this.#deps.containersUsing(this.#record.target);
    if (!running.includes(containerId)) this.#deps.watchdog.removeUser(this.#id, containerId);
  }

  /** Runs until the volume is neither claimed nor mounted, and then calls `onIdle` without yielding. */
  async run(signal: AbortSignal, onIdle: () => void): Promise<void> {
    while (!signal.aborted) {
      if (this.claim === undefined && this.#record === undefined) return onIdle();
      this.#wake = new AbortController();
      let delayMs: number | undefined;
      try {
        delayMs = await this.#reconcile();
        this.#failures = 0;
      } catch (error) {
        this.#failures += 1;
        delayMs = doubledMs(this.#failures, RETRY_DELAYS);
        this.#note(error);
        await this.#reportProblem().catch((failure) =>
          this.#deps.log.debug('cannot report a volume', { error: messageOf(failure) }),
        );
      }
      this.#deps.onChange();
      const wake = AbortSignal.any([signal, this.#wake.signal]);
      if (delayMs === undefined) await aborted(wake);
      else await sleepOrAbort(this.#deps.clock, delayMs, wake);
    }
  }

  /** Makes one step. Returns the delay before the next step, or undefined to wait for a change. */
  async #reconcile(): Promise<number | undefined> {
    const { mounter, watchdog } = this.#deps;
    const assigned = this.#assigned;
    const { claim, record } = this;
    if (record !== undefined) {
      // A restored backup can have the claim from before the attachment, which the leader then repeats.
      if (claim?.generation === record.generation && claim.state === ClaimState.PENDING_PUBLISH)
        return undefined;
      const mustKill = this.#isFenced(record) || watchdog.state(this.#id) === 'expired';
      if (mustKill || claim?.state !== ClaimState.PUBLISHED) return this.#unmount(record, mustKill);
    }
    if (assigned === undefined || claim === undefined) return 0;
    if (claim.state === ClaimState.PENDING_NODE_UNPUBLISH) {
      await this.#report(claim, { $case: 'unpublished', value: true });
      return POLL_MS;
    }
    if (claim.state !== ClaimState.PUBLISHED) return undefined;
    if (!record?.published) return this.#mount(assigned, claim);
    if (this.#needsLease(claim)) await this.#authorize(record, claim);
    const device = await mounter.deviceOf(record);
    const state = await this.#stateOf(record, device);
    // The claim can have changed meanwhile, and a starting task can have found a fault.
    if (this.#hasAdvanced(claim) || this.#checkAtMs === 0) return 0;
    if (state !== 'mounted') return this.#repair(assigned, claim, record, state);
    if (device === undefined) return 0;
    if (device !== record.device) return this.#adoptDevice(record, claim, device);
    this.#isReady = true;
    this.#mounts = 0;
    this.#deps.onChange();
    const bytes = assigned.volume?.info?.nodeExpansionBytes ?? 0;
    if (bytes > claim.expandedBytes) {
      await mounter.expand(record, assigned, bytes);
      await this.#report(claim, { $case: 'expandedBytes', value: bytes });
    }
    // Tasks can still read such a volume, so it is only reported.
    const isWriteDisabled = await mounter.isWriteDisabled(record);
    if (!this.#isReady) return 0;
    if (isWriteDisabled) this.#note(WRITE_DISABLED);
    else this.#problem = '';
    await this.#reportProblem();
    return claim.leaseMs > 0 ? POLL_MS : CHECK_MS;
  }

  async #mount(assigned: AssignedVolume, claim: VolumeClaim): Promise<number> {
    const { mounter } = this.#deps;
    const driver = assigned.volume?.spec?.driver ?? '';
    const record =
      this.#record ??
      (await this.#save({
        ...mounter.pathsOf(driver, this.#id),
        driver,
        driverVolumeId: assigned.volume?.info?.volumeId ?? '',
        generation: claim.generation,
        published: false,
      }));
    await this.#authorize(record, claim);
    await mounter.mount(record, assigned);
    const device = await mounter.deviceOf(record);
    await this.#save({ ...record, published: true, ...(device && { device }) });
    this.#checkAtMs = 0;
    return this.#delayAfterMount();
  }

  /** Backs off if the driver keeps creating mounts that do not work. */
  #delayAfterMount(): number {
    this.#mounts += 1;
    return this.#mounts === 1 ? 0 : doubledMs(this.#mounts, RETRY_DELAYS);
  }

  async #stateOf(record: MountRecord, device: string | undefined): Promise<MountState> {
    const { mounter, clock } = this.#deps;
    const isSame = device !== undefined && device === record.device;
    if (isSame && clock.monotonicMs() < this.#checkAtMs) return 'mounted';
    this.#checkAtMs = clock.monotonicMs() + CHECK_MS;
    return mounter.stateOf(record);
  }

  #markLost(state: Fault): void {
    this.#isReady = false;
    this.#checkAtMs = 0;
    // After a failure, the problem is the reason for which the repair does not succeed.
    if (this.#failures === 0) this.#note(PROBLEMS[state]);
  }

  /**
   * Restores a lost mount. The steps are undone before they are repeated, because the driver can still list the volume as
   * published, as after a reboot.
   */
  async #repair(
    assigned: AssignedVolume,
    claim: VolumeClaim,
    record: MountRecord,
    state: Fault,
  ): Promise<number> {
    const { mounter } = this.#deps;
    this.#markLost(state);
    await this.#reportProblem();
    if (state === 'unresponsive') return CHECK_MS;
    // No container is killed while the managers are unreachable, because nothing would replace it.
    await this.#confirm(claim);
    const running = await this.#deps.containersUsing(record.target);
    if (state === 'dead' || assigned.volume?.spec?.access?.block || running.length === 0)
      return this.#unmount(record, true);
    // Running containers keep their own mounts, but one that is about to start would get the empty target directory.
    if ([...this.#holders].some((id) => !running.includes(id))) return POLL_MS;
    await mounter.unpublish(record);
    await this.#authorize(record, claim);
    await mounter.mount(record, assigned);
    return this.#delayAfterMount();
  }

  /** Records the mounted file system. Containers that have an earlier one would not share its cache or its server. */
  async #adoptDevice(record: MountRecord, claim: VolumeClaim, device: string): Promise<number> {
    if (record.device !== undefined) {
      this.#isReady = false;
      await this.#confirm(claim);
      await this.#killUsers(record);
    }
    await this.#save({ ...record, device });
    return 0;
  }

  #needsLease(claim: VolumeClaim): boolean {
    return claim.leaseMs > 0 && this.#deps.watchdog.state(this.#id) !== 'armed';
  }

  /** Throws unless the node has the attachment and, if the claim requires one, a lease that the watchdog monitors. */
  async #authorize(record: MountRecord, claim: VolumeClaim): Promise<void> {
    const { watchdog } = this.#deps;
    const startMs = watchdog.uptimeMs();
    const lease = await this.#confirm(claim);
    if (!this.#needsLease(claim)) return;
    if (lease === undefined) throw new Error('the managers did not grant a lease for the volume');
    await watchdog.arm(this.#id, record, startMs + lease.leaseMs);
  }

  /**
   * Throws unless a manager confirms the claim, and returns its lease. The assignments of a node that has lost its session
   * can be outdated, and a mount can be missing because the node was fenced.
   */
  async #confirm({ generation }: VolumeClaim): Promise<VolumeLease | undefined> {
    const { leases, published } = await this.#deps.renewLeases(LEASE_TIMEOUT_MS);
    if (published !== undefined && published.generations[this.#id] !== generation)
      throw new Error('the volume is no longer attached to this node');
    return leases.find((lease) => lease.volumeId === this.#id && lease.generation === generation);
  }

  #hasAdvanced({ state, generation }: VolumeClaim): boolean {
    return this.claim?.state !== state || this.claim.generation !== generation;
  }

  async #unmount(record: MountRecord, mustKill: boolean): Promise<number> {
    this.#isReady = false;
    if (mustKill) await this.#killUsers(record);
    if (this.#holders.size > 0 || (await this.#deps.containersUsing(record.target)).length > 0) {
      this.#problem ||= 'waiting for the containers that use the volume to exit';
      return POLL_MS;
    }
    await this.#deps.mounter.unmount(record);
    await this.#deps.watchdog.disarm(this.#id);
    await this.#save(undefined);
    this.#problem = '';
    return 0;
  }

  /** Reports whether the managers have taken the volume from this node without its cooperation. */
  #isFenced(record: MountRecord): boolean {
    const { claim } = this;
    // The generation is lower if the cluster was restored from a backup.
    return (
      claim?.generation !== record.generation ||
      claim.state === ClaimState.PENDING_CONTROLLER_UNPUBLISH
    );
  }

  async #killUsers(record: MountRecord): Promise<void> {
    const containers = await this.#deps.containersUsing(record.target);
    if (this.#record?.generation !== record.generation) return;
    const kill = (container: string) => {
      this.#deps.log.warn('killing a container because this node has lost its volume', {
        volume: this.#id,
        container,
      });
      return this.#deps.kill(container);
    };
    await Promise.all(containers.map(kill));
  }

  async #save<T extends MountRecord | undefined>(record: T): Promise<T> {
    await this.#deps.save(this.#id, record);
    this.#record = record;
    return record;
  }

  #note(error: unknown): void {
    const problem = redactError(messageOf(error), this.#assigned?.secrets ?? {});
    if (problem !== this.#problem)
      this.#deps.log.warn('a CSI volume has a problem', { volume: this.#id, error: problem });
    this.#problem = problem;
  }

  async #reportProblem(): Promise<void> {
    const { claim } = this;
    if (claim === undefined || claim.problem === this.#problem) return;
    await this.#report(claim, { $case: 'problem', value: this.#problem });
  }

  #report({ generation }: VolumeClaim, result: VolumeReport['result']): Promise<void> {
    return this.#deps.report({ volumeId: this.#id, generation, result });
  }
}
