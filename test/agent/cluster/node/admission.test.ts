import test from 'ava';
import { Admission, type AdmissionDeps } from '../../../../agent/cluster/node/admission.ts';
import { SessionUpdate } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import {
  MeshPhase,
  MeshReport,
  NodeRole,
  OverlayReach,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { silentLog } from '../../../../shared/log.ts';
import { ManualClock, settle } from '../../../support/manual-clock.ts';

/** Starts the admission of a new node. The test changes `host`, and `done` lists the steps. */
function joining(role: NodeRole, hasMesh: boolean) {
  const clock = new ManualClock();
  const done: string[] = [];
  const check = Promise.withResolvers<void>();
  const host = {
    finishCheck: check.resolve,
    inbound: {
      checked: check.promise,
      overlayReach: undefined as OverlayReach | undefined,
      problem: undefined as string | undefined,
    },
    mesh: undefined as ReturnType<AdmissionDeps['mesh']>,
    isVoter: false,
  };
  const admission = new Admission({
    mesh: () => host.mesh,
    inbound: host.inbound,
    raftPort: 7946,
    onChange: () => undefined,
    clock,
    log: silentLog,
  });
  const update = (isJoining: boolean) =>
    admission.update(SessionUpdate.fromPartial({ node: { spec: { role } }, hasMesh, isJoining }));
  update(true);
  const steps = {
    startChecks: () => void done.push('check'),
    takeRole: () => void done.push('take role'),
    isVoter: async () => host.isVoter,
    save: async () => void done.push('save'),
  };
  void admission.run(steps, new AbortController().signal);
  const pass = async () => {
    for (let step = 0; step < 3; step++) await clock.advance(500);
  };
  return { admission, host, done, update, pass };
}

const meshWith = (problem: string | undefined) => ({
  status: {
    report: MeshReport.fromPartial({ phase: MeshPhase.ENFORCED }),
    problem: undefined,
    reach: undefined,
  },
  joinProblem: () => problem,
});

test('with the mesh, a manager starts only once it has a path, and is admitted once it votes', async (t) => {
  const { admission, host, done, update, pass } = joining(NodeRole.MANAGER, true);
  host.finishCheck();
  await pass();
  t.regex(admission.problem ?? '', /checking/);
  t.false(admission.isBlocked);
  host.mesh = meshWith('allow UDP port 4788');
  await pass();
  t.is(admission.problem, 'allow UDP port 4788');
  t.true(admission.isBlocked);
  t.deepEqual(done, ['check']);

  host.mesh = meshWith(undefined);
  await pass();
  t.regex(admission.problem ?? '', /no vote yet.* TCP port 7946/);
  t.deepEqual(done, ['check', 'take role']);
  t.false(admission.isBlocked);

  host.isVoter = true;
  await pass();
  t.deepEqual([admission.problem, admission.isPending, done.at(-1)], [undefined, true, 'save']);
  update(false);
  host.mesh = meshWith('allow UDP port 4788');
  await pass();
  t.false(admission.isPending);
});

for (const [role, expected] of [
  [NodeRole.WORKER, undefined],
  [NodeRole.MANAGER, 'can only connect outward'],
] as const) {
  test(`without the mesh, an outward-only node is ${expected ? 'no manager' : 'a worker'}`, async (t) => {
    const { admission, host, pass } = joining(role, false);
    await pass();
    t.regex(admission.problem ?? '', /checking/);
    t.true(admission.needsOverlayProbe);
    Object.assign(host.inbound, {
      overlayReach: OverlayReach.SUSPECT,
      problem: 'can only connect outward',
    });
    host.finishCheck();
    await pass();
    t.is(admission.problem, expected);
  });
}

test('a worker is admitted as soon as its check ends, without waiting for a timer', async (t) => {
  const { admission, host, update } = joining(NodeRole.WORKER, false);
  await settle();
  host.finishCheck();
  await settle();
  t.is(admission.problem, undefined);
  const changed = admission.changed(1_000, new AbortController().signal);
  update(false);
  await changed;
  t.false(admission.isPending);
});
