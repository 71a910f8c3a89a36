import test from 'ava';
import { ConnectionLostError } from '../../../cli/engine/io/connection.ts';
import { type Engine, EngineError } from '../../../cli/engine/io/engine.ts';
import { runPlan } from '../../../cli/maintenance/io/follow.ts';
import { partialFake } from '../../support/partial-fake.ts';

/** Runs an upgrade whose first start fails with `error`. Returns the result and the plan ID of each start. */
function upgrade(error: Error) {
  const ids: string[] = [];
  const engine = partialFake<Engine>({
    async get<T>() {
      const Plan = {
        ID: ids[0],
        Kind: 'upgrade',
        State: 'stopped',
        Message: 'the end of the plan',
      };
      return { Plan, Nodes: [] } as T;
    },
    async post<T>(_path: string, body: unknown) {
      if (ids.push((body as { PlanID: string }).PlanID) === 1) throw error;
      return { ID: ids[0] } as T;
    },
  });
  return { ids, result: runPlan(engine, { Kind: 'upgrade', Version: '0.4.0' }, false) };
}

for (const [what, error] of [
  ["the manager's response", new EngineError(500, 'the response was lost')],
  ['the connection', new ConnectionLostError('socket hang up')],
] as const) {
  test(`the client repeats a start with the same ID if ${what} was lost, and follows the plan`, async (t) => {
    const { ids, result } = upgrade(error);
    await t.throwsAsync(result, { message: /the end of the plan/ });
    t.deepEqual(ids, [ids[0], ids[0]]);
  });
}

test('the client does not repeat a start that the manager has refused', async (t) => {
  const refusal = new EngineError(400, 'the last upgrade is running');
  const { ids, result } = upgrade(refusal);
  await t.throwsAsync(result, { is: refusal });
  t.is(ids.length, 1);
});
