import test from 'ava';
import { type Engine, EngineError } from '../../../cli/engine/io/engine.ts';
import { runPlan } from '../../../cli/maintenance/io/follow.ts';
import { partialFake } from '../../support/partial-fake.ts';

const LOST = new EngineError(500, 'the response was lost');
const REFUSED = new EngineError(400, 'the last upgrade is running');
const OLD = { ID: 'old', Kind: 'upgrade', Version: '0.4.0', State: 'stopped', Scheduled: false };
const NEW = { ...OLD, ID: 'new', Message: 'the end of the new plan' };

/** Runs an upgrade whose start fails with `error`, and leaves the cluster with the plan `after`. */
function upgrade(error: Error, after: object): Promise<void> {
  let Plan: object = OLD;
  const engine = partialFake<Engine>({
    get: async <T>() => ({ Plan, Nodes: [] }) as T,
    async post() {
      Plan = after;
      throw error;
    },
  });
  return runPlan(engine, { Kind: 'upgrade', Version: '0.4.0' }, false);
}

for (const [what, error] of [
  ["the manager's response", LOST],
  ['the connection', new Error('socket hang up')],
] as const) {
  test(`the client follows a plan that has started although ${what} was lost`, async (t) => {
    await t.throwsAsync(upgrade(error, NEW), { message: /the end of the new plan/ });
  });
}

for (const [what, error, after] of [
  ['no plan has started', LOST, OLD],
  ['a reboot has started instead', LOST, { ...NEW, Kind: 'reboot', Version: '' }],
  ['an upgrade to another version has started instead', LOST, { ...NEW, Version: '0.5.0' }],
  ['the window has started a plan instead', LOST, { ...NEW, Scheduled: true }],
  ['the manager has refused it', REFUSED, NEW],
] as const) {
  test(`the start of a plan fails if ${what}`, async (t) => {
    await t.throwsAsync(upgrade(error, after), { is: error });
  });
}
