import type { OperationJson } from '../../../../shared/docker/api/operations.ts';
import type { Operation } from '../../../../shared/gen/shoal/v1/operations.ts';
import { json } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';

/** Lists the operations in progress, for `shoal status` and the dashboard. Docker has no equivalent. */
export function operationRoutes({ access }: Pick<EngineDeps, 'access'>): Route[] {
  return [
    [
      'GET /cluster/operations',
      async ({ caller, reads: { stale }, signal }) => {
        const { operations } = await access.control(caller).listOperations({ stale }, signal);
        return json(operations.map(operationJson));
      },
    ],
  ];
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
