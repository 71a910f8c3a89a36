// Usage: engine.ts MANAGER_SOCKET SOCKET
// Serves shoald's routes for nodes, services and tasks in front of a manager.
import { ControlAccess } from '../../../agent/api/engine/control-access.ts';
import type { EngineDeps } from '../../../agent/api/engine/deps.ts';
import { engineDispatch } from '../../../agent/api/engine/dispatch.ts';
import { managerControl } from '../../../agent/api/engine/io/control-client.ts';
import { EngineServer } from '../../../agent/api/engine/io/server.ts';
import { nodeRoutes } from '../../../agent/api/engine/routes/nodes.ts';
import { serviceRoutes } from '../../../agent/api/engine/routes/services.ts';
import { taskRoutes } from '../../../agent/api/engine/routes/tasks.ts';
import type { Membership } from '../../../agent/api/engine/types.ts';
import { consoleLog } from '../../../shared/io/console-log.ts';
import { systemClock } from '../../../shared/io/system.ts';

const [, , managerSocket = '', socketPath = ''] = process.argv;
const log = consoleLog('warn', {});
const membership = { localStatus: () => ({ localState: 'active', isManager: true }) } as Membership;
const access = new ControlAccess(membership, managerControl(managerSocket).by);
// These routes use nothing else.
const deps = { membership, access, clock: systemClock, log } as EngineDeps;
const routes = [...nodeRoutes(deps), ...serviceRoutes(deps), ...taskRoutes(deps)];
await new EngineServer(engineDispatch(routes), { socketPath, log }).listen();
process.send?.('up');
process.on('disconnect', () => process.exit(0));
