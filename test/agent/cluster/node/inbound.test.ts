import test from 'ava';
import { InboundMonitor } from '../../../../agent/cluster/node/inbound.ts';
import { MeshPhase, MeshReport, OverlayReach } from '../../../../shared/gen/shoal/v1/objects.ts';
import { silentLog } from '../../../../shared/log.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { until } from '../../../support/until.ts';

/** Starts a monitor whose checks have the given results, and waits for the first one. */
async function monitorWith(...results: (boolean | Error)[]) {
  const clock = new ManualClock();
  const counts = { checks: 0, changes: 0 };
  const monitor = new InboundMonitor({
    own: { address: '10.0.5.3', port: 7947 },
    ask: async () => {
      const result = results[counts.checks++];
      if (result instanceof Error) throw result;
      return result ?? true;
    },
    probeOverlay: async () => true,
    wasUnreachable: false,
    onChange: () => counts.changes++,
    clock,
    log: silentLog,
  });
  void monitor.run(new AbortController().signal);
  await monitor.checked;
  return { monitor, clock, counts };
}

test('a reachable node is checked once and has no problem', async (t) => {
  const { monitor, clock, counts } = await monitorWith(true);
  await clock.advance(300_000);
  t.is(monitor.problem, undefined);
  t.deepEqual(counts, { checks: 1, changes: 0 });
});

test('an unreachable node is reported until a later check succeeds', async (t) => {
  const { monitor, clock, counts } = await monitorWith(false, new Error('no manager'), true);
  t.regex(monitor.problem ?? '', /can only connect outward.* 10\.0\.5\.3:7947/);
  await clock.advance(30_000);
  t.not(monitor.problem, undefined);
  await clock.advance(300_000);
  t.is(monitor.problem, undefined);
  t.deepEqual(counts, { checks: 3, changes: 2 });
});

test('a node that was unreachable before a restart is checked until a manager has a result', async (t) => {
  const clock = new ManualClock();
  const hasManager = [false, true];
  const monitor = new InboundMonitor({
    own: { address: '10.0.5.3', port: 7947 },
    ask: async () => hasManager.shift() || Promise.reject(new Error('no manager')),
    probeOverlay: async () => undefined,
    wasUnreachable: true,
    onChange: () => undefined,
    clock,
    log: silentLog,
  });
  void monitor.run(new AbortController().signal);
  await monitor.checked;
  t.is(monitor.overlayReach, OverlayReach.UNREACHABLE);
  await clock.advance(30_000);
  t.is(monitor.overlayReach, undefined);
});

test('a check that failed is repeated', async (t) => {
  const { monitor, clock } = await monitorWith(new Error('no manager'), false);
  t.is(monitor.problem, undefined);
  await clock.advance(30_000);
  t.not(monitor.problem, undefined);
});

const { SUSPECT, UNREACHABLE } = OverlayReach;

for (const [what, wasUnreachable, probes, expected] of [
  ['an open data path port is no obstacle', false, [true, true], []],
  ['managers that send no probes prove nothing', false, [undefined, undefined, undefined], []],
  ['three failures in a row are confirmed', false, [false, false, false], [SUSPECT, UNREACHABLE]],
  [
    'a flapping result is never confirmed',
    false,
    [false, false, true, false, false, undefined, false],
    [SUSPECT, undefined, SUSPECT, undefined, SUSPECT],
  ],
  ['a restart keeps the result', true, [undefined, false], [UNREACHABLE]],
  ['one probe that arrives clears the result', true, [false, true], [UNREACHABLE, undefined]],
] as const) {
  test(`overlayReach: ${what}`, async (t) => {
    let checks = 0;
    const reported: (OverlayReach | undefined)[] = [];
    const report = () => {
      if (monitor.overlayReach !== reported.at(-1)) reported.push(monitor.overlayReach);
    };
    const monitor: InboundMonitor = new InboundMonitor({
      own: { address: '10.0.5.3', port: 7947 },
      ask: async () => false,
      probeOverlay: async () => probes[checks++],
      wasUnreachable,
      onChange: report,
      clock: new ManualClock(),
      log: silentLog,
    });
    report();
    for (const _ of probes) await monitor.check(new AbortController().signal);
    t.deepEqual(reported, [...expected]);
  });
}

test('the port that an enforced mesh closes is tested again when the mesh is switched off', async (t) => {
  const report = MeshReport.fromPartial({ phase: MeshPhase.ENFORCED });
  const probe = Promise.withResolvers<boolean>();
  const asked: MeshPhase[] = [];
  const monitor = new InboundMonitor({
    own: { address: '10.0.5.3', port: 7947 },
    ask: async () => asked.push(report.phase) === 0,
    probeOverlay: () => probe.promise,
    wasUnreachable: false,
    mesh: () => ({ report, problem: undefined, reach: undefined }),
    onChange: () => undefined,
    clock: new ManualClock(),
    log: silentLog,
  });
  monitor.meshChanged();
  void monitor.run(new AbortController().signal);
  report.phase = MeshPhase.SENDING;
  monitor.meshChanged();
  t.regex(monitor.meshReport?.underlayProblem ?? '', /still checking/);
  probe.resolve(true);
  await until('the check', async () => monitor.meshReport?.underlayProblem === undefined);
  t.deepEqual(asked, [MeshPhase.SENDING]);
});

test('a new node with a closed data path port is outward only until a probe arrives', async (t) => {
  const clock = new ManualClock();
  const host = { isNew: true, isOpen: false };
  const monitor = new InboundMonitor({
    own: { address: '10.0.5.3', port: 7947 },
    ask: async () => true,
    probeOverlay: async () => host.isOpen,
    needsOverlayProbe: () => host.isNew,
    wasUnreachable: false,
    onChange: () => undefined,
    clock,
    log: silentLog,
  });
  void monitor.run(new AbortController().signal);
  await monitor.checked;
  host.isNew = false;
  await clock.advance(3_000);
  t.is(monitor.overlayReach, SUSPECT);
  t.regex(monitor.problem ?? '', /UDP port 4789/);
  host.isOpen = true;
  await clock.advance(3_000);
  t.deepEqual([monitor.overlayReach, monitor.problem], [undefined, undefined]);
});

test("a new node's ports are tested concurrently, and each only once", async (t) => {
  const connection = Promise.withResolvers<boolean>();
  let probes = 0;
  const monitor = new InboundMonitor({
    own: { address: '10.0.5.3', port: 7947 },
    ask: () => connection.promise,
    probeOverlay: async () => {
      probes += 1;
      connection.resolve(false);
      return false;
    },
    needsOverlayProbe: () => true,
    wasUnreachable: false,
    onChange: () => undefined,
    clock: new ManualClock(),
    log: silentLog,
  });
  await monitor.check(new AbortController().signal);
  t.deepEqual([probes, monitor.overlayReach], [1, SUSPECT]);
  t.regex(monitor.problem ?? '', /not reachable at 10\.0\.5\.3:7947/);
});

test('a broken path makes a node test whether overlay traffic still reaches it', async (t) => {
  const clock = new ManualClock();
  let isBlocked = false;
  const monitor = new InboundMonitor({
    own: { address: '10.0.5.3', port: 7947 },
    ask: async () => true,
    probeOverlay: async () => !isBlocked,
    hasBrokenPath: () => isBlocked,
    wasUnreachable: false,
    onChange: () => undefined,
    clock,
    log: silentLog,
  });
  void monitor.run(new AbortController().signal);
  await clock.advance(61_000);
  isBlocked = true;
  monitor.pathsChanged();
  await clock.advance(7_000);
  t.is(monitor.overlayReach, OverlayReach.UNREACHABLE);
  t.regex(monitor.problem ?? '', /UDP port 4789/);
  isBlocked = false;
  await clock.advance(30_000);
  t.deepEqual([monitor.overlayReach, monitor.problem], [undefined, undefined]);
});
