import test from 'ava';
import {
  type ClusterConditions,
  type DeadlineRule,
  type NodeEvidence,
  nodeDeadline,
  type SessionReport,
} from '../../../../manager/nodes/dispatcher/node-deadline.ts';
import { AdaptiveTimeout } from '../../../../shared/adaptive-timeout.ts';

// In each row, the last heartbeat was at 10 s, and the leader decides at 12 s.
const NOW_MS = 12_000;
const REPORT: SessionReport = {
  atMs: 10_000,
  reportedAtMs: NOW_MS,
  isSteady: false,
  session: { nodeId: 'n1' },
  manager: { id: 'm1', digestAtMs: NOW_MS, isLagging: false },
};
const NODE: NodeEvidence = {
  restartedAtMs: 0,
  postponedMs: 0,
  heard: REPORT,
  rhythm: new AdaptiveTimeout(),
  slowLink: undefined,
};
const CLUSTER: ClusterConditions = {
  heartbeatPeriodMs: 1_000,
  reconnectSpreadMs: 0,
  nodeCount: 3,
  upCount: 3,
  isMassFailure: false,
  overload: { lastAtMs: Number.NEGATIVE_INFINITY, peakLagMs: 0 },
};

type Given = Readonly<{
  node?: Partial<NodeEvidence>;
  report?: Partial<SessionReport>;
  hostResponds?: boolean;
  maintenanceMs?: number;
  cluster?: Partial<ClusterConditions>;
}>;
type Row = readonly [title: string, Given, DeadlineRule, atMs: number, timeoutAtMs?: number];

const lastDigestAt = (atMs: number) => ({
  reportedAtMs: atMs,
  manager: { id: 'm1', digestAtMs: atMs, isLagging: false },
});
const UNOBSERVED = { reportedAtMs: 10_000 };
const overload = (peakLagMs: number) => ({ overload: { lastAtMs: NOW_MS, peakLagMs } });

function rhythmWithGap(gapMs: number): AdaptiveTimeout {
  const rhythm = new AdaptiveTimeout();
  rhythm.heard(10_000 - gapMs, 1_000);
  rhythm.heard(10_000, 1_000);
  return rhythm;
}

// biome-ignore format: one row per line
const ROWS: readonly Row[] = [
  ['a silent node', {}, 'missed-heartbeats', 13_000],
  ['a longer heartbeat period', { cluster: { heartbeatPeriodMs: 5_000 } }, 'missed-heartbeats', 25_000],
  ['a node that a new leader has no report of', { node: { heard: undefined, restartedAtMs: 11_000 } }, 'restarted-timeout', 14_000],
  ['a heartbeat from before the election', { node: { restartedAtMs: 11_000 } }, 'restarted-timeout', 14_000],
  ['a recent late heartbeat', { node: { rhythm: rhythmWithGap(2_500) } }, 'late-heartbeats', 15_000],
  ['a very late heartbeat', { node: { rhythm: rhythmWithGap(7_000) } }, 'late-heartbeats', 16_000],
  ['a local link', { node: { slowLink: { roundTripMs: 40, atMs: 10_000 } } }, 'missed-heartbeats', 13_000],
  ['a slow link', { node: { slowLink: { roundTripMs: 80, atMs: 10_000 } } }, 'slow-link', 17_200],
  ['late heartbeats on a slow link', { node: { slowLink: { roundTripMs: 80, atMs: 10_000 }, rhythm: rhythmWithGap(2_500) } }, 'slow-link', 19_200],
  ['a worker of a lost manager', { report: lastDigestAt(10_500) }, 'manager-lost', 14_500],
  ['the node of a lost manager', { report: { ...lastDigestAt(10_500), session: { nodeId: 'm1' } } }, 'missed-heartbeats', 13_000],
  ['a late digest', { report: { ...lastDigestAt(11_000), atMs: 9_000 } }, 'manager-late', 12_251],
  ['a lost manager that has reported the timeout', { report: { ...lastDigestAt(10_500), atMs: 7_000 } }, 'missed-heartbeats', 10_000],
  ['a manager that is lost during a probe', { report: { ...lastDigestAt(10_500), atMs: 7_000, session: { nodeId: 'n1', probing: true } } }, 'manager-lost', 14_500],
  ['a late digest with time left', { report: lastDigestAt(11_000) }, 'missed-heartbeats', 13_000],
  ['a session that is being probed', { report: { session: { nodeId: 'n1', probing: true } } }, 'session-open', 13_251],
  ['a steady session', { report: { isSteady: true } }, 'session-open', 13_251],
  ['an observed node of a large cluster', { cluster: { reconnectSpreadMs: 256 } }, 'missed-heartbeats', 13_000],
  ['an unobserved node of a large cluster', { report: UNOBSERVED, cluster: { reconnectSpreadMs: 256 } }, 'reconnect', 14_536],
  ['an observed node during an overload', { cluster: overload(400) }, 'missed-heartbeats', 13_000],
  ['an unobserved node during an overload', { report: UNOBSERVED, cluster: overload(400) }, 'overload', 15_000],
  ['a node of a lagging manager', { report: { manager: { id: 'm1', digestAtMs: NOW_MS, isLagging: true } }, cluster: overload(100) }, 'overload', 15_000],
  ['a surge without lag', { report: UNOBSERVED, cluster: overload(0) }, 'overload', 13_300],
  ['an overload of a large cluster', { report: UNOBSERVED, cluster: { ...overload(400), reconnectSpreadMs: 256 } }, 'overload', 19_608],
  ['an overload that never ends', { node: { restartedAtMs: -295_000 }, report: { ...UNOBSERVED, atMs: -290_000 }, cluster: overload(400) }, 'overload', 13_000],
  ['an overload with a long period', { report: { ...UNOBSERVED, atMs: -80_000 }, node: { restartedAtMs: -90_000 }, cluster: { ...overload(400), heartbeatPeriodMs: 30_000 } }, 'overload', 32_000],
  ['an open session on a manager with severe lag', { node: { restartedAtMs: 0 }, report: { atMs: 1_000, manager: { id: 'm1', digestAtMs: NOW_MS, isLagging: true } }, cluster: overload(400) }, 'overload', 12_300],
  ['an overload after many stalls', { node: { postponedMs: 299_000 }, report: UNOBSERVED, cluster: overload(400) }, 'overload', 14_000],
  ['stalls beyond the limit', { node: { postponedMs: 302_000 }, report: UNOBSERVED, cluster: overload(400) }, 'missed-heartbeats', 11_000],
  ['a host that responds', { hostResponds: true }, 'host-responds', 16_000, 13_000],
  ['a mass failure', { cluster: { isMassFailure: true } }, 'mass-failure', 16_000, 13_000],
  ['a host that responds during a mass failure', { hostResponds: true, cluster: { isMassFailure: true } }, 'host-responds', 16_000, 13_000],
  ['a node that a plan restarts', { maintenanceMs: 60_000 }, 'maintenance', 70_000, 13_000],
  ['a restarting node after an election', { maintenanceMs: 60_000, node: { heard: undefined, restartedAtMs: 11_000 } }, 'maintenance', 71_000, 14_000],
  ['the last node while its host responds', { hostResponds: true, cluster: { upCount: 1 } }, 'last-node', Number.POSITIVE_INFINITY, 13_000],
  ['the last node if its host does not respond', { cluster: { upCount: 1 } }, 'missed-heartbeats', 13_000],
];

for (const [
  title,
  { node, report, hostResponds = false, maintenanceMs = 0, cluster },
  rule,
  atMs,
  timeoutAtMs = atMs,
] of ROWS) {
  test(`nodeDeadline() applies ${rule} to ${title}`, (t) => {
    const evidence = { ...NODE, heard: { ...REPORT, ...report }, ...node };
    const deadline = nodeDeadline(
      evidence,
      { hostResponds, maintenanceMs },
      { ...CLUSTER, ...cluster },
      NOW_MS,
    );
    t.deepEqual(deadline, { atMs, rule, timeoutAtMs });
  });
}
