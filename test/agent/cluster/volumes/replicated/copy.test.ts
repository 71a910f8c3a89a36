import test from 'ava';
import { Copy } from '../../../../../agent/cluster/volumes/replicated/copy.ts';
import type { CopyState } from '../../../../../agent/cluster/volumes/replicated/ports.ts';
import { Replication } from '../../../../../shared/gen/shoal/v1/replication.ts';
import { silentLog } from '../../../../../shared/log.ts';
import { applyProposal } from '../../../../../shared/replication/transitions.ts';
import { type Command, PROPOSALS, type Resource } from '../../../../../shared/replication/types.ts';
import { ManualClock } from '../../../../support/manual-clock.ts';

const RECORD = Replication.fromPartial({
  epoch: 5,
  sizeBytes: 100,
  capacityBytes: 100,
  secret: 's',
  copies: ['a', 'b'],
  current: ['a', 'b'],
  primary: 'a',
  formatted: true,
  extended: ['a', 'b'],
});
const DEPOSED = { ...RECORD, epoch: 6, primary: 'b', current: ['b'] };
const FROZEN = {
  suspended: true,
  connection: 'Connecting',
  peerRole: 'Unknown',
  peerDisk: 'DUnknown',
} as const;

/** Runs the copy of node `a`, which starts as a connected primary that a task uses. */
function setUp(record = RECORD) {
  const clock = new ManualClock();
  const resource: { -readonly [K in keyof Resource]: Resource[K] } = {
    role: 'Primary',
    disk: 'UpToDate',
    connection: 'Connected',
    secret: 's',
    peerRole: 'Secondary',
    peerDisk: 'UpToDate',
    suspended: false,
    sizeBytes: 100,
  };
  const host = {
    mounted: true,
    inUse: true,
    searches: 0,
    onObserve: (): void => undefined,
    isUp: true,
    lastPeer: { nodeId: 'b', epoch: 1 },
    storeProblem: undefined as string | undefined,
  };
  const managers = { record, isReachable: true, errors: [] as string[] };
  const steps: string[] = [];
  const effects: Partial<Record<Command, () => unknown>> = {
    kill: () => Object.assign(host, { inUse: false }),
    detach: () => Object.assign(resource, { disk: 'Diskless' }),
    'resume-io': () => Object.assign(resource, { suspended: false }),
    unmount: () => Object.assign(host, { mounted: false }),
    down: () => Object.assign(host, { isUp: false }),
  };
  const observe = async (): Promise<CopyState> => {
    host.onObserve();
    return {
      ...host,
      backingBytes: host.storeProblem ? 0 : 100,
      kernel: undefined,
      resource: host.isUp ? { ...resource } : undefined,
    };
  };
  const copy = new Copy({
    nodeId: 'a',
    volumeId: 'v',
    device: {
      observe,
      async isInUse() {
        host.searches += 1;
        return host.inUse;
      },
      async execute(command) {
        steps.push(command);
        // A command without an effect never ends.
        await (effects[command]?.() ?? new Promise(() => undefined));
      },
      reallocate: async () => undefined,
      expose: async () => '/data',
      forget: async () => void steps.push('forget'),
    },
    async propose({ kind: name, epoch, error }) {
      if (!managers.isReachable) throw new Error('no manager');
      const kind = PROPOSALS.find((known) => known === name);
      if (kind === undefined) {
        managers.errors.push(error);
        managers.record = { ...managers.record, errors: { a: error } };
        return { accepted: true, reason: '', replication: managers.record };
      }
      steps.push(`ask ${kind}`);
      const outcome = applyProposal(managers.record, { kind, nodeId: 'a', epoch }, () => 'new');
      if ('record' in outcome) managers.record = outcome.record;
      return { accepted: 'record' in outcome, reason: '', replication: managers.record };
    },
    onChange: () => undefined,
    clock,
    log: silentLog,
  });
  copy.assign(record, true);
  void Promise.resolve().then(() => copy.run(() => steps.push('end')));
  return { clock, copy, resource, host, managers, steps, effects };
}

test('a mounted primary is adopted without any command', async (t) => {
  const { clock, copy, steps } = setUp();
  await clock.advance(100_000);
  t.deepEqual(copy.mountpoint, { path: '/data' });
  t.deepEqual(steps, []);
  copy.close();
  await clock.advance(0);
  t.deepEqual(steps, ['end']);
  t.is(clock.timers, 0);
});

test('a claim that arrives during an observation is served without a release or a search for users', async (t) => {
  const { clock, copy, resource, host, steps, effects } = setUp();
  Object.assign(resource, { role: 'Secondary' });
  Object.assign(host, { mounted: false, inUse: false });
  effects.promote = () => Object.assign(resource, { role: 'Primary' });
  effects.mount = () => Object.assign(host, { mounted: true });
  copy.assign(RECORD, false);
  host.onObserve = () => {
    host.onObserve = () => undefined;
    copy.assign(RECORD, true);
  };
  await clock.advance(0);
  t.deepEqual(steps, ['ask confirm', 'promote', 'mount']);
  t.deepEqual(copy.mountpoint, { path: '/data' });
  t.is(host.searches, 0);
});

test('the handler gets its answer only after the commit', async (t) => {
  const { clock, copy, resource, managers, steps } = setUp();
  Object.assign(resource, FROZEN);
  managers.isReachable = false;
  const answers: number[] = [];
  void copy.fence(new AbortController().signal).then((code) => answers.push(code));
  await clock.advance(120_000);
  t.deepEqual([answers, steps], [[], []]);
  managers.isReachable = true;
  await clock.advance(2_000);
  t.deepEqual(answers, [4]);
  t.deepEqual(managers.record.current, ['a']);
});

test('a deposed primary is refused, and kills its users before it resumes I/O', async (t) => {
  const { clock, copy, resource, managers, steps } = setUp();
  await clock.advance(0);
  Object.assign(resource, FROZEN);
  managers.record = DEPOSED;
  const answer = copy.fence(new AbortController().signal);
  await clock.advance(1_000);
  t.is(await answer, 1);
  t.deepEqual(steps, ['ask fence', 'kill', 'detach', 'resume-io', 'unmount', 'down', 'attach']);
  copy.assign(RECORD, true);
  await clock.advance(1_000);
  t.true('waiting' in copy.mountpoint, 'an older record is ignored');
});

test('a step that blocks on frozen I/O does not delay the shutdown, and its result is discarded', async (t) => {
  const { clock, copy, resource, steps, effects } = setUp({
    ...RECORD,
    capacityBytes: 50,
  });
  const blocked = Promise.withResolvers<void>();
  effects.grow = () => blocked.promise;
  await clock.advance(0);
  Object.assign(resource, FROZEN);
  copy.assign(DEPOSED, false);
  await clock.advance(10_000);
  t.deepEqual(steps, ['grow', 'kill', 'detach', 'resume-io']);
  blocked.resolve();
  await clock.advance(0);
  t.deepEqual(steps.slice(4), ['unmount', 'down', 'attach']);
});

test('a copy without a record keeps running while it is used, and is never deleted', async (t) => {
  const { clock, copy, host, steps } = setUp();
  copy.unassign();
  await clock.advance(60_000);
  t.deepEqual(steps, []);
  host.inUse = false;
  await clock.advance(5_000);
  t.deepEqual(steps, ['unmount', 'down', 'forget', 'end']);
});

test('an unreadable backing store is reported, and awaited before the copy counts as stale', async (t) => {
  const { clock, host, managers, steps } = setUp();
  Object.assign(host, { isUp: false, mounted: false, inUse: false, storeProblem: 'lvs failed' });
  await clock.advance(20_000);
  t.deepEqual([steps, managers.errors], [[], ['lvs failed']]);
  await clock.advance(20_000);
  t.is(steps[0], 'ask stale');
});

test('a failing command is retried with a backoff, and its error is reported once', async (t) => {
  const { clock, copy, host, managers, steps, effects } = setUp();
  Object.assign(host, { mounted: false, inUse: false });
  effects.mount = () => Promise.reject(new Error('mount failed'));
  await clock.advance(60_000);
  t.true(steps.length > 3 && steps.length < 15);
  t.deepEqual(copy.mountpoint, { waiting: 'mount failed' });
  effects.mount = () => Object.assign(host, { mounted: true });
  await clock.advance(10_000);
  t.deepEqual(copy.mountpoint, { path: '/data' });
  t.deepEqual(managers.errors, ['mount failed', '']);
});
