import { ShoalError } from '../../../../shared/errors.ts';
import { PeerService } from '../../../../shared/gen/shoal/v1/peer.ts';
import {
  handleServerStream,
  handleUnary,
  type RpcServer,
} from '../../../../shared/rpc/io/server.ts';
import type { AuditLog } from '../../../api/audit/audit-log.ts';
import type { LogBroker } from '../../../api/logs/broker.ts';
import { toMessages } from '../../../api/logs/wire.ts';
import type { Members } from '../../../nodes/members/members.ts';
import type { LeaderHandlers } from '../leader-link.ts';
import type { Methods } from './methods.ts';

type PeerHandlerDeps = Readonly<{
  members: Members;
  leader: LeaderHandlers;
  logs: LogBroker;
  audit: AuditLog;
}>;

/** Returns the handlers of the Peer service, which managers call on each other. */
export function peerHandlers(methods: Methods, { members, leader, logs, audit }: PeerHandlerDeps) {
  const requireOwnId = (field: string, claimed: string, nodeId: string): void => {
    if (claimed === nodeId) return;
    const message = `${field}: node ${nodeId} cannot act on behalf of node ${claimed}`;
    throw new ShoalError('permission-denied', message);
  };
  return {
    joinRaft: handleUnary(
      methods.onLeader(PeerService.joinRaft, async (request, signal, { nodeId }) => {
        requireOwnId('node_id', request.nodeId, nodeId);
        return members.join(request, signal);
      }),
    ),
    leaveRaft: handleUnary(
      methods.onLeader(PeerService.leaveRaft, async (request, signal, { nodeId }) => {
        await members.leave(request.nodeId || nodeId, signal);
        return {};
      }),
    ),
    // Managers send these four calls directly to the leader, so they are never forwarded.
    reportTaskStatuses: handleUnary(
      methods.here(PeerService.reportTaskStatuses.path, async (request, signal) => {
        await leader.takeStatuses(request, signal);
        return {};
      }),
    ),
    reportLiveness: handleUnary(
      methods.here(PeerService.reportLiveness.path, (request, _signal, { nodeId }) => {
        requireOwnId('manager_id', request.managerId, nodeId);
        return leader.takeDigest(request);
      }),
    ),
    reportSamples: handleUnary(
      methods.here(PeerService.reportSamples.path, (request) => {
        leader.takeSamples(request);
        return {};
      }),
    ),
    awaitApplied: handleUnary(
      methods.here(PeerService.awaitApplied.path, (request, signal) =>
        leader.awaitApplied(request, signal),
      ),
    ),
    readAudit: handleUnary(
      methods.here(PeerService.readAudit.path, async (query) => ({
        lines: await audit.read(query),
        missing: [],
      })),
    ),
    logs: handleServerStream(
      methods.stream(PeerService.logs.path, (request, signal) =>
        toMessages(logs.local(request, signal)),
      ),
    ),
  } satisfies Parameters<typeof RpcServer.prototype.serve<typeof PeerService>>[1];
}
