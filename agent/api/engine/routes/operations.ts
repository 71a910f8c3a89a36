import type { ImbalanceJson } from '../../../../shared/docker/api/imbalances.ts';
import type { OperationJson } from '../../../../shared/docker/api/operations.ts';
import type {
  LossCode,
  MemoryGrade,
  ServerLossJson,
} from '../../../../shared/docker/api/server-loss.ts';
import type { Operation, StackServerLoss } from '../../../../shared/gen/shoal/v1/operations.ts';
import { isTrue, json } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';

/** Lists the operations in progress, the imbalances and the effects of losing a server, for `shoal status` and the dashboard. Docker has no equivalent. */
export function operationRoutes({ access }: Pick<EngineDeps, 'access'>): Route[] {
  return [
    [
      'GET /cluster/operations',
      async ({ caller, reads: { stale }, signal }) => {
        const { operations } = await access.control(caller).listOperations({ stale }, signal);
        return json(operations.map(operationJson));
      },
    ],
    [
      'GET /cluster/imbalances',
      async ({ caller, query, signal }) => {
        const request = { includesMinor: isTrue(query.get('all')) };
        const { imbalances } = await access.control(caller).listImbalances(request, signal);
        return json(
          imbalances.map(
            (one): ImbalanceJson => ({
              ServiceID: one.serviceId,
              ServiceName: one.serviceName,
              Reason: one.reason,
            }),
          ),
        );
      },
    ],
    [
      'GET /cluster/server-loss',
      async ({ caller, query, signal }) => {
        const request = {
          stack: query.get('stack') ?? '',
          includesUnknown: isTrue(query.get('unknown')),
        };
        const { stacks } = await access.control(caller).listServerLoss(request, signal);
        return json(stacks.map(serverLossJson));
      },
    ],
  ];
}

const GRADES: readonly MemoryGrade[] = ['fits', 'may-not-fit', 'does-not-fit'];

export function serverLossJson(loss: StackServerLoss): ServerLossJson {
  const { stack, servers, advice, memory, memoryDetail, survives, reasons, doubts } = loss;
  const grade = GRADES.find((one) => one === memory);
  return {
    Stack: stack,
    Survives: survives === true,
    ...(reasons.length > 0 && {
      Reasons: reasons.map(({ code, service, nodeId, storage }) => ({
        Code: code as LossCode,
        ...(service !== '' && { Service: service }),
        ...(nodeId !== '' && { NodeID: nodeId }),
        ...(storage !== '' && { Storage: storage }),
      })),
    }),
    Servers: servers.map(
      ({ nodeId, hostname, services, data, backupAtMs, withoutBackup, holdsBackups }) => ({
        NodeID: nodeId,
        Hostname: hostname,
        Services: services,
        Data: data,
        WithoutBackup: withoutBackup,
        ...(holdsBackups && { HoldsBackups: true }),
        ...(backupAtMs > 0 && { BackupAt: new Date(backupAtMs).toISOString() }),
      }),
    ),
    Advice: advice,
    ...(doubts.length > 0 && { Doubts: doubts }),
    ...(grade && { Memory: grade }),
    ...(memoryDetail !== '' && { MemoryDetail: memoryDetail }),
  };
}

function operationJson(operation: Operation): OperationJson {
  const { kind, subjectId, subjectName, progress, startedAtMs } = operation;
  return {
    Kind: kind,
    ...(subjectId !== '' && { Object: { ID: subjectId, Name: subjectName } }),
    Progress: progress,
    ...(startedAtMs > 0 && { StartedAt: new Date(startedAtMs).toISOString() }),
  };
}
