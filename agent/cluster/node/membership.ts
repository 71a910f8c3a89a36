import { within } from '../../../shared/async/within.ts';
import { sleep } from '../../../shared/clock.ts';
import { isShoalError, messageOf, ShoalError } from '../../../shared/errors.ts';
import { BackupMessage, type ClusterInfo } from '../../../shared/gen/shoal/v1/control.ts';
import type { VolumeUsers } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import { type Network, NodeAvailability } from '../../../shared/gen/shoal/v1/objects.ts';
import {
  certExpiryMs,
  DEFAULT_CLUSTER_SPEC,
  newAddressPools,
  newClusterSpec,
  newDataPathPort,
} from '../../../shared/model/cluster/cluster-spec.ts';
import {
  chooseClusterRanges,
  chooseNodeRanges,
} from '../../../shared/model/network/address-ranges.ts';
import { joinHostPort, splitHostPort } from '../../../shared/model/network/host-port.ts';
import type { TlsIdentity } from '../../../shared/pki/identity.ts';
import { parseJoinToken } from '../../../shared/pki/join-token.ts';
import { parseUnlockKey } from '../../../shared/pki/unlock-key.ts';
import {
  CONTROL_PORT,
  DATA_PATH_PORT,
  type ManagerMode,
  type MovedPeers,
} from '../../../shared/process/manager-start.ts';
import { ReasonError } from '../../../shared/reasons/error.ts';
import { LOCKED, NOT_A_MANAGER } from '../../api/engine/swarm-messages.ts';
import type {
  Handover,
  InitRequest,
  JoinRequest,
  LocalNodeStatus,
  Membership,
  ReaddressRequest,
  RestoreRequest,
} from '../../api/engine/types.ts';
import { StartLimit } from '../../host/process/start-limit.ts';
import type { FoundImage } from '../../image/found-image.ts';
import {
  addressesOf,
  type HostAddresses,
  type NodeAddresses,
  readdressed,
  requestedAddresses,
  withCurrentAddress,
} from './addresses.ts';
import { readBackup } from './backup.ts';
import type { IncarnationKeeper } from './incarnation.ts';
import type { Enrolment, Member, MembershipDeps } from './membership-ports.ts';
import { leaveRefusal } from './quorum.ts';
import { type NodeRecord, UNKNOWN_NODE, withAdvertised } from './record.ts';

const ALREADY_IN_SWARM =
  'This node is already part of a swarm. Use "docker swarm leave" to leave this swarm and join another one.';
const NOT_ACTIVE = 'this node is not part of a swarm, or is locked';
const NOT_LOCKED = 'swarm is not locked';
const INVALID_KEY = 'swarm could not be unlocked: invalid key provided';
const UNLOCK_TIMEOUT_MS = 10_000;
const RESIGN_TIMEOUT_MS = 10_000;
const DEMOTE_TIMEOUT_MS = 10_000;
const HANDOVER_TIMEOUT_MS = 600_000;
const HANDOVER_RETRY_MS = 1_000;
const BUSY =
  'another init, join or leave operation is in progress on this node: try again after it finishes';

/** Marks the errors of a join after which a client can try again, because this node is busy, or the managers are absent or have no leader. */
function withJoinReason(cause: unknown): unknown {
  if (!isShoalError(cause, 'unavailable') && !isShoalError(cause, 'unknown-outcome')) return cause;
  const { code, message } = cause as ShoalError;
  return new ReasonError(code, { code: 'join-unanswered', error: message }, { cause });
}

/** Creates, joins and leaves clusters on behalf of this host. Only one such operation runs at a time. */
export class NodeMembership implements Membership {
  readonly #deps: MembershipDeps;
  #member: Member | undefined;
  #locked: NodeRecord | undefined;
  #state: LocalNodeStatus['localState'] = 'inactive';
  #damage: string | undefined;
  #busy = false;
  #handover: AbortController | undefined;
  #clone: AbortController | undefined;

  constructor(deps: MembershipDeps) {
    this.#deps = deps;
  }

  get member(): Member | undefined {
    return this.#member;
  }

  /** Resumes the saved membership when the daemon starts. `movedPeers` has the managers' new addresses by node id. */
  async resume(record: NodeRecord, identity: TlsIdentity, movedPeers?: MovedPeers): Promise<void> {
    const { store, stopManager, openIncarnation, log } = this.#deps;
    const remotes = record.managers.map(({ address }) => address);
    const { keeper, close } = await openIncarnation(record, identity);
    const before = keeper.observed;
    const verdict = await keeper.check(new AbortController().signal).finally(close);
    const moved = withCurrentAddress(record, this.#host(), log, { before, now: keeper.observed });
    if (verdict === 'clone') return this.#standDown(moved, keeper, close);
    // A manager that outlived the daemon still has the old address or log.
    if (moved.advertiseAddress !== record.advertiseAddress || verdict === 'rejoin')
      await stopManager();
    if (moved !== record) await store.saveRecord(moved);
    if (verdict === 'rejoin') {
      await store.clearManager();
      await keeper.rejoined();
    }
    const mode = { kind: 'run', remotes, ...(movedPeers && { movedPeers }) } as const;
    this.#member = await this.#deps.startMember(moved, identity, mode);
    this.#state = 'active';
  }

  /** A clone never takes over by itself, because the original can be merely rebooting, and has the newer data. */
  async #standDown(
    record: NodeRecord,
    keeper: Pick<IncarnationKeeper, 'announceClone'>,
    close: () => void,
  ) {
    const { store, hostname, log } = this.#deps;
    this.#damage = `This server is a clone: another one with the identity of node ${record.nodeId} was running. Run "shoal node leave --force" here, and add this server as a new node. To use it instead of the other server, power that one off for good, remove ${store.incarnationFile}, and restart shoald.`;
    this.#state = 'error';
    log.error(this.#damage);
    await this.#deps.stopManager();
    await this.#deps.removeTasks(record);
    this.#clone = new AbortController();
    const { host } = splitHostPort(record.advertiseAddress, CONTROL_PORT);
    void keeper.announceClone(hostname, host, this.#clone.signal).finally(close);
  }

  /** Stops the cluster's components and starts them again. Containers keep running. */
  restart(change = (record: NodeRecord) => record, movedPeers?: MovedPeers): Promise<void> {
    return this.#exclusively(async () => {
      const member = this.#member;
      if (member === undefined) throw new ShoalError('unavailable', this.#damage ?? NOT_ACTIVE);
      const [record, identity] = [change(member.record), member.identity.current()];
      await member.close();
      this.#member = undefined;
      try {
        await this.#deps.store.saveRecord(record);
        await this.resume(record, identity, movedPeers);
      } catch (error) {
        this.#damage = `the cluster's components did not start again: ${messageOf(error)}. Restart shoald`;
        this.#state = 'error';
        throw error;
      }
    }, true);
  }

  readdress({ advertiseAddress, managers }: ReaddressRequest): Promise<void> {
    return this.restart(
      (record) => readdressed(record, advertiseAddress, managers, this.#host()),
      managers,
    );
  }

  async isFollowingLeader(signal: AbortSignal): Promise<boolean> {
    return (await this.#member?.isFollowingLeader(signal)) ?? false;
  }

  /** Enters the locked state at startup when the TLS key is encrypted. The node then waits for `unlock`. */
  lock(record: NodeRecord): void {
    this.#locked = record;
    this.#state = 'locked';
  }

  /** Enters the error state at startup when a membership file is damaged. Only a forced `leave` is then possible. */
  damaged(message: string): void {
    this.#deps.log.error('cannot rejoin the swarm: the membership state is corrupt', {
      error: message,
    });
    this.#damage = message;
    this.#state = 'error';
  }

  /** Unlocks the node. `key` has the format that `swarm unlock-key` prints. */
  unlock(key: string, signal: AbortSignal): Promise<void> {
    return this.#exclusively(async () => {
      const record = this.#locked;
      if (record === undefined) throw new ShoalError('failed-precondition', NOT_LOCKED);
      const parsed = parseUnlockKey(key);
      if (parsed === undefined) throw new ShoalError('invalid-argument', 'invalid key string');
      const identity = await this.#deps.store.unlock(parsed).catch((error: unknown) => {
        if (!isShoalError(error, 'unauthenticated')) throw error;
        throw new ShoalError('unauthenticated', INVALID_KEY, { cause: error });
      });
      await this.resume(record, identity);
      this.#locked = undefined;
      // The unlock has succeeded even if the node does not become ready, because other managers may still be locked.
      await this.#member
        ?.ready(AbortSignal.any([signal, AbortSignal.timeout(UNLOCK_TIMEOUT_MS)]))
        .catch((error) => {
          this.#deps.log.warn('swarm unlocked, but the node is not ready yet', {
            error: messageOf(error),
          });
        });
    }, true);
  }

  localStatus(): LocalNodeStatus {
    const record = this.#member?.record ?? this.#locked;
    const { describe } = this.#deps;
    return {
      localState: this.#state,
      ...(this.#damage !== undefined && { error: this.#damage }),
      nodeId: record?.nodeId ?? '',
      nodeAddress:
        record === undefined ? '' : splitHostPort(record.advertiseAddress, CONTROL_PORT).host,
      isManager: record?.role === 'manager',
      remoteManagers: this.#member?.managers() ?? [],
      clusterId: record?.clusterId ?? '',
      isDrill: record?.isDrill,
      warnings: this.#member?.warnings() ?? [],
      proxyProblem: this.#member?.proxyProblem(),
      servingProblem: this.#member?.servingProblem(),
      // Compute this lazily. It lists CPUs and interfaces, and every API request reads the other fields.
      get description() {
        return describe();
      },
    };
  }

  init(request: InitRequest, signal: AbortSignal): Promise<string> {
    if (request.forceNewCluster && this.#locked !== undefined) {
      return Promise.reject(new ShoalError('unavailable', LOCKED));
    }
    // As in Docker, `--force-new-cluster` is a normal init on a host that is not in a cluster.
    if (request.forceNewCluster && this.#member !== undefined) {
      return this.#exclusively(() => this.#forceNewCluster(request, signal), true);
    }
    return this.#exclusively(async () => {
      const where = requestedAddresses(request, this.#host());
      // Validate the whole init request before the manager process starts. On invalid input, that process would only
      // exit and be restarted.
      const autolockManagers = request.spec.autolockManagers || request.autoLock;
      const { overlays, ...ranges } = chooseClusterRanges(
        request.spec.addressRanges?.ranges ?? {},
        request.defaultAddressPools,
        withAdvertised(await this.#deps.occupiedAddresses(), where),
      );
      const addressRanges = Object.keys(ranges).length > 0 ? { ranges } : undefined;
      const spec = newClusterSpec({ ...request.spec, autolockManagers, addressRanges });
      // Docker's API has its own field for the range of overlay networks.
      const pools = newAddressPools({
        ...request,
        ...(overlays && { defaultAddressPools: [overlays] }),
      });
      const dataPathPort = newDataPathPort(request.dataPathPort);
      const founding = this.#deps.found(certExpiryMs(spec));
      const record: NodeRecord = {
        ...where,
        nodeId: founding.nodeId,
        clusterId: founding.clusterId,
        role: 'manager',
        dataPathPort,
        addressRanges: ranges,
        managers: [{ nodeId: founding.nodeId, address: where.advertiseAddress }],
      };
      await this.#enter(record, founding.identity, signal, {
        kind: 'bootstrap',
        bootstrap: {
          rootCertificatePem: founding.rootCertificatePem,
          rootKeyPem: founding.rootKeyPem,
          hostname: this.#deps.hostname,
          availability: request.availability,
          ...pools,
          dataPathPort,
          spec,
        },
      });
      return record.nodeId;
    });
  }

  async join(request: JoinRequest, signal: AbortSignal): Promise<string | undefined> {
    if (this.#busy) throw withJoinReason(new ShoalError('unavailable', BUSY));
    return this.#exclusively(async () => {
      if (request.remoteAddresses.length === 0) {
        throw new ShoalError('invalid-argument', 'at least one RemoteAddr is required to join');
      }
      const where = requestedAddresses(request, this.#host());
      const remotes = request.remoteAddresses.map((text) => {
        const { host, port } = splitHostPort(text, CONTROL_PORT);
        return joinHostPort(host, port);
      });
      const enrolment = await this.#deps
        .enroll(remotes, request.joinToken, request.availability, signal)
        .catch((cause: unknown) => {
          throw withJoinReason(cause);
        });
      const managers = [...remotes, ...enrolment.managers.map(({ address }) => address)];
      const check = () => this.#checkAdvertised(where, managers, request.joinToken, signal);
      await this.#enterEnrolled(where, enrolment, remotes, signal, check);
      const problem = this.#member?.joinProblem();
      if (problem === undefined) return this.#member?.inboundProblem();
      return `this node receives no tasks yet: ${problem}`;
    });
  }

  async isInClusterOf(joinToken: string): Promise<boolean> {
    const record = this.#member?.record ?? this.#locked;
    // A drill has the root of its original, so a token does not distinguish the two clusters.
    if (record === undefined || record.isDrill) return false;
    const { rootDigest } = parseJoinToken(joinToken);
    return (await this.#deps.rootDigests()).includes(rootDigest);
  }

  /**
   * Throws if the advertised address belongs to a running manager. The list of managers does not prove that, because a
   * reinstalled manager has the address of its former entry.
   */
  async #checkAdvertised(
    { advertiseAddress }: NodeAddresses,
    managers: readonly string[],
    token: string,
    signal: AbortSignal,
  ): Promise<void> {
    if (!managers.includes(advertiseAddress)) return;
    if (!(await this.#deps.isManagerAt(advertiseAddress, token, signal))) return;
    throw new ShoalError(
      'invalid-argument',
      `cannot advertise ${advertiseAddress}: it is the address of a manager. Set --advertise-addr to an address of this host, or omit it`,
    );
  }

  expectHandover(handover: Handover): void {
    const member = this.#member;
    if (member === undefined) throw new ShoalError('unavailable', NOT_A_MANAGER);
    this.#handover?.abort();
    this.#handover = new AbortController();
    const { signal } = this.#handover;
    this.#handOver(member, handover, signal).catch((error: unknown) => {
      if (signal.aborted) return;
      this.#deps.log.error('cannot join the restored cluster', { error: messageOf(error) });
    });
  }

  restore(request: RestoreRequest, signal: AbortSignal): Promise<string> {
    return this.#exclusively(async () => {
      const where = requestedAddresses(request, this.#host());
      const { header, chunks } = await readBackup(request.messages);
      const { clusterId, rootCertificatePem, rootKeyPem, index, dataPathPort } = header;
      const founding = this.#deps.restoreIdentity(
        { clusterId, certificatePem: rootCertificatePem, keyPem: rootKeyPem },
        certExpiryMs(DEFAULT_CLUSTER_SPEC),
      );
      const record: NodeRecord = {
        ...where,
        nodeId: founding.nodeId,
        clusterId,
        role: 'manager',
        dataPathPort: dataPathPort || DATA_PATH_PORT,
        ...(request.isDrill && { isDrill: true }),
        addressRanges: header.addressRanges?.ranges,
        managers: [{ nodeId: founding.nodeId, address: where.advertiseAddress }],
      };
      await this.#enter(record, founding.identity, signal, {
        kind: 'restore',
        restore: {
          hostname: this.#deps.hostname,
          recovery: request.recovery,
          index,
          chunks: chunks.map((chunk) => Buffer.from(chunk).toString('base64')),
          ...(request.isDrill && { drill: { rootKeyPem } }),
        },
      });
      return record.nodeId;
    });
  }

  async *backup(signal: AbortSignal): AsyncGenerator<Uint8Array> {
    const chunks = this.#member?.backup(signal);
    if (chunks === undefined) throw new ShoalError('unavailable', NOT_A_MANAGER);
    for await (const message of chunks) yield BackupMessage.encode(message).finish();
  }

  leave(force: boolean, signal: AbortSignal): Promise<void> {
    return this.#exclusively(async () => {
      const member = this.#member;
      if (member === undefined && (this.#locked !== undefined || this.#damage !== undefined)) {
        if (!force) throw new ShoalError('unavailable', this.#damage ?? LOCKED);
        // A manager process can outlive the daemon that started it.
        if (this.#damage !== undefined) await this.#deps.stopManager();
        this.#clone?.abort();
        await this.#deps.removeTasks(this.#locked ?? UNKNOWN_NODE);
        await this.#deps.removeTaskLogs();
        await this.#deps.store.clear();
        this.#locked = undefined;
        this.#damage = undefined;
        this.#state = 'inactive';
        return;
      }
      if (member === undefined) {
        throw new ShoalError('unavailable', 'This node is not part of a swarm');
      }
      if (member.record.role === 'manager') await this.#leaveAsManager(member, force, signal);
      await this.#clearMembership(member);
    }, true);
  }

  /**
   * Called when the cluster has removed this node. Performs the same cleanup as leaving the cluster. Does nothing while
   * another membership operation runs, because the session reports the removal again on each connection attempt.
   */
  async onRemoved(): Promise<void> {
    const member = this.#member;
    if (member === undefined || this.#busy) return;
    const { nodeId } = member.record;
    this.#deps.log.warn('this node was removed from the cluster', { nodeId });
    await this.#exclusively(() => this.#clearMembership(member), true);
  }

  async #clearMembership(member: Member): Promise<void> {
    await member.tearDown();
    await this.#deps.removeTaskLogs();
    await this.#deps.store.clear();
    this.#member = undefined;
    this.#state = 'inactive';
  }

  async clusterInfo(signal: AbortSignal): Promise<ClusterInfo | undefined> {
    return this.#member?.clusterInfo(signal);
  }

  networks(): readonly Network[] {
    return this.#member?.networks() ?? [];
  }

  networkPeers(networkId: string) {
    return this.#member?.networkPeers(networkId) ?? [];
  }

  expectRestart(containerId: string): boolean {
    return this.#member?.expectRestart(containerId) ?? false;
  }

  observer() {
    return this.#member?.observer;
  }

  clusterVolumePresence() {
    return this.#member?.clusterVolumePresence() ?? 'none';
  }

  async servicesOfVolume(name: string): Promise<VolumeUsers> {
    if (this.#member !== undefined) return await this.#member.servicesOfVolume(name);
    if (this.#state === 'inactive') return { services: [], isNeeded: false };
    throw new ShoalError('unavailable', `the state of this node is "${this.#state}"`);
  }

  async clusterVolumeNames(names: readonly string[]): Promise<readonly string[]> {
    return (await this.#member?.clusterVolumeNames(names)) ?? [];
  }

  async findImage(name: string, signal: AbortSignal): Promise<FoundImage | undefined> {
    return this.localStatus().isManager ? this.#member?.findImage(name, signal) : undefined;
  }

  async close(): Promise<void> {
    this.#handover?.abort();
    this.#clone?.abort();
    await this.#member?.close();
  }

  async #leaveAsManager(member: Member, force: boolean, signal: AbortSignal): Promise<void> {
    const counts = await member
      .quorum(AbortSignal.any([signal, AbortSignal.timeout(RESIGN_TIMEOUT_MS)]))
      .catch((error) => {
        this.#deps.log.warn('failed to check the Raft quorum before leaving the cluster', {
          error: messageOf(error),
        });
        return undefined;
      });
    if (!force) {
      // The cluster shows a demotion as complete before the node has stopped its manager. In between, that manager is outside
      // the Raft group and may not answer at all.
      const mayBeDemoted = counts === undefined || counts.isDemoted;
      if (mayBeDemoted && (await within(this.#deps.clock, DEMOTE_TIMEOUT_MS, member.demoted())))
        return;
      throw new ShoalError('unavailable', leaveRefusal(counts));
    }
    if (counts !== undefined && counts.reachable + counts.unreachable <= 1) return;
    await this.#resign(member, AbortSignal.any([signal, AbortSignal.timeout(RESIGN_TIMEOUT_MS)]));
  }

  async #resign(member: Member, signal: AbortSignal): Promise<void> {
    await member.resign(signal).catch((error) => {
      // The leave is forced, so continue. The other managers keep a dead member, which an operator can remove.
      this.#deps.log.warn('failed to remove this manager from the Raft group, leaving anyway', {
        error: messageOf(error),
      });
    });
  }

  /**
   * Makes this node the only manager after the others were lost. Its tasks keep running. On failure, the node remains
   * an ordinary manager, possibly without a quorum.
   */
  async #forceNewCluster(request: InitRequest, signal: AbortSignal): Promise<string> {
    const { store, startMember, log } = this.#deps;
    const before = this.#member;
    if (before?.record.role !== 'manager') throw new ShoalError('unavailable', NOT_A_MANAGER);
    const where = request.advertiseAddress === '' ? {} : requestedAddresses(request, this.#host());
    const record: NodeRecord = { ...before.record, ...where, isJoining: undefined };
    const saved = await store.load();
    if (saved?.identity === undefined)
      throw new ShoalError('internal', 'the certificate of this node is missing');
    log.warn('forcing a new cluster with this node as the only manager', { nodeId: record.nodeId });
    await before.close();
    await store.saveRecord(record);
    try {
      this.#member = await startMember(record, saved.identity, { kind: 'force-new' });
    } catch (error) {
      const remotes = record.managers.map(({ address }) => address);
      this.#member = await startMember(record, saved.identity, { kind: 'run', remotes });
      throw error;
    }
    await this.#ready(this.#member, signal);
    return record.nodeId;
  }

  /** Enrolls before it leaves, so the node stays in its cluster if the other one never appears. */
  async #handOver(member: Member, handover: Handover, signal: AbortSignal): Promise<void> {
    const { clock, enroll, log } = this.#deps;
    const endMs = clock.monotonicMs() + HANDOVER_TIMEOUT_MS;
    const remotes = [handover.address];
    let enrolment: Enrolment | undefined;
    while (enrolment === undefined) {
      await sleep(clock, HANDOVER_RETRY_MS, signal);
      if (this.#member !== member) return;
      try {
        enrolment = await enroll(remotes, handover.joinToken, NodeAvailability.ACTIVE, signal);
      } catch (error) {
        if (signal.aborted || clock.monotonicMs() > endMs) throw error;
      }
    }
    const enrolled = enrolment;
    await this.#exclusively(async () => {
      if (this.#member !== member) return;
      log.info('switching to the restored cluster', { clusterId: enrolled.clusterId });
      await this.#clearMembership(member);
      await this.#enterEnrolled(addressesOf(member.record), enrolled, remotes, signal);
    }, true);
  }

  async #enterEnrolled(
    where: NodeAddresses,
    enrolment: Enrolment,
    remotes: readonly string[],
    signal: AbortSignal,
    check?: () => Promise<void>,
  ): Promise<void> {
    const record: NodeRecord = {
      ...where,
      nodeId: enrolment.nodeId,
      clusterId: enrolment.clusterId,
      // A new manager joins the Raft group only once its paths work.
      role: 'worker',
      isJoining: true,
      dataPathPort: DATA_PATH_PORT,
      addressRanges: enrolment.addressRanges,
      managers:
        enrolment.managers.length > 0
          ? enrolment.managers
          : remotes.map((address) => ({ nodeId: '', address })),
    };
    const managers = record.managers.map(({ address }) => address);
    try {
      await check?.();
      const admit = (member: Member) => this.#admit(member, enrolment.role, signal);
      await this.#enter(
        record,
        enrolment.identity,
        signal,
        { kind: 'run', remotes: managers },
        admit,
      );
    } catch (error) {
      const targets = [...new Set([...remotes, ...managers])];
      await this.#deps.cancelJoin(targets, enrolment.identity).catch((cause: unknown) => {
        const { nodeId } = record;
        this.#deps.log.warn('cannot cancel the failed join', { nodeId, error: messageOf(cause) });
        const why = `${messageOf(error)}. To remove the node's entry, run "shoal node rm --force ${nodeId}" on a manager`;
        throw new ShoalError('unavailable', why, { cause: error });
      });
      throw error;
    }
  }

  /** Waits for the admission. A worker that is not admitted stays in the cluster, because its paths can still open. */
  async #admit(member: Member, role: NodeRecord['role'], signal: AbortSignal): Promise<void> {
    try {
      await this.#withStartLimit(member, signal, (until) => member.admitted(until));
    } catch (cause) {
      const problem = member.joinProblem();
      if (role === 'worker' || problem === undefined) return;
      // The manager can have received its vote at the last moment.
      await this.#resign(member, AbortSignal.timeout(RESIGN_TIMEOUT_MS));
      const why = isShoalError(cause, 'unavailable') ? cause.message : problem;
      throw new ShoalError('unavailable', `cannot join as a manager: ${why}`, { cause });
    }
  }

  /** Saves the membership and starts it. On failure, everything is rolled back. */
  async #enter(
    given: NodeRecord,
    identity: TlsIdentity,
    signal: AbortSignal,
    mode: ManagerMode,
    complete?: (member: Member) => Promise<void>,
  ): Promise<void> {
    const { store } = this.#deps;
    const occupied = withAdvertised(await this.#deps.occupiedAddresses(), given);
    const addressRanges = chooseNodeRanges(given.addressRanges ?? {}, occupied);
    const record = { ...given, addressRanges, guardsListeners: true };
    let member: Member | undefined;
    try {
      await store.saveIdentity(identity);
      await store.saveRecord(record);
      member = await this.#deps.startMember(record, identity, mode);
      await this.#ready(member, signal);
      await complete?.(member);
    } catch (error) {
      await member?.tearDown();
      await store.clear();
      throw error;
    }
    this.#member = member;
    this.#state = 'active';
  }

  #ready(member: Member, signal: AbortSignal): Promise<void> {
    return this.#withStartLimit(member, signal, (until) => member.ready(until));
  }

  async #withStartLimit(
    member: Member,
    signal: AbortSignal,
    wait: (signal: AbortSignal) => Promise<void>,
  ): Promise<void> {
    const limit = new StartLimit(this.#deps.clock, () => member.demandMs());
    try {
      await wait(AbortSignal.any([signal, limit.signal]));
    } catch (cause) {
      if (!limit.signal.aborted) throw cause;
      const why = `the cluster components on this host are ${messageOf(limit.signal.reason)}: see the shoald log for details`;
      throw new ShoalError('deadline-exceeded', why, { cause });
    } finally {
      limit.end();
    }
  }

  #host(): HostAddresses {
    const { advertiseAddress, interfaces } = this.#deps;
    return { flag: advertiseAddress, interfaces: interfaces() };
  }

  async #exclusively<T>(work: () => Promise<T>, leaving = false): Promise<T> {
    if (this.#busy) throw new ShoalError('unavailable', BUSY);
    if (!leaving && this.#damage !== undefined) throw new ShoalError('unavailable', this.#damage);
    // A locked node is still in its cluster, so its state must not be overwritten.
    const isPart = this.#member !== undefined || this.#locked !== undefined;
    if (!leaving && isPart) throw new ShoalError('unavailable', ALREADY_IN_SWARM);
    this.#busy = true;
    try {
      return await work();
    } finally {
      this.#busy = false;
    }
  }
}
