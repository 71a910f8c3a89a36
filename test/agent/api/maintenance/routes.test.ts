import test from 'ava';
import type { ControlAccess } from '../../../../agent/api/engine/control-access.ts';
import { engineDispatch } from '../../../../agent/api/engine/dispatch.ts';
import { maintenanceRoutes } from '../../../../agent/api/maintenance/routes.ts';
import { SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import type { Role } from '../../../../shared/access/roles.ts';
import { ClusterInfo } from '../../../../shared/gen/shoal/v1/control.ts';
import { partialFake } from '../../../support/partial-fake.ts';

type Control = ReturnType<ControlAccess['control']>;

const STORED = 'a'.repeat(64);

/** Sends a request as a user who has the hosts permission. Returns the status and the changes that the request caused. */
async function send(role: Role, target: string, json: unknown) {
  const changes: string[] = [];
  const control = partialFake<Control>({
    list: async () => ({ objects: [], serviceStatus: [] }),
    getCluster: async () => ClusterInfo.fromPartial({}),
    async changeMaintenance({ action, spec }) {
      changes.push(`${action} from ${spec?.originNodeId}`);
      return { planId: 'plan', previews: [] };
    },
  });
  const routes = maintenanceRoutes({
    access: { control: () => control },
    packages: {
      has: (digest) => digest === STORED,
      write: async () => void changes.push('upload'),
    },
    nodeId: () => 'own',
  });
  const body = Buffer.from(JSON.stringify(json));
  const { reply } = await engineDispatch(routes)({
    caller: { ...SOCKET_CALLER, name: 'ann', way: 'certificate', role },
    method: 'POST',
    target,
    headers: { 'content-type': 'application/json', 'content-length': `${body.length}` },
    async *body() {
      yield body;
    },
    signal: new AbortController().signal,
    hold: () => undefined,
  });
  return ['status' in reply && reply.status, ...changes];
}

const upgrade = (amd64: string) => ({
  Action: 'start',
  Plan: { Kind: 'upgrade', Packages: { amd64 } },
});

test('only administrators can upload a package and start a plan', async (t) => {
  for (const role of ['viewer', 'operator'] as const) {
    t.deepEqual(await send(role, `/cluster/packages/${STORED}`, ''), [403]);
    t.deepEqual(await send(role, '/cluster/maintenance', upgrade(STORED)), [403]);
  }
  t.deepEqual(await send('admin', `/cluster/packages/${STORED}`, ''), [204, 'upload']);
  t.deepEqual(await send('admin', '/cluster/maintenance', upgrade(STORED)), [
    200,
    'start from own',
  ]);
});

test('an upgrade is rejected unless this manager has its packages', async (t) => {
  t.deepEqual(await send('admin', '/cluster/maintenance', upgrade('b'.repeat(64))), [400]);
});
