/** Tests which tasks a transfer stops and holds, so that none writes to the data while it switches. */
import test from 'ava';
import { grantOfSteps } from '../../../manager/safety/grant.ts';
import {
  grantTransfer,
  remainingStops,
  replacementTerms,
} from '../../../manager/safety/transfer-stop.ts';
import {
  carryTransfer,
  openTransfers,
  outdatedHoldOf,
  replacementTransfer,
  transferOfService,
} from '../../../manager/safety/transfers.ts';
import { stopOf } from '../../../manager/store/stop-gate.ts';
import {
  CarryPhase,
  MovePhase,
  NodeState,
  Release,
  type Task,
  TaskState,
  VolumeLocation,
  VolumeReplacement,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { ONE_OFF_STEP } from '../../../shared/model/service/one-off.ts';
import { clusterFixture, taskOf } from '../../support/objects.ts';
import {
  database,
  hosts,
  mounting,
  type Objects,
  READY,
  readyOn,
  replicas,
  storeOf,
} from './support.ts';

const { SHUTDOWN } = TaskState;
const single = (name: string, source: string, readOnly = false) =>
  database({ name, ...replicas(1), ...mounting('volume', source, readOnly) }, { id: name });
const [db, reader, web] = [
  single('db', 'data'),
  single('reader', 'data', true),
  single('web', 'uploads'),
];
const service = [db, reader, web];
const ready = service.flatMap((one) => readyOn(one, ['h1']));
type Fields = NonNullable<Parameters<typeof taskOf>[1]>;
const onH1 = (id: string, fields: Fields = {}, of = db) =>
  taskOf(of, { id, nodeId: 'h1', status: READY, ...fields });
const oneOff = onH1('run', { slot: 0, preStart: { step: ONE_OFF_STEP } });

const idsOf = (tasks: readonly Task[]) => tasks.map(({ id }) => id).sort();
const stoppedBy = (actions: readonly StoreAction[] = []) =>
  actions.flatMap((action) => stopOf(action)?.taskId ?? []).sort();
/** Returns the names of the services whose tasks cannot start. */
function held(objects: Objects): string[] {
  const view = storeOf({ service, task: ready, ...objects });
  return service.filter((one) => transferOfService(view, one)).map(({ id }) => id);
}

const releaseIn = (phase: CarryPhase, applied = 0) =>
  Release.fromPartial({
    id: 'r',
    state: 'deploying',
    services: service.map(({ id }) => ({ name: id, serviceId: id, applied })),
    carries: [{ id: 'c', phase, writers: ['db'], sharers: ['reader'] }],
  });

test('a carry holds its writers and sharers while it switches, and then the writers until they have the copy', (t) => {
  const heldIn = (phase: CarryPhase, applied = 0) => held({ release: [releaseIn(phase, applied)] });
  t.deepEqual(heldIn(CarryPhase.PENDING), []);
  t.deepEqual(heldIn(CarryPhase.STAGED), []);
  t.deepEqual(heldIn(CarryPhase.STOPPING), ['db', 'reader']);
  t.deepEqual(heldIn(CarryPhase.DONE), ['db']);
  t.deepEqual(heldIn(CarryPhase.DONE, 1), []);
});

test("a carry waits for every task that has not exited, and interrupts no one-off task or sharer's job", (t) => {
  const release = releaseIn(CarryPhase.STAGED);
  const carryWith = (...others: Task[]) => {
    const view = storeOf({ service, task: [...ready, ...others] });
    const transfer = carryTransfer(view, release, release.carries);
    return {
      users: idsOf(transfer.users()),
      ...grantTransfer(view, transfer, { cause: 'update' }),
    };
  };
  const { users, actions } = carryWith(
    onH1('stopping', { desiredState: SHUTDOWN }),
    onH1('exited', { desiredState: SHUTDOWN, status: { state: SHUTDOWN } }),
  );
  t.deepEqual(users, ['db.1', 'reader.1', 'stopping']);
  t.deepEqual(stoppedBy(actions), ['db.1', 'reader.1']);
  t.truthy(carryWith(oneOff).refusal);
  t.truthy(carryWith(onH1('job', { jobIteration: 1 }, reader)).refusal);
  t.falsy(carryWith(onH1('job', { jobIteration: 1 })).refusal);
});

test('a task from before a carry never starts, because it mounts the original', (t) => {
  const carried = { ...single('db', 'new'), specVersion: 2, carriedSpecVersion: 2 };
  const holdOf = (task: Task, of = carried) => outdatedHoldOf(storeOf({}), of, task)?.code;
  t.is(holdOf(taskOf(db)), 'held-for-carry');
  t.is(holdOf(taskOf(carried)), undefined);
  t.is(holdOf(taskOf(db), { ...carried, carriedSpecVersion: 1 }), undefined);
});

test('a move holds the tasks of its volume only in its last phase', (t) => {
  const heldIn = (phase: MovePhase) => {
    const move = { id: 'm', phase, toNodeId: 'h2' };
    const fields = { id: 'uploads', volume: 'uploads', nodeId: 'h1', services: ['web'], move };
    return held({ location: [VolumeLocation.fromPartial(fields)] });
  };
  t.deepEqual(heldIn(MovePhase.COPYING), []);
  t.deepEqual(heldIn(MovePhase.STOPPING), ['web']);
});

const replacementOf = (phase: string, ...volumes: object[]) =>
  VolumeReplacement.fromPartial({ id: 'x', phase, volumes });
const DATA = { volume: 'data', nodeId: 'h1', locationId: 'data' };

test('a replacement holds every task that mounts one of its volumes, from the end of the filling', (t) => {
  const heldIn = (phase: string) => {
    const volumeReplacements = [replacementOf(phase, DATA, { volume: 'unused' })];
    return held({ cluster: [clusterFixture({ volumeReplacements })] });
  };
  t.deepEqual(['filling', 'stopping', 'done', 'failed'].map(heldIn), [
    [],
    ['db', 'reader'],
    [],
    [],
  ]);
});

test('a replacement waits for the tasks on its node, and on the previous node unless that is down', (t) => {
  const usersWith = (node = hosts()) => {
    const location = [VolumeLocation.fromPartial({ id: 'data', volume: 'data', nodeId: 'h2' })];
    const task = [
      ...ready,
      onH1('previous', { nodeId: 'h2' }),
      onH1('elsewhere', { nodeId: 'h3' }),
    ];
    const view = storeOf({ node, service, task, location });
    return idsOf(replacementTransfer(view, replacementOf('stopping', DATA)).users());
  };
  t.deepEqual(usersWith(), ['db.1', 'previous', 'reader.1']);
  t.deepEqual(usersWith(hosts({ h2: { status: { state: NodeState.DOWN } } })), [
    'db.1',
    'reader.1',
  ]);
});

test('a switch that an earlier leader has begun stops the remaining users, except for one-off tasks', (t) => {
  const view = storeOf({ service, task: [...ready, oneOff] });
  const transfer = (phase: string) => replacementTransfer(view, replacementOf(phase, DATA));
  t.deepEqual(stoppedBy(remainingStops(view, transfer('stopping'))), ['db.1', 'reader.1']);
  t.throws(() => remainingStops(view, transfer('filling')), { message: /does not apply/ });
});

test("the replacement of one replica's data needs a permit, but that of several replicas does not", (t) => {
  const group = database();
  const grant = (readyNodes: string[], slots: number[], isConversion = false) => {
    const view = storeOf({ service: [group], task: readyOn(group, readyNodes) });
    const volumes = slots.map((slot) => ({
      volume: `data-${slot}`,
      nodeId: `h${slot}`,
      isConversion,
    }));
    const replacement = replacementOf('filling', ...volumes);
    const terms = replacementTerms(view, replacement);
    const { actions, refusal } = grantTransfer(view, replacementTransfer(view, replacement), terms);
    return refusal?.code ?? stoppedBy(actions);
  };
  const all = ['h1', 'h2', 'h3'];
  t.deepEqual(grant(all, [1]), ['db.1']);
  t.is(grant(['h1', 'h2'], [1]), 'too-few-ready');
  t.deepEqual(grant(['h1'], [1]), ['db.1'], 'it is the only ready replica');
  t.deepEqual(grant(all, [1, 2]), ['db.1', 'db.2']);
  t.is(grant(all, [1, 2], true), 'too-few-ready');
});

test('a planned stop waits for a step that it would interrupt, or that may use one of its tasks', (t) => {
  const view = storeOf({ service, task: [...ready, oneOff] });
  const refusalFor = (...ids: string[]) =>
    grantOfSteps(
      view,
      ids.flatMap((id) => view.get('task', id) ?? []),
    ).refusal?.code;
  t.is(refusalFor('web.1', 'run'), 'step-unfinished');
  t.is(refusalFor('db.1'), 'step-unfinished');
  t.is(refusalFor('web.1'), undefined);
});

test('openTransfers() lists every kind with its phase and its nodes', (t) => {
  const moving = (id: string, phase: MovePhase) =>
    VolumeLocation.fromPartial({
      id,
      volume: id,
      nodeId: 'h1',
      move: { id, phase, toNodeId: 'h2' },
    });
  const volumeMove = { volume: 'uploads', fromNodeId: 'h1', toNodeId: 'h3', untilMs: 1 };
  const carries = [{ id: 'c', phase: CarryPhase.STAGED, nodeId: 'h2', to: { source: 'new' } }];
  const volumeReplacements = ['swapping', 'done'].map((phase) =>
    VolumeReplacement.fromPartial({
      id: phase,
      phase,
      volumes: [{ volume: 'data', nodeId: 'h1' }],
    }),
  );
  const view = storeOf({
    cluster: [clusterFixture({ volumeReplacements })],
    service: [db, { ...web, volumeMove }],
    location: [moving('a', MovePhase.WAITING), moving('b', MovePhase.STOPPING)],
    release: [Release.fromPartial({ id: 'r', state: 'deploying', carries })],
  });
  t.deepEqual(
    openTransfers(view).map(({ kind, phase, sites }) =>
      [kind, phase, ...sites.map(({ volume, nodeId }) => `${volume}@${nodeId}`)].join(' '),
    ),
    [
      'move preparing',
      'move switching b@h1 b@h2',
      'move switching uploads@h1 uploads@h3',
      'carry preparing new@h2',
      'replacement switching data@h1',
    ],
  );
});
