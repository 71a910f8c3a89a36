import test from 'ava';
import { Engine, EngineError } from '../../../cli/engine/io/engine.ts';
import { findTarget } from '../../../cli/task/io/find-target.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';

const MEMBER = { Spec: { Name: 'shop_db', Labels: { [STACK_LABEL]: 'shop' } } };
const TASK = {
  ID: 'dbtask',
  ServiceID: 'dbservice',
  Slot: 1,
  Status: { State: 'running', ContainerStatus: { ContainerID: 'db12' } },
};

/** The responses of a daemon that resolves `db` to an object whose ID begins with it. */
const MATCHES = {
  container: { '/containers/db/json': { Id: 'db12', Name: '/other' } },
  task: { '/tasks/db': TASK },
  service: { '/tasks': [TASK], '/services/dbservice': { Spec: { Name: 'other' } } },
};

function find(responses: Readonly<Record<string, unknown>>) {
  const engine = new Engine('unix:///nonexistent');
  engine.get = async <T>(path: string) => {
    if (Object.hasOwn(responses, path)) return responses[path] as T;
    throw new EngineError(404, 'not found');
  };
  return findTarget(engine, 'db');
}

for (const [kind, match] of Object.entries(MATCHES))
  test(`the name of a service does not select a ${kind} by the beginning of its ID`, async (t) => {
    await t.throwsAsync(find({ ...match, '/services': [MEMBER] }), {
      message: /"db" is ambiguous: use the service's full name \(shop_db\)/,
    });
    t.like(await find({ ...match, '/services': [] }), { id: 'db12' });
  });

test('a service without tasks is reported, although the ID of a container begins with its name', async (t) => {
  const services = [{ Spec: { Name: 'db' } }];
  await t.throwsAsync(find({ ...MATCHES.container, '/tasks': [], '/services': services }), {
    message: /service db has no tasks/,
  });
});

test('the exact name of a container wins over the short name of a service', async (t) => {
  const container = { Id: 'db12', Name: '/db' };
  t.like(await find({ '/containers/db/json': container, '/services': [MEMBER] }), { id: 'db12' });
});
