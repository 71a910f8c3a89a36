import { retryConflicts } from '../../../shared/async/retry-conflicts.ts';
import type { Clock } from '../../../shared/clock.ts';
import { isShoalError, messageOf, NotLeaderError, ShoalError } from '../../../shared/errors.ts';
import { type Node, NodeRole } from '../../../shared/gen/shoal/v1/objects.ts';
import type {
  JoinRaftRequest,
  JoinRaftResponse,
  RaftMember,
} from '../../../shared/gen/shoal/v1/peer.ts';
import { newId } from '../../../shared/ids.ts';
import type { Log } from '../../../shared/log.ts';
import { CURRENT_FORMAT } from '../../../shared/migrations/format.ts';
import type { Random } from '../../../shared/random.ts';
import { unreachable } from '../../../shared/unreachable.ts';
import { tooOldText, UPGRADE_NODE } from '../../../shared/upgrade-path.ts';
import { RETIRED_FEATURES } from '../../../shared/version-gates/retired.ts';
import { shoalVersionOf, supports } from '../../../shared/version-gates/support.ts';
import { VERSION_GATES } from '../../../shared/version-gates/table.ts';
import { FORMAT_FEATURE, unsupportedFeatureInUse } from '../../model/version-gates.ts';
import type { Consensus, ConsensusStatus } from '../../raft/client/consensus.ts';
import { expectAction, updateAction } from '../../store/tables.ts';
import type { ReadView, Writer } from '../../store/types.ts';
import { type MemberStep, memberSteps } from './reconcile.ts';

export type MembersDeps = Readonly<{
  store: ReadView;
  writer: Writer;
  consensus: Pick<
    Consensus,
    'status' | 'onStatus' | 'addMember' | 'removeMember' | 'transferLeadership'
  >;
  clock: Clock;
  random: Random;
  log: Log;
}>;

/**
 * Manages Raft membership and its record in the store. It works only on the leader and throws NotLeaderError elsewhere.
 */
export class Members {
  readonly #deps: MembersDeps;
  /** The monotonic time at which this leader last saw each member active. */
  #lastContactMs = new Map<string, number>();

  constructor(deps: MembersDeps) {
    this.#deps = deps;
  }

  /**
   * Adds the node as a learner with a new Raft id. It is promoted once it has caught up. A node that joins again,
   * because it lost the response or its log, gets a new id and its old one is removed. A request with a `raftId`
   * updates the addresses of an existing member instead.
   */
  async join(request: JoinRaftRequest, signal?: AbortSignal): Promise<JoinRaftResponse> {
    const { store, writer, consensus, random, log } = this.#deps;
    const { nodeId, address, raftAddress } = request;
    const status = this.#requireLeader();
    const node = store.get('node', nodeId);
    if (node?.spec?.role !== NodeRole.MANAGER) {
      const why = `node ${nodeId} is not a manager: promote it first`;
      throw new ShoalError('failed-precondition', why);
    }
    // The node's description can still be missing. As a voter, it would cost the quorum as soon as its peers refuse it.
    if (!RETIRED_FEATURES.every((name) => request.features.includes(name))) {
      const { hostname = nodeId, shoalVersion } = node.description ?? {};
      const why = `${tooOldText(`node ${hostname}`, shoalVersion)}: ${UPGRADE_NODE}`;
      throw new ShoalError('failed-precondition', why);
    }
    // A migration can be in the log without being applied yet. An empty write waits for it, and the leader proposes no
    // further one, because this node is now known to be a manager.
    if (store.format < CURRENT_FORMAT && !supports(request.features, FORMAT_FEATURE))
      await retryConflicts(() =>
        writer.write([expectAction('node', store.get('node', nodeId) ?? node)], signal),
      );
    // Reject a manager that lacks a feature that the cluster uses. It would drop the feature's data, and as leader it
    // would not enforce the feature.
    const feature = unsupportedFeatureInUse(store, request.features);
    if (feature !== undefined) {
      const { title, since } = VERSION_GATES[feature];
      throw new ShoalError(
        'failed-precondition',
        `manager ${node.description?.hostname || nodeId} cannot join: it runs Shoal ${shoalVersionOf(node)}, and the cluster uses ${title}, for which ${since} is required; upgrade it first`,
      );
    }
    for (const [field, value] of Object.entries({ address, raftAddress })) {
      if (value === '')
        throw new ShoalError('invalid-argument', `${field} is empty: host:port expected`);
    }
    const isMove = request.raftId !== '';
    const raftId = isMove ? request.raftId : newId(random);
    if (!isMove) await this.#removeMembersOf(nodeId, signal);
    else if (!membersOf(status, nodeId).some((own) => own.raftId === raftId)) {
      throw new ShoalError(
        'failed-precondition',
        `${raftId} is not a Raft member: the manager must rejoin the cluster`,
      );
    }
    const member: RaftMember = { raftId, nodeId, address, raftAddress };
    await consensus.addMember(member, signal);
    await this.#setStatus(nodeId, member, signal);
    log.info(isMove ? 'manager address changed' : 'manager joined the Raft group', {
      nodeId,
      raftId,
      address,
    });
    const members = consensus.status().members.map((each) => each.member);
    const others = members.filter((other) => other.raftId !== raftId);
    return { raftId, members: [...others, member] };
  }

  /** Removes the node from Raft, if it is a member. If the node is the leader, it transfers leadership first. */
  async leave(nodeId: string, signal?: AbortSignal): Promise<void> {
    const { consensus, store, log } = this.#deps;
    const status = this.#requireLeader();
    const isLeader = membersOf(status, nodeId).some(({ raftId }) => raftId === status.raftId);
    if (isLeader && status.members.some(({ member }) => member.nodeId !== nodeId)) {
      log.info('transferring leadership before leaving the Raft group', { nodeId });
      await consensus.transferLeadership(undefined, signal);
      throw new NotLeaderError(undefined); // the next leader removes this node
    }
    await this.#removeMembersOf(nodeId, signal);
    if (store.get('node', nodeId)?.managerStatus !== undefined) {
      await this.#setStatus(nodeId, undefined, signal);
    }
  }

  /** Reconciles members, roles and statuses (see reconcile.ts). A failed step does not block the others. */
  async sweep(signal: AbortSignal): Promise<void> {
    const { store, log } = this.#deps;
    // A member whose node is not among these is a worker or was removed, and leaves in both cases.
    const managers = new Set([
      ...store.byKey('node', 'role', 'manager'),
      ...store.byKey('node', 'raft', 'member'),
    ]);
    for (const step of memberSteps(managers, this.#views())) {
      const { nodeId } = step;
      try {
        await this.#applyStep(step, signal);
        if (step.kind === 'leave') log.info('removed manager from the Raft group', { nodeId });
        if (step.kind === 'remove') {
          log.warn('removed orphaned Raft member', {
            nodeId,
            raftId: step.raftId,
            why: step.why,
          });
        }
      } catch (error) {
        if (signal.aborted || isShoalError(error, 'unavailable')) return; // the next leader reconciles the membership
        log.warn('cannot reconcile Raft membership', {
          nodeId,
          step: step.kind,
          error: messageOf(error),
        });
      }
    }
  }

  /** Clears the activity times at the start of a term, because earlier ones are outdated. */
  forget(): void {
    this.#lastContactMs.clear();
  }

  #applyStep(step: MemberStep, signal: AbortSignal): Promise<void> {
    switch (step.kind) {
      case 'leave':
        return this.leave(step.nodeId, signal);
      case 'remove':
        return this.#deps.consensus.removeMember(step.raftId, signal);
      case 'status':
        return this.#setStatus(step.nodeId, step.member, signal);
      default:
        return unreachable(step);
    }
  }

  #views() {
    const nowMs = this.#deps.clock.monotonicMs();
    const lastContactMs = new Map<string, number>();
    const views = this.#deps.consensus.status().members.map(({ member, learner, active }) => {
      const { raftId } = member;
      const lastMs = active ? nowMs : (this.#lastContactMs.get(raftId) ?? nowMs);
      lastContactMs.set(raftId, lastMs);
      return { member, learner, silentMs: nowMs - lastMs };
    });
    this.#lastContactMs = lastContactMs;
    return views;
  }

  #requireLeader(): ConsensusStatus {
    const status = this.#deps.consensus.status();
    if (status.isLeader) return status;
    const leader = status.members.find(({ member }) => member.raftId === status.leaderRaftId);
    throw new NotLeaderError(leader?.member.nodeId);
  }

  async #removeMembersOf(nodeId: string, signal: AbortSignal | undefined): Promise<void> {
    const { consensus } = this.#deps;
    for (const { raftId } of membersOf(consensus.status(), nodeId)) {
      await consensus.removeMember(raftId, signal);
    }
  }

  async #setStatus(
    nodeId: string,
    member: RaftMember | undefined,
    signal: AbortSignal | undefined,
  ): Promise<void> {
    const { store, writer } = this.#deps;
    await retryConflicts(async () => {
      const node = store.get('node', nodeId);
      if (node === undefined) return;
      const managerStatus = member && {
        raftId: member.raftId,
        address: member.address,
        raftAddress: member.raftAddress,
        leader: false,
        reachable: false,
      };
      const next: Node = { ...node, managerStatus };
      await writer.write([updateAction('node', next)], signal);
    });
  }
}

function membersOf(status: ConsensusStatus, nodeId: string): RaftMember[] {
  return status.members.map(({ member }) => member).filter((member) => member.nodeId === nodeId);
}
