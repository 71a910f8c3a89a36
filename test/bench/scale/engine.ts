// Usage: engine.ts MANAGER_SOCKET SOCKET
// Serves shoald's routes for nodes, services, tasks and the dashboard in front of a manager.

import { ControlAccess } from '../../../agent/api/engine/control-access.ts';
import type { EngineDeps } from '../../../agent/api/engine/deps.ts';
import { engineDispatch } from '../../../agent/api/engine/dispatch.ts';
import { managerControl } from '../../../agent/api/engine/io/control-client.ts';
import { EngineServer } from '../../../agent/api/engine/io/server.ts';
import { autoscaleRoutes } from '../../../agent/api/engine/routes/autoscale.ts';
import { clusterRoutes } from '../../../agent/api/engine/routes/cluster.ts';
import { nodeRoutes } from '../../../agent/api/engine/routes/nodes.ts';
import { serviceRoutes } from '../../../agent/api/engine/routes/services.ts';
import { taskOverviewRoutes } from '../../../agent/api/engine/routes/task-overview.ts';
import { taskRoutes } from '../../../agent/api/engine/routes/tasks.ts';
import type { Membership } from '../../../agent/api/engine/types.ts';
import { empty, json } from '../../../agent/api/http/http.ts';
import type { Route } from '../../../agent/api/http/router.ts';
import { consoleLog } from '../../../shared/io/console-log.ts';
import { systemClock } from '../../../shared/io/system.ts';
import { metricsText } from '../../../shared/metrics/metrics.ts';

const [, , managerSocket = '', socketPath = ''] = process.argv;
const log = consoleLog('warn', {});
const membership = { localStatus: () => ({ localState: 'active', isManager: true }) } as Membership;
const access = new ControlAccess(membership, managerControl(managerSocket).by);
// These routes use nothing else.
const deps = { membership, access, clock: systemClock, log } as EngineDeps;
const routes: Route[] = [
  ...[
    nodeRoutes,
    serviceRoutes,
    taskRoutes,
    taskOverviewRoutes,
    clusterRoutes,
    autoscaleRoutes,
  ].flatMap((of) => of(deps)),
  // The real routes below need a container runtime.
  ['GET /info', () => json({ Name: 'm1' })],
  ['GET /events', () => empty()],
  [
    'GET /metrics',
    async ({ caller }) => {
      const text = metricsText(await access.control(caller).metrics());
      return { kind: 'text', status: 200, ...text };
    },
  ],
];
await new EngineServer(engineDispatch(routes), { socketPath, log }).listen();
process.send?.('up');
process.on('disconnect', () => process.exit(0));
