import test from 'ava';
import { outcomeOf, previewText, progressLines } from '../../../cli/maintenance/text.ts';
import type { MaintenanceNodeJson } from '../../../shared/docker/api/maintenance.ts';

const PLAN = {
  ID: 'p',
  Kind: 'upgrade',
  Message: 'h2: it failed',
  Version: '0.4.0',
  StartedAt: '',
  Scheduled: false,
};

function nodes(phases: readonly string[]): MaintenanceNodeJson[] {
  const common = { Manager: false, Version: '', FollowsPlans: true, NeedsReboot: false, Error: '' };
  return phases.map((Phase, i) => ({
    ...common,
    ID: `n${i}`,
    Hostname: `h${i + 1}`,
    Phase,
    Note: 'the node is down',
  }));
}

// biome-ignore format: one row per line
const ROWS: readonly (readonly [state: string, phases: string[], isSuccess?: boolean, text?: RegExp])[] = [
  ['running', ['done', 'installing']],
  ['cancelling', ['done', 'installing']],
  ['paused', ['done', 'verifying']],
  ['paused', ['done', 'downloaded'], false, /paused after 1 node: run .*resume/],
  ['stopped', ['done', 'failed'], false, /has stopped: h2: it failed\nfix the cause/],
  ['cancelled', ['done', 'cancelled'], false, /cancelled after 1 node$/],
  ['completed', ['done', 'skipped', 'done'], true, /^upgraded 2 nodes to 0\.4\.0\nskipped h2: the node is down$/],
  ['completed', ['skipped'], false, /^upgraded 0 nodes/],
];

for (const [State, phases, isSuccess, text] of ROWS) {
  test(`outcomeOf() handles a ${State} plan whose nodes are ${phases.join(', ')}`, (t) => {
    const outcome = outcomeOf({ ...PLAN, State }, nodes(phases));
    t.is(outcome?.isSuccess, isSuccess);
    t.regex(outcome?.text ?? '', text ?? /^$/);
  });
}

test('progressLines() shows a waiting node only if it has a reason', (t) => {
  const Nodes = nodes(['waiting', 'waiting']).map((node, i) => ({
    ...node,
    Note: i ? 'a backup is running' : '',
  }));
  t.deepEqual([...progressLines({ Nodes }).values()], ['[h2] waiting: a backup is running']);
});

test('previewText() lists the interruptions, obstacles and skipped nodes', (t) => {
  const node = { ID: '', SkipReason: '', Obstacle: '', Interruptions: [] };
  const Interruptions = [
    { Service: 'db', StoppedTasks: 1, Replicas: 1, RemainingReplicas: 0, WaitsForNode: true },
    { Service: 'web', StoppedTasks: 2, Replicas: 5, RemainingReplicas: 3, WaitsForNode: false },
  ];
  const text = previewText([
    { ...node, Hostname: 'h1' },
    { ...node, Hostname: 'h2', Interruptions, Obstacle: 'a backup is running' },
    { ...node, Hostname: 'h3', SkipReason: 'the node is down' },
  ]);
  t.deepEqual(text.trimEnd().split('\n'), [
    'h1: no service is interrupted',
    'h2:',
    '  db is unavailable until the node is back',
    '  web runs 3 of 5 replicas while its tasks move',
    '  would wait: a backup is running',
    'h3: skipped: the node is down',
    'dry run: no node was rebooted',
  ]);
});
