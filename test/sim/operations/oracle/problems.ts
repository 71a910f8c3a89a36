// Compares the list of problems with the faults of the simulated world. It does not import the rules.
import type { Change } from '../../../../manager/store/types.ts';
import { OverlayReach, type Service, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { isInProgress } from '../../../../shared/maintenance/plan.ts';
import { replicasOf } from '../../../../shared/model/service/replicas.ts';
import type { Observer } from '../world/environment.ts';
import type { World } from '../world/world.ts';

type Fault = Readonly<{
  name: string;
  /** The ids of the problems that report the fault. One of them is enough. */
  problems: readonly string[];
  /** How long one leader has to report the fault. */
  withinMs: number;
  /** False while the managers cannot observe the fault, or a plan excuses it. Its problem must still not end. */
  isDue: boolean;
  /** The version of the service. A crash loop ends with its version. */
  specVersion?: number;
}>;

type Tracked = { fault: Fault; dueSinceMs: number; isReported: boolean };

const SAMPLE_MS = 1_000;
const MISSING_KINDS = ['service-incomplete', 'task-pending', 'crash-loop', 'data-unavailable'];

/** Every lasting fault has a problem in time, and no problem ends while its fault lasts. */
export function problemRule(world: World): Observer {
  const tracked = new Map<string, Tracked>();
  let term = world.term;
  const isListed = ({ problems }: Fault) => problems.some((id) => world.store.get('alert', id));
  const sample = (changes: readonly Change[] = []) => {
    const faults = new Map([...faultsOf(world)].map((fault) => [fault.name, fault]));
    for (const name of tracked.keys()) if (!faults.has(name)) tracked.delete(name);
    const isStable = term !== undefined && term === world.term;
    term = world.term;
    for (const [name, fault] of faults) {
      const entry = tracked.get(name) ?? { fault, dueSinceMs: world.nowMs, isReported: false };
      tracked.set(name, entry);
      if (!isStable || !fault.isDue) entry.dueSinceMs = world.nowMs;
      if (entry.fault.specVersion !== fault.specVersion)
        entry.isReported &&= fault.problems.some(
          (id) => !id.startsWith('crash-loop/') && world.store.get('alert', id),
        );
      entry.fault = fault;
      // A problem that an earlier fault has left can end before the managers observe this one.
      entry.isReported ||= changes.some(
        ({ action, object }) => action === 'create' && fault.problems.includes(object.id),
      );
      if (isListed(fault)) entry.dueSinceMs = world.nowMs;
      else if (entry.isReported) world.fail('problems', `a problem has ended although ${name}`);
      else if (world.nowMs - entry.dueSinceMs > fault.withinMs)
        world.fail('problems', `no problem within ${fault.withinMs / 1000} s although ${name}`);
    }
  };
  const tick = () => {
    sample();
    world.clock.after(SAMPLE_MS, tick);
  };
  tick();
  return {
    committed: ({ changes }) => {
      if (changes.some(({ table }) => ['alert', 'node', 'service'].includes(table)))
        sample(changes);
    },
    starting: (_host, { serviceName }) => tracked.delete(`${serviceName} lacks replicas`),
    restored: () => tracked.clear(),
  };
}

function* faultsOf(world: World): Generator<Fault> {
  const { store } = world;
  for (const { id, isConnected, hasFailed, description } of world.members) {
    const isUnplanned = !isInProgress(store.get('node', id)?.maintenance);
    const isLeaving = store
      .cluster()
      ?.hostPool?.hosts.some((one) => one.nodeId === id && one.state === 'removing');
    const of = (kind: string) => [`${kind}/${id}`];
    if (hasFailed && !isConnected)
      yield {
        name: `${id} is lost`,
        problems: of('node-down'),
        withinMs: 20_000,
        isDue: isUnplanned && !isLeaving,
      };
    if (description.diskPressure)
      yield {
        name: `the disk of ${id} is full`,
        problems: of('disk-pressure'),
        withinMs: 5_000,
        isDue: isConnected,
      };
    if (description.overlayReach === OverlayReach.UNREACHABLE)
      yield {
        name: `the overlay port of ${id} is blocked`,
        problems: of('node-unreachable'),
        withinMs: 35_000,
        isDue: isConnected && isUnplanned,
      };
  }
  for (const service of store.all('service')) yield* faultsOfService(world, service);
  const { id, backupStatus, maintenance } = store.cluster() ?? {};
  const ofCluster = (...kinds: string[]) => ({
    problems: kinds.map((kind) => `${kind}/${id}`),
    withinMs: 5_000,
    isDue: true,
  });
  if (backupStatus?.error)
    yield {
      name: 'the last backup has failed',
      ...ofCluster('backup-failed', 'volume-backup-failed'),
    };
  if (maintenance?.plan?.state === 'stopped')
    yield { name: 'the plan has stopped', ...ofCluster('reboot-stopped', 'upgrade-stopped') };
}

function* faultsOfService(
  world: World,
  { id, spec, specVersion, preStart }: Service,
): Generator<Fault> {
  const { store, members } = world;
  const tasks = [...store.tasksOfService(id)].filter((task) => task.preStart === undefined);
  const current = tasks.filter((task) => task.specVersion === specVersion);
  const [replicas, name] = [replicasOf(spec), spec?.name];
  const failed = current.find(
    ({ status, desiredState }) =>
      status?.state === TaskState.FAILED && desiredState !== TaskState.REMOVE,
  );
  const isBroken = failed !== undefined && world.behaviorOf(failed).end?.state === TaskState.FAILED;
  if (replicas === undefined) {
    if (isBroken && failed.jobIteration !== undefined)
      yield {
        name: `run ${specVersion} of ${name} has failed`,
        problems: [`job-failed/${id}`],
        withinMs: 5_000,
        isDue: true,
      };
    return;
  }
  const problems = MISSING_KINDS.map((kind) => `${kind}/${id}`);
  const running = members
    .flatMap((host) => host.tasks.running)
    .filter(({ serviceId }) => serviceId === id);
  // After a start-first update has failed, the old tasks keep serving.
  if (isBroken && replicas > 0 && running.every((task) => task.specVersion === specVersion))
    yield {
      name: `version ${specVersion} of ${name} crashes`,
      problems,
      withinMs: 5_000,
      isDue: true,
    };
  if (running.length >= replicas) return;
  const isPlanned =
    preStart !== undefined ||
    members.some((host) => isInProgress(store.get('node', host.id)?.maintenance));
  // A task can wait for a node for a minute, and the first start of a task can take five.
  const isFirstStart = tasks.some(
    ({ nodeId, status }) => nodeId !== '' && (status?.state ?? 0) < TaskState.RUNNING,
  );
  yield {
    name: `${name} lacks replicas`,
    problems,
    withinMs: isFirstStart ? 340_000 : 80_000,
    isDue: !isPlanned,
    specVersion,
  };
}

/** Returns the problems that are more than advice. */
export function listedProblems({ store }: World): string[] {
  return [...store.sorted('alert')]
    .filter(({ details }) => details?.severity !== 'info')
    .map(({ kind, subjectName, message }) => `${kind} of ${subjectName}: ${message}`);
}
