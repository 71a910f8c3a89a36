import test from 'ava';
import {
  CONFIRM_MS,
  LAST_SESSION_MS,
  VolumeReporter,
} from '../../../../agent/cluster/node/volume-reporter.ts';
import type { Container } from '../../../../agent/containers/runtime/types.ts';
import type { WriteReport, WriteTracker } from '../../../../agent/containers/volume/types.ts';
import { aborted } from '../../../../shared/async/abort.ts';
import { sleep } from '../../../../shared/clock.ts';
import { NodeDescription, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { TaskStatusChange } from '../../../../shared/gen/shoal/v1/store.ts';
import { silentLog } from '../../../../shared/log.ts';
import { containerConfig } from '../../../support/container-config.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { partialFake } from '../../../support/partial-fake.ts';

const ENTRY = { name: 'bind', copyId: '', isDirectory: true };
const MOUNT = { name: 'bind', source: '', target: '/app', driver: 'local', readOnly: false };

/** Returns a host with one task, whose write only a search finds. `events` has what its sessions have done. */
function hostOf({ isSystemShutdown = true, confirmMs = 100, searchMs = 0 } = {}) {
  const clock = new ManualClock();
  const task = { hasWritten: false, isAlive: true };
  const events: string[] = [];
  const container: Container = {
    config: containerConfig('', { mounts: [{ type: 'volume', ...MOUNT }] }),
    state: partialFake({ pid: 7 }),
  };
  let onReport: () => void = () => undefined;
  let report: WriteReport = { unwritten: [ENTRY], written: [] };
  const volumes: WriteTracker = {
    get report() {
      return report;
    },
    follow: async (listener, signal) => {
      onReport = listener;
      await aborted(signal);
    },
    prepared: async () => undefined,
    async settle() {
      await sleep(clock, 50);
      if (!task.hasWritten) return;
      report = { unwritten: [], written: [ENTRY] };
      onReport();
    },
  };
  const session = {
    start: () => void events.push('opened'),
    close: async () => void events.push('closed'),
    report: ({ status }: TaskStatusChange) => void events.push(`status ${status?.state}`),
    describe: ({ written, unwritten }: NodeDescription) =>
      void events.push(written ? 'written' : unwritten ? 'unwritten' : 'unknown'),
    confirmVolumes: () => sleep(clock, confirmMs).then(() => void events.push('stored')),
  };
  const reporter: VolumeReporter = new VolumeReporter({
    volumes,
    files: { canReport: () => searchMs > 0, report: () => sleep(clock, searchMs).then(() => true) },
    containers: async () => [container],
    container: async () => container,
    description: () => NodeDescription.fromPartial(reporter.fields),
    isSystemShutdown: async () => isSystemShutdown,
    isAlive: () => task.isAlive,
    openLastSession: () => session,
    clock,
    log: silentLog,
  });
  void reporter.run(session, new AbortController().signal);
  return { clock, task, events, session, reporter };
}

test("a task's exit is sent after its last writes, and other statuses at once", async (t) => {
  const { clock, task, events, session, reporter } = hostOf();
  task.hasWritten = true;
  const { RUNNING, COMPLETE } = TaskState;
  for (const state of [RUNNING, COMPLETE]) {
    const status = { state, container: { containerId: 'c' } };
    reporter.report(session, TaskStatusChange.fromPartial({ taskId: 't', status }));
  }
  t.deepEqual(events, [`status ${RUNNING}`]);
  await clock.advance(50);
  t.deepEqual(events.slice(1), ['written', `status ${COMPLETE}`]);
});

test('no status of a later run overtakes the last writes of the previous run', async (t) => {
  const { clock, task, events, session, reporter } = hostOf();
  task.hasWritten = true;
  const { READY, RUNNING } = TaskState;
  for (const state of [READY, RUNNING]) {
    const status = { state, restarts: 1, exits: {}, container: { containerId: 'c' } };
    reporter.report(session, TaskStatusChange.fromPartial({ taskId: 't', status }));
  }
  await clock.advance(50);
  t.deepEqual(events, ['written', `status ${READY}`, `status ${RUNNING}`]);
});

test("only a system shutdown waits for the report of the tasks' files, and for a limited time", async (t) => {
  for (const [isSystemShutdown, searchMs, expected] of [
    [false, 10, ['flushed']],
    [true, 10, ['stored', 'flushed']],
    [true, 60_000, ['stored', 'flushed']],
  ] as const) {
    const { clock, events, session, reporter } = hostOf({ isSystemShutdown, searchMs });
    void reporter.flush(session).then(() => events.push('flushed'));
    await clock.advance(5_000);
    t.deepEqual(events, [...expected]);
  }
});

test('a stopping daemon waits for a limited time until a write is stored', async (t) => {
  for (const [hasWritten, confirmMs, expected] of [
    [false, 100, ['flushed']],
    [true, 100, ['written', 'stored', 'flushed']],
    [true, 60_000, ['written', 'flushed']],
  ] as const) {
    const { clock, task, events, session, reporter } = hostOf({ confirmMs });
    task.hasWritten = hasWritten;
    void reporter.flush(session).then(() => events.push('flushed'));
    await clock.advance(CONFIRM_MS + 50);
    t.deepEqual(events, [...expected]);
  }
});

test('a system shutdown reports what the containers write while they stop', async (t) => {
  for (const [end, expected] of [
    [{ hasWritten: true, isAlive: false }, 'written'],
    [{ hasWritten: false, isAlive: false }, 'unwritten'],
    [{ hasWritten: false, isAlive: true }, 'unknown'],
  ] as const) {
    const { clock, task, events, reporter } = hostOf();
    void reporter.reportShutdown();
    await clock.advance(5_000);
    t.deepEqual(events, ['opened']);
    Object.assign(task, end);
    await clock.advance(LAST_SESSION_MS);
    const last = expected === 'unwritten' ? [expected, 'closed'] : [expected, 'stored', 'closed'];
    t.deepEqual([...new Set(events.slice(1))], last);
  }
  const { events, reporter } = hostOf({ isSystemShutdown: false });
  await reporter.reportShutdown();
  t.deepEqual(events, []);
});
