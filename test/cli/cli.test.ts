import test from 'ava';
import { cronText } from '../../cli/jobs/cron.ts';
import { nodeRows, serviceRows, taskRows } from '../../cli/output/rows.ts';
import {
  type ServiceFlags,
  scaledMode,
  scalePair,
  serviceSpec,
} from '../../cli/service/service-spec.ts';
import { ageText, table } from '../../cli/terminal/table.ts';
import type { ServiceSpecJson } from '../../shared/docker/api/service-spec.ts';
import { withForceUpdate } from '../../shared/model/service/restart.ts';

const FLAGS: ServiceFlags = {
  name: 'web',
  replicas: '2',
  mode: undefined,
  maxConcurrent: undefined,
  network: ['net'],
  publish: ['8080:80', '53/udp'],
  env: ['A=b=c'],
  label: ['x=y=z'],
  constraint: [],
  limitMemory: '64m',
  limitCpu: '0.5',
};

test('table() pads columns without trailing whitespace', (t) => {
  t.is(
    table(
      ['ID', 'NAME'],
      [
        ['1', 'web'],
        ['200', ''],
      ],
    ),
    'ID   NAME\n1    web\n200\n',
  );
});

test('table() prints one line per row and replaces terminal control characters in cells', (t) => {
  t.is(table(['CHANGE'], [['exec sh -c a\n\x1b[2Jb\x9b1m']]), 'CHANGE\nexec sh -c a??[2Jb?1m\n');
});

test('ageText() uses the largest whole unit', (t) => {
  t.deepEqual([999, 1_000, 59_999, 60_000, 7_200_000, 90_000_000].map(ageText), [
    'less than a second',
    '1 second',
    '59 seconds',
    '1 minute',
    '2 hours',
    '1 day',
  ]);
});

test('serviceSpec() builds the body of a create request', (t) => {
  t.like(serviceSpec('img', ['sh'], FLAGS), {
    Name: 'web',
    Labels: { x: 'y=z' },
    Mode: { Replicated: { Replicas: 2 } },
    EndpointSpec: {
      Ports: [
        { Protocol: 'tcp', TargetPort: 80, PublishedPort: 8080, PublishMode: 'ingress' },
        { Protocol: 'udp', TargetPort: 53, PublishMode: 'ingress' },
      ],
    },
    TaskTemplate: {
      ContainerSpec: { Image: 'img', Args: ['sh'], Env: ['A=b=c'] },
      Resources: { Limits: { MemoryBytes: 67_108_864, NanoCPUs: 5e8 } },
      Networks: [{ Target: 'net' }],
    },
  });
});

for (const [flag, value, message] of [
  ['publish', ['x:80'], /--publish/],
  ['limitMemory', 'much', /--limit-memory/],
  ['limitCpu', 'x', /--limit-cpu/],
  ['replicas', 'two', /--replicas/],
  ['mode', 'daemon', /--mode/],
  ['maxConcurrent', '2', /--max-concurrent/],
] as const) {
  test(`serviceSpec() names the invalid flag: ${flag}`, (t) => {
    t.throws(() => serviceSpec('img', [], { ...FLAGS, [flag]: value }), { message });
  });
}

test('jobs are created, scaled and displayed as in Docker', (t) => {
  const job = { ...FLAGS, mode: 'replicated-job', replicas: '5' };
  const mode = (flags: ServiceFlags) => (serviceSpec('img', [], flags) as ServiceSpecJson).Mode;
  t.deepEqual(mode(job), { ReplicatedJob: { MaxConcurrent: 5, TotalCompletions: 5 } });
  const Mode = mode({ ...job, maxConcurrent: '2' });
  t.deepEqual(Mode, { ReplicatedJob: { MaxConcurrent: 2, TotalCompletions: 5 } });
  t.deepEqual(scaledMode('x', Mode, 9), {
    ReplicatedJob: { MaxConcurrent: 2, TotalCompletions: 9 },
  });
  t.throws(() => scaledMode('x', mode({ ...FLAGS, mode: 'global-job' }), 9), {
    message: /^cannot scale global service x/,
  });
  const Spec = { Name: 'x', Mode, TaskTemplate: { ContainerSpec: { Image: 'img' } } };
  const ServiceStatus = { RunningTasks: 2, DesiredTasks: 2, CompletedTasks: 3 };
  const { rows } = serviceRows([{ ID: 'id', Version: { Index: 1 }, Spec, ServiceStatus }]);
  t.deepEqual(rows[0]?.slice(2, 4), ['replicated job', '2/2 (3/5 completed)']);
});

test('a scheduled job shows its last and next run', (t) => {
  const spec = { ...FLAGS, mode: 'replicated-job', replicas: '1', label: ['cron.schedule=@daily'] };
  const job = {
    ID: 'id',
    Version: { Index: 1 },
    Spec: serviceSpec('img', [], spec) as ServiceSpecJson,
    ServiceStatus: { RunningTasks: 0, DesiredTasks: 1, CompletedTasks: 1 },
    JobStatus: { LastExecution: '2026-01-01T00:00:00.1Z', NextExecution: '2026-01-02T00:00:00Z' },
  };
  const nowMs = Date.parse('2026-01-01T01:00:01Z');
  t.is(
    cronText(job, nowMs),
    `web: replicated job, 0/1 (1/1 completed)
Schedule: @daily (UTC)
Last run: 2026-01-01T00:00:00.1Z, 1 hour ago
Next run: 2026-01-02T00:00:00Z, in 22 hours
`,
  );
  t.regex(
    cronText({ ...job, JobStatus: {} }, nowMs),
    /Last run: none yet\nNext run: none \(the schedule is/,
  );
  const { headings, rows } = serviceRows([job]);
  t.deepEqual([headings[6], rows[0]?.[6]], ['NEXT RUN', '2026-01-02T00:00:00Z']);
  t.is(withForceUpdate(withForceUpdate(job.Spec)).TaskTemplate.ForceUpdate, 2);
});

test('scalePair() parses SERVICE=N and rejects other input', (t) => {
  t.deepEqual(scalePair('web=5'), { service: 'web', replicas: 5 });
  for (const text of ['web', 'web=', 'web=-1', '=3'])
    t.throws(() => scalePair(text), { message: /SERVICE=REPLICAS/ });
});

test('a node that has never connected is listed without a hostname', (t) => {
  const node = (ID: string, Description: object) => ({
    ID,
    Version: { Index: 1 },
    Spec: { Role: 'worker', Availability: 'active' },
    Description,
    Status: { State: 'unknown' },
  });
  const { rows } = nodeRows([node('y', {}), node('z', { Hostname: 'h1' }), node('x', {})], '');
  t.deepEqual(
    rows.map((row) => row.slice(0, 2)),
    [
      ['z', 'h1'],
      ['x', ''],
      ['y', ''],
    ],
  );
});

test('list rows show the leader, the replica counts and the task history of a slot', (t) => {
  const node = (id: string, hostname: string, leader: boolean) => ({
    ID: id,
    Version: { Index: 1 },
    Spec: { Role: 'manager', Availability: 'active' },
    Description: { Hostname: hostname, Engine: { EngineVersion: '1' } },
    Status: { State: 'ready', Addr: '10.0.0.1' },
    ManagerStatus: { Leader: leader, Reachability: 'reachable' },
  });
  const nodes = [node('b', 'h2', true), node('a', 'h1', false)];
  t.deepEqual(
    nodeRows(nodes, 'a').rows.map((row) => [row[0], row[1], row[5]]),
    [
      ['a *', 'h1', 'Reachable'],
      ['b', 'h2', 'Leader'],
    ],
  );
  const spec = {
    Name: 'web',
    Mode: { Replicated: { Replicas: 3 } },
    TaskTemplate: { ContainerSpec: { Image: `web:1@sha256:${'a'.repeat(64)}` } },
  };
  t.deepEqual(
    serviceRows([
      {
        ID: 's',
        Version: { Index: 1 },
        Spec: spec,
        ServiceStatus: { RunningTasks: 1, DesiredTasks: 3 },
        Endpoint: { Ports: [{ Protocol: 'tcp', TargetPort: 80, PublishedPort: 8080 }] },
      },
    ]).rows,
    [['s', 'web', 'replicated', '1/3', 'web:1', '*:8080->80/tcp']],
  );
  const task = (id: string, slot: number, at: string) => ({
    ID: id,
    CreatedAt: id === 'old' ? '2025-12-01T00:00:00Z' : at,
    ServiceID: 's',
    Slot: slot,
    NodeID: 'a',
    Spec: spec.TaskTemplate,
    Status: { State: 'running', Timestamp: at },
    DesiredState: 'running',
  });
  const rows = taskRows(
    [task('old', 1, '2026-01-01T00:01:00Z'), task('new', 1, '2026-01-01T00:00:00Z')],
    nodes,
    [{ ID: 's', Version: { Index: 1 }, Spec: spec }],
    Date.parse('2026-01-01T00:02:00Z'),
  ).rows;
  t.deepEqual(
    rows.map((row) => [row[0], row[1], row[3], row[5]]),
    [
      ['new', 'web.1', 'h1', 'Running 2 minutes ago'],
      ['old', ' \\_ web.1', 'h1', 'Running 1 minute ago'],
    ],
  );
  const down = nodes.map((each) => ({ ...each, Status: { State: 'down' } }));
  const kept = task('kept', 1, '2026-01-01T00:00:00Z');
  const failed = { ...kept, Slot: 2, Status: { ...kept.Status, State: 'failed' } };
  t.deepEqual(
    taskRows([kept, failed], down, [], Date.parse('2026-01-01T00:02:00Z')).rows.map(
      (row) => row[5],
    ),
    ['Unknown (node down)', 'Failed 2 minutes ago'],
  );
});
