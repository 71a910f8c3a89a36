import test from 'ava';
import { replicasText } from '../../../cli/jobs/job-progress.ts';
import { projectView } from '../../../cli/status/project-view.ts';
import { type StatusFacts, statusOf } from '../../../cli/status/status.ts';
import { statusText } from '../../../cli/status/status-text.ts';
import { flatten } from '../../../cli/terminal/styled.ts';
import type { ProblemJson } from '../../../shared/docker/api/problems.ts';
import type { NodeJson, ServiceJson, TaskJson } from '../../../shared/docker/api/swarm.ts';

const NOW = '2026-01-01T00:10:00Z';

const node = (name: string, Availability = 'active'): NodeJson => ({
  ID: name,
  Version: { Index: 1 },
  Spec: { Role: 'worker', Availability },
  Description: { Hostname: name },
  Status: { State: 'ready' },
});

const service = (
  Name: string,
  [RunningTasks = 0, DesiredTasks = 0, CompletedTasks = 0]: readonly number[],
  spec: Partial<ServiceJson['Spec']> = {},
): ServiceJson => ({
  ID: Name,
  Version: { Index: 1 },
  Spec: { Name, Mode: { Replicated: { Replicas: DesiredTasks } }, TaskTemplate: {}, ...spec },
  ServiceStatus: { RunningTasks, DesiredTasks, CompletedTasks },
});

const problem = (Kind: string, Severity: ProblemJson['Severity'], name = 'n1'): ProblemJson => ({
  ID: `${Kind}/${name}`,
  Kind,
  Severity,
  Object: { Type: 'node', ID: name, Name: name },
  Since: '2026-01-01T00:00:00Z',
  Cause: 'a cause',
  Remedy: 'a remedy',
});

const status = (facts: Partial<StatusFacts>, Problems: readonly ProblemJson[] = []) =>
  statusOf({
    isCurrent: true,
    nodes: [node('n1')],
    services: [],
    urlBase: { httpsPort: 443, nodeAddress: undefined },
    operations: [],
    problems: { Now: NOW, Current: true, Problems },
    ...facts,
  });

const plain = (...args: Parameters<typeof statusText>) => flatten(statusText(...args));
const text = (...args: Parameters<typeof status>) => plain(status(...args), Date.parse(NOW));

test('advice leaves a cluster healthy, and a missing leader makes its health unknown', (t) => {
  t.is(status({}, [problem('backup-missing', 'info')]).Health, 'healthy');
  t.is(status({ isCurrent: false }).Health, 'unknown');
});

test('a node is drained only if its drain is known to have finished', (t) => {
  const nodes = [node('n1', 'drain'), node('n2', 'drain')];
  const operations = [{ Kind: 'drain', Object: { ID: 'n1', Name: 'n1' }, Progress: '1 task left' }];
  t.like(status({ nodes, operations }).Nodes, [{ State: 'draining' }, { State: 'drained' }]);
  t.regex(text({ nodes, operations }), /^drain n1 +- +1 task left$/m);
});

test('finished services and jobs lack no tasks, unlike a service that exits and restarts', (t) => {
  const finished = [
    service('job', [0, 1, 1], { Mode: { ReplicatedJob: {} } }),
    service('once', [0, 1, 1], { TaskTemplate: { RestartPolicy: { Condition: 'none' } } }),
    service('seed', [0, 1, 1], { Labels: { 'shoal.may-finish': 'true' } }),
  ];
  t.regex(text({ services: finished }), /^Health: no problems$/m);
  const services = [...finished, service('web', [0, 1, 3])];
  t.regex(text({ services }), /^Health: no problems so far, but waiting for 1 task to start$/m);
  t.deepEqual(services.map(replicasText), [
    '0/1 (1/1 completed)',
    '0/1 (1 completed)',
    '0/1 (1 completed)',
    '0/1',
  ]);
});

test('a long list is shortened, and keeps the entries with problems', (t) => {
  const nodes = Array.from({ length: 30 }, (_, index) => node(`n${index}`));
  const problems = [{ ...problem('disk-pressure', 'critical', 'n29'), Unobserved: true } as const];
  const short = text({ nodes }, problems);
  t.regex(short, /^NODE.*\nn29 +worker +ready +critical\n/);
  t.regex(short, /^\.\.\. and 22 more nodes: use --all$/m);
  t.regex(short, /disk-pressure, for 10 minutes\n +a cause \(last known state\)\n +-> a remedy/);
  t.regex(plain(status({ nodes }, problems), 0, true), /^n28 /m);
});

test('problems with one remedy are grouped, and do not push other problems off the screen', (t) => {
  const same = Array.from({ length: 9 }, (_, at) => problem('disk-pressure', 'warning', `n${at}`));
  const problems = [...same, { ...problem('node-down', 'warning'), Remedy: 'another' }];
  const short = text({}, problems);
  t.regex(
    short,
    /(^warning +node n\d: disk-pressure, for 10 minutes: a cause\n){7} +-> a remedy \(for 9 problems\)\n/m,
  );
  t.regex(
    short,
    /node-down.*\n +a cause\n +-> another\n\.\.\. and 2 more problems: use --all\n\nHealth: 10 warnings/,
  );
  t.regex(plain(status({}, problems), 0, true), /node n8: disk-pressure/);
});

test('an imbalance is listed once with its command, and is no problem', (t) => {
  const Reason = 'h1 has 5 tasks in total, h3 has 0';
  const imbalances = ['a', 'b'].map((name) => ({ ServiceID: name, ServiceName: name, Reason }));
  t.true(
    text({ imbalances }).endsWith(
      `\n\nUnbalanced: ${Reason}.\n  -> move tasks with "shoal service rebalance"\n\nHealth: no problems\n`,
    ),
  );
});

test('adjacent stacks share the line of the same next step', (t) => {
  const ServerLoss = ['x', 'x', 'y'].map((Advice, at) => ({
    Stack: `s${at}`,
    Survives: true,
    Servers: [],
    Advice,
  }));
  const shown = plain({ ...status({}), ServerLoss }, 0, true);
  t.regex(shown, /Stack s0 .*\nStack s1 .*\n {2}-> x\nStack s2 .*\n {2}-> y\n/);
});

/** Returns the text for the project `shop`, which runs on n1, has run on n2 and n3, and mounts the volume `shared`. */
function projectText(facts: Partial<StatusFacts>, Problems: readonly ProblemJson[] = []): string {
  const inStack = (stack: string) => ({ Labels: { 'com.docker.stack.namespace': stack } });
  const TaskTemplate = { ContainerSpec: { Image: 'web', Mounts: [{ Source: 'shared' }] } };
  const web = service('shop_web', [1, 1], { ...inStack('shop'), TaskTemplate });
  const tasks = ['running', 'shutdown', 'shutdown'].map(
    (DesiredState, at) => ({ NodeID: `n${at + 1}`, DesiredState }) as TaskJson,
  );
  const whole = statusOf(
    {
      isCurrent: true,
      nodes: [node('n1'), node('n2'), { ...node('n3'), Status: { State: 'down' } }, node('n4')],
      services: [web, service('blog_db', [0, 1], inStack('blog')), service('solo', [1, 1])],
      urlBase: { httpsPort: 443, nodeAddress: undefined },
      operations: [],
      problems: { Now: NOW, Current: true, Problems },
      ...facts,
    },
    'shop',
  );
  if (whole.Project === undefined) throw new Error('the status has no project');
  return plain(projectView(whole, whole.Project, [web], tasks), Date.parse(NOW));
}

const about = (base: ProblemJson, subject: ProblemJson['Object']) => ({ ...base, Object: subject });

test('the view of a project has its services and nodes, and one line for other problems', (t) => {
  const shown = projectText({}, [
    about(problem('crash-loop', 'critical'), { Type: 'service', ID: 'b', Name: 'blog_db' }),
    problem('memory-low', 'warning', 'n4'),
  ]);
  t.is(
    shown,
    `NODE  ROLE    STATE  PROBLEMS  ADDRESS
n1    worker  ready  -
n3    worker  down   -
... and 2 other nodes: use --all

SERVICE OF shop  TASKS  PROBLEMS  URLS
web              1/1    -

Health of shop: no problems
Elsewhere: 1 critical problem (service blog_db: crash-loop), 1 warning: use --all
`,
  );
});

test('the view of a project keeps the problems and operations that affect it', (t) => {
  const operations = [
    { Kind: 'backup', Progress: '' },
    ...[
      ['release', 'shop'],
      ['release', 'blog'],
      ['drain', 'n1'],
      ['drain', 'n4'],
      ['volume-move', 'shared'],
      ['volume-move', 'blog_data'],
    ].map(([Kind = '', Name = '']) => ({ Kind, Object: { ID: Name, Name }, Progress: '' })),
  ];
  const shown = projectText({ operations }, [
    problem('node-down', 'critical', 'n3'),
    about(problem('backup-failed', 'critical'), { Type: 'cluster', ID: 'c', Name: '' }),
    about(problem('move-stalled', 'warning'), { Type: 'volume', ID: 'v', Name: 'shared' }),
  ]);
  t.deepEqual(shown.match(/^(backup|(release|drain|volume-move) \w+)/gm), [
    'backup',
    'release shop',
    'drain n1',
    'volume-move shared',
  ]);
  t.regex(shown, /node-down.*backup-failed.*move-stalled/s);
  t.true(shown.endsWith('\nHealth of shop: 2 critical problems, 1 warning\n'));
});

test('the view of a project gives the advice about backups once', (t) => {
  const missing = {
    ...about(problem('backup-missing', 'info'), { Type: 'service', ID: 'shop_web', Name: 'web' }),
    Remedy: 'run "shoal backup schedule @daily --to TARGET"',
  };
  const count = (problems: readonly ProblemJson[], HoldsBackups = false) => {
    const server = { NodeID: 'n1', Hostname: 'n1', Services: [], Data: [], WithoutBackup: [] };
    const Servers = [{ ...server, HoldsBackups }];
    const Advice = 'schedule backups with "shoal backup schedule"';
    const serverLoss = ['shop', 'blog'].map((Stack) => ({
      Stack,
      Survives: false,
      Servers,
      Advice,
    }));
    return projectText({ serverLoss }, problems).match(/shoal backup schedule/g)?.length;
  };
  t.deepEqual([count([missing]), count([]), count([missing], true)], [1, 1, 2]);
});
