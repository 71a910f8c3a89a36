import test from 'ava';
import { type Engine, EngineError } from '../../../cli/engine/io/engine.ts';
import { tasksOfServices } from '../../../cli/task/io/service-tasks.ts';

const TASKS = [{ ServiceID: 'web' }, { ServiceID: 'other' }, {}];

function failingFilter(status: number) {
  const get = async (_path: string, filters?: object) => {
    if (filters) throw new EngineError(status, 'the filter failed');
    return TASKS;
  };
  return { get } as Pick<Engine, 'get'>;
}

test('a removed service does not hide the tasks of the others', async (t) => {
  const tasks = await tasksOfServices(failingFilter(404), [{ ID: 'web' }, { ID: 'removed' }]);
  t.deepEqual(tasks, [{ ServiceID: 'web' }]);
});

test('any other error of the filter is thrown', async (t) => {
  await t.throwsAsync(tasksOfServices(failingFilter(503), [{ ID: 'web' }]), { message: /filter/ });
});

test('an empty list of services selects no task', async (t) => {
  t.deepEqual(await tasksOfServices(failingFilter(503), []), []);
});
