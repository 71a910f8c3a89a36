// Services and tasks: each row of the flag tables, seeded combinations, and request bodies as SDKs send them.
import { rmSync } from 'node:fs';
import test from 'ava';
import { IMAGE, until } from '../e2e/support/cluster.ts';
import {
  ADDED,
  CREATE,
  CREATE_ARGS,
  FILES,
  metConstraints,
  PUBLISHED,
  REFUSED,
  REMOVED,
  VALUES,
  writeFiles,
} from '../e2e/tables/service-flags.ts';
import { SeededRandom } from '../support/seeded-random.ts';
import type { Engine } from './support/engine.ts';
import { eventTime } from './support/event-time.ts';
import { ACCEPTED, INVALID, jsonText, WITHOUT_EFFECT } from './support/service-bodies.ts';
import { differentialSuite, IS_FULL_RUN, pick, SEED, sample } from './support/suite.ts';
import { filters, observeService, taskIn, UNORDERED, updateByCli } from './support/swarm.ts';

writeFiles();
test.after.always(() => rmSync(FILES, { recursive: true, force: true }));

const CREATE_IDLE = 'service create -d --no-resolve-image';
const compare = differentialSuite({
  name: 'svc',
  section: 'Services and tasks',
  swarm: true,
  async prepare(engine) {
    for (const name of ['flags-net', 'flags-other'])
      await engine.ok(`network create -d overlay ${name}`);
    for (const kind of ['secret', 'config']) {
      for (const name of ['one', 'two']) await engine.ok(`${kind} create ${name} ${FILES}/note`);
    }
    await engine.ok(`config create --template-driver golang filled ${FILES}/filled`);
    await engine.ok(`${CREATE_IDLE} --name taken --replicas 0 --publish 7200:80 ${IMAGE}`);
  },
});

/** Each flag of `CREATE` with its value. The scenarios choose the name and the count. */
const FLAGS = CREATE.trim()
  .split(/\s+(?=--)/)
  .filter((flag) => !/^--(name|replicas) /.test(flag));
const ROWS = [
  ...FLAGS,
  ...Object.entries(VALUES)
    .flatMap(([flag, rows]) => rows.map(([value]) => `--${flag} ${value}`))
    // Swarm validates templates without the service's labels, and so rejects this row.
    .filter((row) => !row.includes('.Service.Labels')),
  ...PUBLISHED.map(([value]) => `--publish ${value}`),
  ...metConstraints('id', 'x86_64', '192.0.2.1').map((each) => `--constraint ${each}`),
  '--no-healthcheck',
];
const ALL_FLAGS = `--replicas 0 ${FLAGS.join(' ')}`.split(/\s+/);

/** Swarm drops these options, and Shoal stores them. */
const DROPPED = /consistency=|bind-recursive=(writable|readonly)/;

async function observeFlags(engine: Engine, flags: string): Promise<void> {
  await engine.ok(`${CREATE_IDLE} --name row --replicas 0 ${flags} ${IMAGE}`);
  await observeService(engine, 'row', flags, DROPPED.test(flags) ? 'service-mount' : 'service');
  await engine.request('DELETE /services/row');
}

compare('each flag of docker service create matches Docker', async (engine) => {
  for (const flags of sample(ROWS, 12)) await observeFlags(engine, flags);
});

compare('seeded combinations of flags match Docker', async (engine) => {
  const random = new SeededRandom(SEED);
  for (let round = 0; round < (IS_FULL_RUN ? 20 : 3); round++) {
    await observeFlags(engine, pick(FLAGS, 8, random).join(' '));
  }
});

compare('each flag of docker service update, and a no-op update, match Docker', async (engine) => {
  await engine.ok([...`${CREATE_IDLE} --name all`.split(' '), ...ALL_FLAGS, ...CREATE_ARGS]);
  await observeService(engine, 'all', 'created');
  const rows = Object.entries({ ...ADDED, ...REMOVED }).map(([flag, [value]]) => [
    `--${flag}`,
    value,
  ]);
  const others = [['--force'], ['--image', 'other:2'], ['--generic-resource-add', 'GPU=1']];
  for (const [index, flags] of sample([...rows, ...others], 5).entries()) {
    const { code } = await updateByCli(engine, [
      'service',
      'update',
      '-d',
      '--no-resolve-image',
      ...flags,
      // A sample can remove what it never added. The label makes each update a change.
      `--label-add=step=${index}`,
      'all',
    ]);
    engine.record('service-update', code, { label: flags.join(' ') });
    await observeService(engine, 'all', flags.join(' '), 'service-idle');
  }
  await updateByCli(engine, ['service', 'update', '-d', '--no-resolve-image', 'all']);
  const { Spec, PreviousSpec } = (await engine.request('GET /services/all')).body;
  engine.record('service-unchanged', {
    isEqual: Spec.Labels.step === PreviousSpec.Labels.step,
  });
  await engine.request('DELETE /services/all');
});

compare('service flags that Shoal rejects are compared with Docker', async (engine) => {
  for (const [flags] of sample(REFUSED, 3)) {
    const { code } = await engine.docker(
      `${CREATE_IDLE} --name row --replicas 0 ${flags} ${IMAGE}`,
    );
    engine.record(`service-rejected ${flags.replace(/^--(\S+) (\S*).*/, '$1 $2')}`, code);
    await engine.request('DELETE /services/row');
  }
});

compare('service specs from SDKs and resubmitted inspect output match Docker', async (engine) => {
  for (const [kind, bodies] of [
    ['service-create', ACCEPTED],
    ['service-warning', WITHOUT_EFFECT],
  ] as const) {
    for (const [label, fields] of Object.entries(bodies)) {
      const body = jsonText({ Name: 'raw', ...fields });
      const { status } = await engine.observe(kind, 'POST /services/create', { body, label });
      if (status !== 201) continue;
      await observeService(engine, 'raw', label);
      const spec = await until('an update that is in sequence', async () => {
        const { Version, Spec } = (await engine.request('GET /services/raw')).body;
        const line = `POST /services/raw/update?version=${Version.Index}`;
        const response = await engine.request(line, { body: jsonText(Spec) });
        if (response.status !== 200) throw new Error(response.body.message);
        return (await engine.request('GET /services/raw')).body.Spec;
      });
      engine.record('service', { Spec: spec }, { label: `${label}, sent back` });
      await engine.request('DELETE /services/raw');
    }
  }
});

compare('responses to invalid bodies and requests match Docker', async (engine) => {
  for (const [label, fields] of Object.entries(INVALID)) {
    const body = { Name: 'raw', ...fields };
    await engine.observe(`service-error ${label}`, 'POST /services/create', { body, label });
  }
  await observeService(engine, 'taken', 'taken');
  const { Version, Spec } = (await engine.request('GET /services/taken')).body;
  const update = `POST /services/taken/update?version=${Version.Index}`;
  for (const [label, line, body] of [
    ['rename', update, { ...Spec, Name: 'other' }],
    ['mode change', update, { ...Spec, Mode: { Global: {} } }],
    ['no previous spec', `${update}&rollback=previous`, Spec],
    ['old version', 'POST /services/taken/update?version=1', Spec],
    ['no version', 'POST /services/taken/update', Spec],
    ['missing', 'POST /services/missing/update?version=1', Spec],
  ] as const) {
    await engine.observe('service-update-error', line, { body, label });
  }
  for (const line of [
    'GET /services/missing',
    'DELETE /services/missing',
    'GET /services/missing/logs?stdout=1',
    'GET /tasks/missing',
    `GET /services?${filters({ color: ['red'] })}`,
    `GET /tasks?${filters({ color: ['red'] })}`,
    `GET /tasks?${filters({ service: ['missing'] })}`,
    `GET /tasks?${filters({ node: ['missing'] })}`,
  ]) {
    await engine.observe('service-lookup', line);
  }
});

compare('a running service matches Docker during an update and a rollback', async (engine) => {
  const since = await eventTime();
  const quick = '--stop-signal KILL --update-monitor 1ms --rollback-monitor 1ms';
  const flags = `--name live --label a=b --network flags-net --publish 7300:80 --publish mode=host,target=81,published=7301 ${quick}`;
  const script = 'echo out; sleep 0.1; echo err >&2; exec sleep 1d';
  await engine.ok([...`${CREATE_IDLE} ${flags} ${IMAGE} sh -c`.split(' '), script]);
  const first = await taskIn(engine, 'live', 'running');
  await observeService(engine, 'live', 'running');
  await engine.observe('task', `GET /tasks/${first}`, { unordered: UNORDERED });
  for (const query of [
    `status=true&${filters({ name: ['liv'] })}`,
    filters({ label: ['a=b'], mode: ['replicated'] }),
    filters({ mode: ['global'] }),
    filters({ runtime: ['plugin'] }),
  ]) {
    await engine.observe('service', `GET /services?${query}`, { unordered: UNORDERED });
  }
  for (const given of [
    { name: ['live'] },
    { label: ['a=b'] },
    { id: [first.slice(0, 9)] },
    { service: ['live'], 'desired-state': ['shutdown'] },
  ]) {
    const { body } = await engine.request(`GET /tasks?${filters(given)}`);
    engine.record('task-count', body.length, { label: Object.keys(given).join() });
  }
  await until('both log lines', async () =>
    (await engine.docker('service logs live')).stderr.includes('err'),
  );
  for (const query of [
    'stdout=1&stderr=1',
    'stderr=1&timestamps=1',
    'stdout=1&details=1',
    'stdout=1&stderr=1&tail=1',
  ]) {
    for (const path of ['/services/live', `/tasks/${first}`]) {
      await engine.observe('service-logs', `GET ${path}/logs?${query}`);
    }
  }
  for (const [command, state] of [
    ['update --env-add A=b --no-resolve-image', 'completed'],
    ['rollback', 'rollback_completed'],
  ]) {
    await updateByCli(engine, `service ${command} -d live`.split(' '));
    await until(
      `the state ${state}`,
      async () => (await engine.request('GET /services/live')).body.UpdateStatus?.State === state,
    );
    await observeService(engine, 'live', `${state}`);
  }
  await engine.observe('task-stopped', `GET /tasks/${first}`, { unordered: UNORDERED });
  await updateByCli(engine, ['service', 'scale', '-d', 'live=0']);
  await engine.observe('service-remove', 'DELETE /services/live');
  // The number of updates depends on how often the managers write. Their distinct forms do not.
  await until('the event of the removal', async () => {
    const query = `since=${since}&until=${await eventTime()}&${filters({ type: ['service'], service: ['live'] })}`;
    const events = [(await engine.request(`GET /events?${query}`)).body].flat();
    if (events.at(-1)?.Action !== 'remove') return false;
    engine.record('service-event', [events[0], events.at(-1)]);
    const changes = events.flatMap(({ Actor }) =>
      Object.entries(Actor.Attributes).map((each) => each.join('=')),
    );
    engine.record(
      'service-event-attributes',
      Object.fromEntries(changes.map((each) => [each, true])),
    );
    return true;
  });
});

compare('completed, failed, rejected and pending tasks match Docker', async (engine) => {
  const rows = [
    ['complete', '--mode replicated-job', 'true'],
    ['failed', '--restart-condition none', 'false'],
    ['rejected', '--restart-condition none --mount type=bind,src=/missing,dst=/m', 'true'],
    ['pending', '--constraint node.labels.none==1', 'true'],
    ['complete', '--mode global-job', 'true'],
  ] as const;
  await Promise.all(
    rows.map(async ([state, flags, command], index) => {
      const name = `ends${index}`;
      await engine.ok(`${CREATE_IDLE} --name ${name} ${flags} ${IMAGE} ${command}`);
      const id = await taskIn(engine, name, state);
      await until('the managers to react', async () => {
        const { DesiredState, Status } = (await engine.request(`GET /tasks/${id}`)).body;
        return state === 'pending' ? Status.Err : DesiredState !== 'running';
      });
      await engine.observe(`task-${state}`, `GET /tasks/${id}`, { label: flags });
      const kind = state === 'complete' ? 'job' : 'service';
      await observeService(engine, name, flags, kind);
      await engine.observe(kind, `GET /services?status=true&${filters({ name: [name] })}`);
      await engine.request(`DELETE /services/${name}`);
    }),
  );
});
