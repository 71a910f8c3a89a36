import type { ServiceVip } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { Service } from '../../../shared/gen/shoal/v1/objects.ts';
import type { ParsedKey } from '../../../shared/topics/keys.ts';
import {
  endpointOf,
  hostWithTasks,
  type Item,
  isIngress,
  isKnown,
  takesTraffic,
  vipOf,
} from '../../model/nodes/items.ts';
import { hasOnlyClosingRoutes } from '../../model/routes/internal-routes.ts';
import { plannedGapOf } from '../../model/routes/planned-gap.ts';
import { previousPortTargetsOf } from '../../model/routes/port-targets.ts';
import { withoutCopy } from '../../model/secret-data.ts';
import { samplingOf } from '../../model/services/scaling.ts';
import { drillTask, isDrill } from '../../model/volumes/drill.ts';
import type { ReadView } from '../../store/types.ts';
import { volumeItem } from './volume-items.ts';

/**
 * Returns the current assignment item, such as a task or network, for a key, or undefined if there is none. The item is
 * the same for every node that receives it.
 */
export function itemOf(view: ReadView, { kind, first, second }: ParsedKey): Item | undefined {
  switch (kind) {
    case 'task': {
      const value = view.get('task', first);
      if (value === undefined || !isKnown(value)) return undefined;
      return { $case: 'task', value: isDrill(view) ? drillTask(value) : value };
    }
    case 'secret': {
      const value = view.get('secret', first);
      return value && { $case: 'secret', value: withoutCopy(value) };
    }
    case 'config': {
      const value = view.get('config', first);
      return value && { $case: 'config', value: withoutCopy(value) };
    }
    case 'sampling': {
      const value = samplingOf(view.get('service', first));
      return value && { $case: 'sampling', value };
    }
    case 'volume': {
      const value = volumeItem(view, first, second);
      return value && { $case: 'volume', value };
    }
    case 'host': {
      const node = view.get('node', first);
      const value = node && hostWithTasks(node, () => view.tasksOfNode(first));
      return value && { $case: 'host', value };
    }
    case 'network': {
      const network = view.get('network', first);
      const value = network?.formerVips ? { ...network, formerVips: undefined } : network;
      return value && { $case: 'network', value };
    }
    case 'vip': {
      const network = view.get('network', first);
      const service = view.get('service', second);
      const value = service && network && vipOf(service, network, plannedGapOf(view, service));
      if (!service || !value) return undefined;
      return {
        $case: 'vip',
        value: isIngress(network) ? { ...value, ...ingressFieldsOf(view, service) } : value,
      };
    }
    default: {
      const task = view.get('task', second);
      const value = task && endpointOf(task, first, takesTraffic(view.get('node', task.nodeId)));
      return value && { $case: 'endpoint', value };
    }
  }
}

/** Returns the fields of a service's ingress VIP that depend on its tasks, or undefined if it has none. */
export function ingressFieldsOf(view: ReadView, service: Service): Partial<ServiceVip> | undefined {
  const groups = previousPortTargetsOf(service, view.tasksOfService(service.id));
  const isClosing =
    (service.endpoint?.ports.length ?? 0) > 0 && hasOnlyClosingRoutes(view, service);
  if (groups.length === 0 && !isClosing) return undefined;
  return {
    ...(groups.length > 0 && { previousTargets: { groups } }),
    ...(isClosing && { http: { ports: [] } }),
  };
}
