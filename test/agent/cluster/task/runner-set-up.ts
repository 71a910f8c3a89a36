import type { RunnerDeps } from '../../../../agent/cluster/task/runner.ts';
import { HealthStore } from '../../../../agent/containers/common/health-store.ts';
import { VolumeClaims } from '../../../../agent/containers/common/volume-claims.ts';
import type { Runtime } from '../../../../agent/containers/runtime/types.ts';
import type { Images } from '../../../../agent/image/types.ts';
import type { DataPlane } from '../../../../agent/network/model/types.ts';
import { type Task, TaskState, type TaskStatus } from '../../../../shared/gen/shoal/v1/objects.ts';
import { silentLog } from '../../../../shared/log.ts';
import { taskStateName } from '../../../../shared/model/service/task-state.ts';
import { fakeHostNetworks } from '../../../support/fake-bridge-kernel.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { taskFixture } from '../../../support/objects.ts';
import { partialFake } from '../../../support/partial-fake.ts';
import { FakeDataPlane, FakeImages, FakeRuntime } from './fakes.ts';

/** Returns the dependencies of a `TaskRunner`, and the fakes behind them. */
export function setUp() {
  const runtime = new FakeRuntime();
  const dataPlane = new FakeDataPlane();
  const images = new FakeImages();
  const clock = new ManualClock();
  const changes: string[] = [];
  const health = new HealthStore((id, status) => changes.push(`${id} ${status}`));
  const reports: TaskStatus[] = [];
  let next = 0;
  const listening = new Set<string>();
  const written = new Set<string>();
  const offered: string[] = [];
  const volumes = {
    ensure: async (name: string) => ({ name, mountpoint: `/volumes/${name}` }),
    removeAnonymous: async (names: readonly string[]) => {
      offered.push(...names);
    },
  };
  const deps: RunnerDeps = {
    runtime: partialFake<Runtime>(runtime),
    images: partialFake<Images>(images),
    gate: { admit: async () => undefined },
    dataPlane: partialFake<DataPlane>(dataPlane),
    volumes,
    volumeClaims: new VolumeClaims(),
    startedTasks: () => [],
    hostNames: async () => ({ resolvConf: '', hosts: '' }),
    host: {
      nodeId: 'node',
      hostname: 'h1',
      architecture: 'x86_64',
      os: 'linux',
      address: '192.0.2.10',
    },
    secret: () => undefined,
    config: () => undefined,
    network: () => undefined,
    hostNetworks: fakeHostNetworks(),
    newContainerId: () => `container${++next}`,
    registryAuth: () => undefined,
    report: (_id, status) => reports.push(status),
    health,
    checkPort: async () => 'responded',
    pendingInput: async () => 'none',
    isEmpty: async (path) => !written.has(path),
    hasNewFiles: async (path) => written.has(path),
    openFiles: async () => [],
    driverSecrets: { get: () => Promise.reject(new Error('no secret here has a driver')) },
    loadBalancerSync: { caughtUp: async () => false },
    portReader: (pid) => async (scope) =>
      new Set(pid === 42 && scope !== 'loopback' ? listening : []),
    clock,
    log: silentLog,
  };
  const states = () => reports.map(({ state }) => taskStateName(state));
  const parts = { runtime, dataPlane, images, clock, health, changes, listening, written };
  return { ...parts, reports, deps, states, offered };
}

export const wanted = (fields: Parameters<typeof taskFixture>[0] = {}): Task =>
  taskFixture({
    id: 'task',
    spec: { container: { image: 'web:1' } },
    desiredState: TaskState.RUNNING,
    status: { state: TaskState.ASSIGNED },
    ...fields,
  });
export const stopped = (task: Task, desiredState: TaskState = TaskState.SHUTDOWN): Task => ({
  ...task,
  desiredState,
});
