import { buildkitRoutes } from '../../buildkit/routes.ts';
import type { Route } from '../../http/router.ts';
import { ExecTable } from '../containers/exec-table.ts';
import type { EngineDeps } from '../deps.ts';
import { withDiskGuard } from '../disk-guard.ts';
import { alertSinkRoutes } from './alert-sinks.ts';
import { archiveRoutes } from './archive.ts';
import { attachRoutes } from './attach.ts';
import { autoscaleRoutes } from './autoscale.ts';
import { buildRoutes } from './build.ts';
import { certificateRoutes } from './certificates.ts';
import { changeRoutes } from './changes.ts';
import { checkChangeRoutes } from './check-changes.ts';
import { clusterRoutes } from './cluster.ts';
import { clusterVolumeRoutes } from './cluster-volumes.ts';
import { commitRoutes } from './commit.ts';
import { containerLifecycleRoutes } from './container-lifecycle.ts';
import { containerRoutes } from './containers.ts';
import { dnsRoutes } from './dns.ts';
import { doctorRoutes } from './doctor.ts';
import { eventRoutes } from './events.ts';
import { execRoutes } from './exec.ts';
import { exportRoutes } from './export.ts';
import { failureRoutes } from './failures.ts';
import { fileRoutes } from './files.ts';
import { floatingAddressRoutes } from './floating-addresses.ts';
import { gitRoutes } from './git.ts';
import { httpRouteRoutes } from './http-routes.ts';
import { imageRoutes } from './images.ts';
import { localTaskRoutes } from './local-tasks.ts';
import { logRoutes } from './logs.ts';
import { metricsRoutes } from './metrics.ts';
import { networkMemberRoutes } from './network-members.ts';
import { networkRoutes } from './networks.ts';
import { nodeRoutes } from './nodes.ts';
import { oneOffRoutes } from './one-off-tasks.ts';
import { operationRoutes } from './operations.ts';
import { pluginRoutes } from './plugins.ts';
import { portRoutes } from './ports.ts';
import { problemRoutes } from './problems.ts';
import { pruneRoutes } from './prune.ts';
import { releaseRoutes } from './releases.ts';
import { serviceImageRoutes } from './service-images.ts';
import { serviceRoutes } from './services.ts';
import { signatureRoutes } from './signatures.ts';
import { statsRoutes } from './stats.ts';
import { swarmRoutes } from './swarm.ts';
import { systemRoutes } from './system.ts';
import { taskOverviewRoutes } from './task-overview.ts';
import { taskRoutes } from './tasks.ts';
import { unsupportedRoutes } from './unsupported.ts';
import { userRoutes } from './users.ts';
import { volumeLocationRoutes } from './volume-locations.ts';
import { volumeReplacementRoutes } from './volume-replacements.ts';
import { volumeRoutes } from './volumes.ts';

/** Returns all routes of the Engine API, in the order in which they are matched. */
export function engineRoutes(deps: EngineDeps): Route[] {
  const execs = new ExecTable(deps.random);
  const routes = [
    ...systemRoutes(deps),
    ...metricsRoutes(deps),
    ...doctorRoutes(deps),
    ...eventRoutes(deps),
    ...swarmRoutes(deps),
    ...clusterRoutes(deps),
    ...certificateRoutes(deps),
    ...dnsRoutes(deps),
    ...floatingAddressRoutes(deps),
    ...alertSinkRoutes(deps),
    ...userRoutes(deps),
    ...nodeRoutes(deps),
    ...serviceRoutes(deps),
    ...checkChangeRoutes(deps),
    ...releaseRoutes(deps),
    ...gitRoutes(deps),
    ...operationRoutes(deps),
    ...failureRoutes(deps),
    ...problemRoutes(deps),
    ...localTaskRoutes(deps),
    ...autoscaleRoutes(deps),
    ...httpRouteRoutes(deps),
    ...taskRoutes(deps),
    ...oneOffRoutes(deps),
    ...taskOverviewRoutes(deps),
    ...fileRoutes(deps),
    ...networkRoutes(deps),
    ...networkMemberRoutes(deps),
    ...logRoutes(deps),
    ...containerRoutes(deps, execs),
    ...containerLifecycleRoutes(deps),
    ...archiveRoutes(deps),
    ...changeRoutes(deps),
    ...exportRoutes(deps),
    ...commitRoutes(deps),
    ...statsRoutes(deps),
    ...execRoutes(deps, execs),
    ...attachRoutes(deps),
    ...portRoutes(deps),
    ...buildRoutes(deps),
    ...buildkitRoutes,
    ...pruneRoutes(deps),
    ...imageRoutes(deps),
    ...serviceImageRoutes(deps),
    ...signatureRoutes(deps),
    ...volumeRoutes(deps),
    ...clusterVolumeRoutes(deps),
    ...volumeLocationRoutes(deps),
    ...volumeReplacementRoutes(deps),
    ...pluginRoutes(deps),
    ...unsupportedRoutes,
  ];
  return withDiskGuard(routes, deps);
}
