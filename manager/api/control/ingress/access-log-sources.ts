import type { Caller } from '../../../../shared/access/caller.ts';
import { can } from '../../../../shared/access/can.ts';
import type { FindAccessLogsResponse } from '../../../../shared/gen/shoal/v1/route_status.ts';
import { ingressSettingsOf } from '../../../../shared/model/http/ingress-settings.ts';
import { serverOf } from '../../../model/nodes/node-server.ts';
import { proxyNodeFilter } from '../../../model/routes/routes.ts';
import { objectsOf } from '../../../model/services/stack-objects.ts';
import { INTERNAL_ROUTE } from '../../../store/route-keys.ts';
import { toStoreObject } from '../../../store/tables.ts';
import type { ReadView } from '../../../store/types.ts';
import { subjectOf } from '../permissions/method-permissions.ts';
import { secretsByStack } from '../reads/conceal-values.ts';

/** Returns the nodes that can have logs, and the services whose requests and task logs the caller is allowed to read. */
export function accessLogSources(view: ReadView, caller: Caller): FindAccessLogsResponse {
  const spec = view.cluster()?.spec;
  const isOnAllNodes = view.countByKey('service', 'route', INTERNAL_ROUTE) > 0;
  const isProxy = isOnAllNodes ? () => true : proxyNodeFilter(view);
  const isUnscoped = caller.scope.length === 0;
  const { readable = [], hidden = [] } = Object.groupBy(
    isUnscoped ? [] : view.all('service'),
    (service) =>
      can(caller, 'read', subjectOf(view, toStoreObject('service', service)))
        ? 'readable'
        : 'hidden',
  );
  return {
    enabled: ingressSettingsOf(spec).accessLog,
    nodes: Array.from(view.all('node'), (node) => ({ ...serverOf(node), isProxy: isProxy(node) })),
    isUnscoped,
    serviceIds: readable.map(({ id }) => id).sort(),
    hiddenServiceIds: hidden.map(({ id }) => id).sort(),
    scope: caller.scope.map(({ prefixes, labels }) => ({
      prefixes: [...prefixes],
      labels: [...labels],
    })),
    masked: [...secretsByStack(view, caller)].flatMap(([stack, secrets]) => {
      const serviceIds = objectsOf(view, 'service', stack).map(({ id }) => id);
      return secrets.length > 0 ? { stack, serviceIds, secrets: [...secrets] } : [];
    }),
  };
}
