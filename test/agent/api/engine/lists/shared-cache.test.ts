import test from 'ava';
import type { EngineDeps } from '../../../../../agent/api/engine/deps.ts';
import { serviceRoutes } from '../../../../../agent/api/engine/routes/services.ts';
import { taskRoutes } from '../../../../../agent/api/engine/routes/tasks.ts';
import type { Call } from '../../../../../agent/api/http/http.ts';
import { type Caller, SOCKET_CALLER } from '../../../../../shared/access/caller.ts';
import { Service, StoreObject, Task } from '../../../../../shared/gen/shoal/v1/objects.ts';
import { partialFake } from '../../../../support/partial-fake.ts';

const VIEWER: Caller = { ...SOCKET_CALLER, role: 'viewer', way: 'token' };

/** A manager that returns the same version of an object with the reader's role in it. */
const control = ({ role }: Caller) => ({
  async *listParts(kind: 'service' | 'task') {
    const [head, task] = [
      { id: 'a', meta: { version: 1 } },
      { container: { env: [`FOR=${role}`] } },
    ];
    const object: StoreObject = {
      kind:
        kind === 'task'
          ? { $case: 'task', value: Task.fromPartial({ ...head, spec: task }) }
          : { $case: 'service', value: Service.fromPartial({ ...head, spec: { task } }) },
    };
    const entries = [Buffer.from(StoreObject.encode(object).finish())];
    yield { entries, serviceStatus: [], decode: () => object.kind?.value };
  },
});

for (const path of ['/services', '/tasks'])
  test(`GET ${path} never returns the text that was rendered for another role`, async (t) => {
    const deps = { access: { control } } as unknown as EngineDeps;
    const routes = [...serviceRoutes(deps), ...taskRoutes(deps)];
    const [, handle] = routes.find(([pattern]) => pattern === `GET ${path}`) ?? [];
    for (const caller of [VIEWER, SOCKET_CALLER, VIEWER]) {
      const { signal } = new AbortController();
      const call = partialFake<Call>({
        caller,
        query: new URLSearchParams(),
        signal,
        reads: partialFake({}),
      });
      const reply = await handle?.(call);
      const text = reply?.kind === 'text' ? `${reply.body}` : '';
      t.true(text.includes(`FOR=${caller.role}`), text);
    }
  });
