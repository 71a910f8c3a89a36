import { MAX_MEASURED_SERVICES, type ServiceUsageJson } from '../../../shared/docker/api/advice.ts';
import type { AutoscalingJson, NodeLoadJson } from '../../../shared/docker/api/extensions.ts';
import type { NodeJson, ServiceJson } from '../../../shared/docker/api/swarm.ts';
import type { Output } from '../../autoscale/autoscale.ts';
import { type Engine, EngineError } from '../../engine/io/engine.ts';
import { replicasText } from '../../jobs/job-progress.ts';
import { hostnameOf } from '../../output/hostname.ts';
import { type ClusterLoad, loadText } from '../load-text.ts';

/** Reads the load of the nodes and services that the user is allowed to see. */
export async function clusterLoad(engine: Engine): Promise<Output> {
  const [services, Autoscaling, nodes, loads] = await Promise.all([
    engine.get<ServiceJson[]>('/services?status=true'),
    engine.get<AutoscalingJson[]>('/autoscale'),
    optionalList<NodeJson>(engine, '/nodes'),
    optionalList<NodeLoadJson>(engine, '/cluster/load'),
  ]);
  const usages = new Map<string, ServiceUsageJson>();
  for (let at = 0; at < services.length; at += MAX_MEASURED_SERVICES) {
    const query = services.slice(at, at + MAX_MEASURED_SERVICES).map(({ ID }) => `service=${ID}`);
    const path = `/cluster/service-usage?${query.join('&')}`;
    for (const usage of await optionalList<ServiceUsageJson>(engine, path))
      usages.set(usage.ServiceID, usage);
  }
  const loadOf = new Map(loads.map((load) => [load.NodeID, load]));
  const load: ClusterLoad = {
    Nodes: nodes.map((node) => ({
      Hostname: hostnameOf(node),
      State: node.Status.State,
      ...loadOf.get(node.ID),
    })),
    Services: services.map((service) => ({
      Name: service.Spec.Name,
      Replicas: replicasText(service),
      ...usages.get(service.ID),
    })),
    Autoscaling,
  };
  return { json: load, text: loadText(load) };
}

/** Returns an empty list if the user lacks the permission. */
function optionalList<T>(engine: Engine, path: string): Promise<readonly T[]> {
  return engine.get<readonly T[]>(path).catch((error: unknown) => {
    if (error instanceof EngineError && error.status === 403) return [];
    throw error;
  });
}
