import test from 'ava';
import { runPreStop } from '../../../../agent/cluster/task/pre-stop.ts';
import type { Runtime } from '../../../../agent/containers/runtime/types.ts';
import { silentLog } from '../../../../shared/log.ts';
import { ManualClock, settle } from '../../../support/manual-clock.ts';
import { taskFixture } from '../../../support/objects.ts';

/** A container in which a command takes `takesMs`. */
function setUp(takesMs: number, exitCode = 0) {
  const clock = new ManualClock();
  const ran: string[][] = [];
  const warnings: unknown[] = [];
  const killed: number[] = [];
  const exec: unknown = async (_id: string, { cmd }: { cmd: string[] }) => {
    ran.push([...cmd]);
    const end = Promise.withResolvers<void>();
    clock.after(takesMs, end.resolve);
    return {
      async *output() {
        await end.promise;
        yield { data: Buffer.from('') };
      },
      async wait() {
        await end.promise;
        return exitCode;
      },
      async kill(signal: number) {
        killed.push(signal);
        end.resolve();
      },
    };
  };
  const warn = (_: string, fields: unknown) => warnings.push(fields);
  const deps = {
    clock,
    log: { ...silentLog, warn },
    runtime: { exec } as Pick<Runtime, 'exec'>,
  };
  return { clock, deps, ran, warnings, killed };
}

const task = (label: string | undefined) =>
  taskFixture({
    serviceLabels: label === undefined ? {} : { 'shoal.pre-stop': label },
    spec: { container: { image: 'web:1', stopGracePeriodNs: 8_000_000_000 } },
  });
const never = { containerId: 'c', exit: new Promise<never>(() => undefined) };

test("the pre-stop command's duration is deducted from the grace period", async (t) => {
  const { clock, deps, ran, warnings } = setUp(3_000);
  const left = runPreStop(deps, task('quit'), never);
  await settle();
  await clock.advance(3_000);
  t.deepEqual(await left, { graceMs: 5_000 });
  t.deepEqual(ran, [['/bin/sh', '-c', 'quit']]);
  t.deepEqual(warnings, []);
});

test('a pre-stop command that exceeds the grace period is killed and logged', async (t) => {
  const { clock, deps, killed, warnings } = setUp(3_600_000);
  const left = runPreStop(deps, task('quit'), never);
  for (let second = 0; second < 20; second++) {
    await settle();
    await clock.advance(1_000);
  }
  t.is((await left).graceMs, 0);
  t.deepEqual(killed, [9]);
  t.is(warnings.length, 1);
});

test('pre-stop ends when the task exits, and a task without a command keeps its full grace period', async (t) => {
  const { deps, ran } = setUp(3_600_000);
  const exit = Promise.resolve({ exitCode: 0, oomKilled: false });
  t.like(await runPreStop(deps, task('quit'), { containerId: 'c', exit }), { graceMs: 8_000 });
  t.deepEqual(await runPreStop(deps, task(undefined), never), {});
  t.is(ran.length, 1);
});
