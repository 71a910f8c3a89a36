import test from 'ava';
import type { AdmissionSteps } from '../../../../agent/cluster/node/admission.ts';
import {
  ClusterMember,
  type ClusterMemberDeps,
  type LocalManager,
} from '../../../../agent/cluster/node/cluster-member.ts';
import { ManagerDirectory } from '../../../../agent/cluster/session/managers.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { SessionUpdate } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import { NodeRole } from '../../../../shared/gen/shoal/v1/objects.ts';
import { systemClock, systemRandom } from '../../../../shared/io/system.ts';
import { silentLog } from '../../../../shared/log.ts';
import { IdentityHolder } from '../../../../shared/pki/identity.ts';
import { partialFake } from '../../../support/partial-fake.ts';
import { until } from '../../../support/until.ts';

const LOCAL = 'unix:///run/shoal/manager.sock';
type Role = 'manager' | 'worker';

/**
 * Creates the cluster side of a host whose stored record and certificate have these roles. `done` lists its actions in
 * order.
 */
function sideOf(written: Role, certificate: Role, admission?: ClusterMemberDeps['admission']) {
  const done: string[] = [];
  const note = (what: string) => async () => {
    done.push(what);
  };
  const manager = {
    end: undefined as string | undefined,
    ended: () => manager.end,
    refusals: 0,
    isListening: async () => {
      if (manager.refusals === 0) return true;
      manager.refusals--;
      done.push('refused');
      return false;
    },
    clusterInfo: () => Promise.reject(new ShoalError('unavailable', 'nothing listens there')),
    preload: () => done.push('preload manager'),
    start: () => done.push('start manager'),
    stop: note('stop manager'),
    followUnlockKey: () =>
      (async function* (): AsyncGenerator<never> {
        yield* [];
      })(),
  };
  const tasks = {
    port: 0,
    portAtAdoption: 0,
    setDataPathPort: (port: number) => {
      tasks.port = port;
    },
    setUnreachableNodes: () => undefined,
    setConnected: () => undefined,
    fallBackToSaved: async () => undefined,
    close: async () => undefined,
    routesProblem: undefined,
    adopt: async () => {
      tasks.portAtAdoption = tasks.port;
    },
  };
  const session = Promise.withResolvers<void>();
  const managers = new ManagerDirectory('n1', [{ nodeId: 'n2', address: 'n2:1' }], systemRandom);
  const parts = partialFake<ClusterMemberDeps>({
    maintenance: { update: () => undefined, close: () => undefined },
    addresses: partialFake<ClusterMemberDeps['addresses']>({
      update: () => undefined,
      setCurrent: () => undefined,
      close: async () => undefined,
    }),
    record: {
      role: written,
      nodeId: 'n1',
      clusterId: 'c1',
      managers: [],
      listenAddress: '',
      advertiseAddress: '',
      dataPathAddress: '',
      dataPathPort: 4790,
    },
    createManager: () => partialFake<LocalManager>(manager),
    clearManager: note('clear manager'),
    localTarget: LOCAL,
    watchIncarnation: async ({ onAdmitted }: { onAdmitted(): void }) => onAdmitted(),
    identity: new IdentityHolder({
      certificatePem: '',
      keyPem: '',
      rootsPem: '',
      holder: { nodeId: 'n1', role: certificate, clusterId: 'c1' },
    }),
    session: partialFake({
      start: () => {
        done.push(`session by ${managers.targets()[0]}`);
        session.resolve();
      },
      moveToLocal: () => undefined,
      close: async () => undefined,
    }),
    managers,
    tasks: partialFake(tasks),
    images: { findByName: async () => undefined, close: async () => undefined },
    dataPlane: partialFake({
      mesh: { setConnected: (isConnected: boolean) => void done.push(`connected ${isConnected}`) },
      onApplied: () => () => undefined,
      onFault: () => () => undefined,
      close: async () => undefined,
    }),
    proxy: partialFake({
      adopt: async () => undefined,
      onApplied: () => () => undefined,
      close: async () => undefined,
    }),
    serviceImages: partialFake({ run: async () => undefined, disconnected: () => undefined }),
    volumeReport: { flush: async () => undefined, continueAfterClose: () => undefined },
    followHost: async () => undefined,
    admission,
    inbound: partialFake({ run: async () => undefined }),
    guests: { setAttachments: () => undefined, leave: () => undefined },
    volumes: {
      assignments: () => undefined,
      usage: async () => undefined,
      claimedPath: async () => '',
      releaseAll: async () => undefined,
      close: async () => undefined,
    },
    loadReporter: { refresh: () => undefined, close: async () => undefined },
    certificates: partialFake({ run: async () => undefined, update: () => undefined }),
    remember: async ({ role }: { role: Role }) => {
      done.push(`remember ${role}`);
    },
    clock: systemClock,
    log: silentLog,
    setUnlockKey: async () => undefined,
    servingProblem: () => undefined,
    observer: partialFake({ setConnected: () => undefined, hasStartedAlone: false }),
    renew: () => Promise.reject(new Error('unexpected renewal')),
  });
  return {
    member: new ClusterMember(parts),
    done,
    manager,
    tasks,
    sessionStarted: session.promise,
  };
}

test('a manager node starts its manager and opens its session when the manager listens', async (t) => {
  const { member, done, manager, sessionStarted } = sideOf('manager', 'manager');
  manager.refusals = 1;
  await member.start();
  await sessionStarted;
  t.deepEqual(done, ['start manager', 'refused', `session by ${LOCAL}`]);
  await member.close();
});

test('a demotion interrupted by a crash is completed before the session opens', async (t) => {
  const { member, done, sessionStarted } = sideOf('manager', 'worker');
  await member.start();
  await sessionStarted;
  t.deepEqual(done, ['stop manager', 'clear manager', 'remember worker', 'session by n2:1']);
  await member.close();
});

test('a manager that exits during startup is reported immediately', async (t) => {
  const { member, manager } = sideOf('manager', 'manager');
  await member.start();
  manager.end = 'code=1 signal=';
  const message = /exited during startup \(code=1 signal=\): see the shoald log/;
  await t.throwsAsync(member.ready(new AbortController().signal), { message });
  await member.close();
});

/** Starts a new node whose certificate has this role. The test performs the steps of its admission. */
async function joining(certificate: Role) {
  const given = Promise.withResolvers<AdmissionSteps>();
  const run = async (steps: AdmissionSteps) => {
    steps.startChecks();
    given.resolve(steps);
  };
  const { member, done } = sideOf('worker', certificate, partialFake({ run }));
  await member.start();
  const managerActions = () => done.filter((action) => action.endsWith(' manager'));
  return { member, managerActions, steps: await given.promise };
}

test("a joining manager's process is loaded early, and started once the paths work", async (t) => {
  const { member, managerActions, steps } = await joining('manager');
  t.deepEqual(managerActions(), ['preload manager']);
  steps.takeRole(SessionUpdate.fromPartial({ node: { spec: { role: NodeRole.MANAGER } } }));
  await until('the manager to start', async () => managerActions().includes('start manager'));
  await steps.save();
  t.is(managerActions().at(-1), 'remember manager');
  await member.close();
  t.is(managerActions().filter((action) => action === 'stop manager').length, 1);
});

test('a preloaded manager is stopped at shutdown, and if the node is admitted as a worker', async (t) => {
  const [blocked, demoted] = [await joining('manager'), await joining('manager')];
  await blocked.member.close();
  await demoted.steps.save();
  for (const { managerActions } of [blocked, demoted])
    t.deepEqual(managerActions(), ['preload manager', 'stop manager']);
  await demoted.member.close();
});

test('a joining worker loads no manager', async (t) => {
  const { member, managerActions } = await joining('worker');
  await member.close();
  t.deepEqual(managerActions(), []);
});

test('running tasks are adopted with the saved data path port', async (t) => {
  const { member, tasks } = sideOf('worker', 'worker');
  await member.start();
  t.is(tasks.portAtAdoption, 4790);
  await member.close();
});

test('the mesh learns whether the node has a session', (t) => {
  const { member, done } = sideOf('worker', 'worker');
  const handler = ClusterMember.handler(() => member);
  for (const isConnected of [true, false]) handler.connected(isConnected);
  t.deepEqual(done, ['connected true', 'connected false']);
});

test('a planned reboot is saved, so that the node is not ready after a restart either', (t) => {
  const { member } = sideOf('worker', 'worker');
  const savedIn = (phase: string) => {
    const update = SessionUpdate.fromPartial({ node: { maintenance: { phase } } });
    ClusterMember.handler(() => member).update(update);
    return [member.record.isRebooting, member.servingProblem()];
  };
  t.deepEqual(savedIn('moving'), [true, 'the node is being rebooted']);
  t.deepEqual(savedIn('done'), [undefined, undefined]);
});

test('only a manager that reports it proves that there are no cluster volumes', (t) => {
  const { member } = sideOf('worker', 'worker');
  const handler = ClusterMember.handler(() => member);
  const after = (hasClusterVolumes: boolean | undefined) => {
    handler.update(SessionUpdate.fromPartial({ hasClusterVolumes }));
    return member.clusterVolumePresence();
  };
  t.is(member.clusterVolumePresence(), 'possible');
  handler.connected(true);
  t.deepEqual([false, true, false, undefined, false].map(after), [
    'none',
    'possible',
    'none',
    'possible',
    'none',
  ]);
  handler.connected(false);
  t.is(member.clusterVolumePresence(), 'none-before');
});
