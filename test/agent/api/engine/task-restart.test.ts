import test from 'ava';
import { containerLifecycleRoutes } from '../../../../agent/api/engine/routes/container-lifecycle.ts';
import type { Call } from '../../../../agent/api/http/http.ts';
import { Router } from '../../../../agent/api/http/router.ts';
import { FIRST_RUN } from '../../../../agent/cluster/task/task-runs.ts';
import type { RunRecord } from '../../../../agent/containers/runtime/run-record.ts';
import type { Container } from '../../../../agent/containers/runtime/types.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { partialFake } from '../../../support/partial-fake.ts';

type Deps = Parameters<typeof containerLifecycleRoutes>[0];
const ID = 'c'.repeat(64);

function containerOf(status: string, startedAtMs: number, runs?: RunRecord): Container {
  return { config: { id: ID, name: 'web', runs }, state: { status, startedAtMs } } as Container;
}

/** Sends `docker restart` for a task's container, which has become `later` one second after its stop. */
async function restart(runs: RunRecord | undefined, later: Container | undefined) {
  const clock = new ManualClock();
  let container: Container | undefined = containerOf('running', 1, runs);
  const routes = containerLifecycleRoutes(
    partialFake<Deps>({
      clock,
      membership: partialFake<Deps['membership']>({ expectRestart: () => true }),
      runtime: partialFake<Deps['runtime']>({ get: async () => container }),
      lifecycle: partialFake<Deps['lifecycle']>({
        stop: async () => {
          container = containerOf('exited', 1, runs);
          clock.after(1_000, () => {
            container = later;
          });
          return true;
        },
      }),
    }),
  );
  const match = new Router(routes).find('POST', `/containers/${ID}/restart`);
  const call = partialFake<Call>({ params: match?.params, query: new URLSearchParams() });
  const result = Promise.resolve(match?.handler(call)).then(
    (reply) => reply && 'status' in reply && reply.status,
    (error: { code: string }) => error.code,
  );
  await clock.advance(60_000);
  return await result;
}

for (const [outcome, later, expected] of [
  ['runs again', containerOf('running', 2, FIRST_RUN), 204],
  ['has run again and exited', containerOf('exited', 2, FIRST_RUN), 204],
  [
    'ends with its task',
    containerOf('exited', 1, { ...FIRST_RUN, end: 'final' }),
    'failed-precondition',
  ],
  ['is removed', undefined, 'failed-precondition'],
  ['keeps waiting', containerOf('exited', 1, FIRST_RUN), 'deadline-exceeded'],
] as const)
  test(`"docker restart" returns ${expected} if a task's container ${outcome}`, async (t) => {
    t.is(await restart(FIRST_RUN, later), expected);
  });

test('"docker restart" does not wait for a container whose task the managers replace', async (t) => {
  t.is(await restart(undefined, undefined), 204);
});
