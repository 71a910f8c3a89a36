import test from 'ava';
import type { ControlAccess } from '../../../../agent/api/engine/control-access.ts';
import { engineDispatch } from '../../../../agent/api/engine/dispatch.ts';
import { handoverRoutes } from '../../../../agent/api/recovery/handover-routes.ts';
import type { TaskHosts } from '../../../../agent/api/relay/relayed-routes.ts';
import { SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { partialFake } from '../../../support/partial-fake.ts';

type Control = ReturnType<ControlAccess['control']>;

const JoinToken = `SWMTKN-1-${'0'.repeat(50)}-${'0'.repeat(25)}`;
const BODY = Buffer.from(JSON.stringify({ RemoteAddr: '127.0.0.1:2377', JoinToken }));

for (const [role, status] of [
  ['viewer', 403],
  ['operator', 403],
  ['admin', 200],
] as const) {
  test(`a handover by the role ${role} with the hosts permission returns ${status}`, async (t) => {
    // The managers also return empty lists to a user whose scope excludes every object.
    const control = partialFake<Control>({
      list: async () => ({ objects: [], serviceStatus: [] }),
    });
    const routes = handoverRoutes({
      access: { control: () => control },
      hosts: partialFake<TaskHosts>({}),
      nodeId: () => 'own',
      clock: new ManualClock(),
    });
    const { reply } = await engineDispatch(routes)({
      caller: { ...SOCKET_CALLER, name: 'ann', way: 'certificate', role },
      method: 'POST',
      target: '/cluster/handover',
      headers: { 'content-type': 'application/json', 'content-length': `${BODY.length}` },
      async *body() {
        yield BODY;
      },
      signal: new AbortController().signal,
      hold: () => undefined,
    });
    t.like(reply, { status });
  });
}
