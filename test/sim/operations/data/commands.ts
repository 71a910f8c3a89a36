// The commands of the search for lost data. `test/inventory/state-changes.ts` says which of them each command of Shoal is.
import { NodeAvailability, type Task } from '../../../../shared/gen/shoal/v1/objects.ts';
import { LIFECYCLE_LABEL, POOL_HOST_LABEL } from '../../../../shared/labels/names.ts';
import { isOpen } from '../../../../shared/maintenance/plan.ts';
import { replicasOf, withReplicas } from '../../../../shared/model/service/replicas.ts';
import { STACK } from '../client.ts';
import { isDrained } from '../oracle/facts.ts';
import { restarted, serviceSpec } from '../specs.ts';
import type { World } from '../world/world.ts';
import {
  CHOICES,
  IMAGE_VOLUME,
  PATH_NODE,
  type Project,
  sourceIn,
  WEB_REPLICAS,
} from './project.ts';
import type { Session } from './session.ts';

type Command = (session: Session) => Promise<unknown> | undefined;

const JOB = 'report';
const { ACTIVE, PAUSE } = NodeAvailability;
const unchanged = <T>(spec: T) => spec;

const anyService = (it: Session) =>
  it.notesOr(it.world.random.chance(0.8) ? it.database() : it.web);
const anyNode = ({ world }: Session) => world.random.pick(world.members).id;
/** Prefers a node with a task, because operations on the others meet no data. */
export const dataNode = (it: Session) =>
  (it.world.random.chance(0.7) &&
    it.nodesOf(it.notesOr(it.world.random.chance(0.5) ? it.web : it.database()))[0]) ||
  anyNode(it);

function renamed(it: Session): Partial<Project> {
  const { random } = it.world;
  const { sources, version } = it.project;
  const hasPaths = it.deployed.some((one) => Object.values(one.sources)[0]?.startsWith('/'));
  const source = it.newName(hasPaths && random.chance(0.5) ? '/srv/pgdata' : 'data');
  return {
    sources: { ...sources, [random.pick(Object.keys(sources))]: source },
    version: version + 1,
    isBroken: random.chance(0.25),
  };
}

/** Returns the file with a new name for a service, which keeps its storage. */
function withRenamedService(it: Session): Partial<Project> {
  const { sources, web } = it.project;
  const [key, source] = it.world.random.pick(Object.entries(sources));
  // As in Compose, the volume of an image belongs to the name of its service.
  if (source.startsWith(IMAGE_VOLUME) || it.world.random.chance(0.5))
    return { web: { ...web, key: it.newName('web') } };
  const { [key]: _, ...others } = sources;
  return { sources: { ...others, [it.newName('pg')]: source } };
}

const uploadsOf = (it: Session) =>
  sourceIn(STACK, it.project.web.sources[0] ?? '').replace('{{.Task.Slot}}', '1');

function replace(it: Session, content: (volume: string) => object) {
  const volume = it.sourceOf(it.database());
  if (volume === '' || volume.startsWith('/')) return undefined;
  return it.replaceVolumes({
    id: it.newName('replacement'),
    volumes: [{ volume, ...content(volume) }],
  });
}

async function burst({ world }: Session): Promise<void> {
  world.outside.queueLength = 3;
  await world.run(world.random.pick([3_000, 20_000]));
  world.outside.queueLength = 1;
}

function scaleWeb(it: Session): Promise<void> {
  const replicas = it.world.random.between(0, 4);
  return it.change(it.web, (spec) => withReplicas(spec, replicas));
}

/** Kills a task's process at each of its next starts, as long as it has the same container. */
function crash(world: World, task: Task, times: number, deadlineMs = world.nowMs + 20_000): void {
  const { tasks } = world.host(task.nodeId);
  const isRunning = tasks.running.some(({ id }) => id === task.id);
  if (isRunning) world.journal.count('crashes');
  tasks.kill(({ id }) => id === task.id);
  const left = times - Number(isRunning);
  if (left > 0 && world.nowMs < deadlineMs)
    world.clock.after(world.random.between(200, 1_200), () => crash(world, task, left, deadlineMs));
}

export const COMMANDS = {
  deploy: (it) =>
    it.deployFile({ version: it.project.version + 1, isBroken: it.world.random.chance(0.3) }),
  'deploy a new volume': (it) => it.deployFile(renamed(it)),
  'deploy --keep-data': (it) => it.deployFile(renamed(it), { keepData: true }),
  'deploy --allow-destructive': (it) => it.deployFile(renamed(it), { allowDestructive: true }),
  'deploy an environment': (it) => it.deployFile({}, { stack: 'staging' }),
  'deploy with or without x-replicate': (it) =>
    it.deployFile({
      isReplicated: !it.project.isReplicated,
      isBroken: it.world.random.chance(0.25),
    }),
  'deploy with or without a group': (it) => it.deployFile({ isGrouped: !it.project.isGrouped }),
  'deploy another replica count': (it) =>
    it.deployWeb({ replicas: it.world.random.pick(WEB_REPLICAS) }),
  'deploy with or without an explicit choice': (it) =>
    it.deployWeb({
      choice: it.project.web.choice === 'default' ? it.world.random.pick(CHOICES) : 'default',
    }),
  'deploy with or without another mount'(it) {
    const [first = '', second] = it.project.web.sources;
    const added = it.world.random.pick(['media', 'media', '/srv/media', `${IMAGE_VOLUME}media`]);
    return it.deployWeb({ sources: second === undefined ? [first, added] : [first] });
  },
  'deploy with or without a worker': (it) => it.deployWeb({ hasWorker: !it.project.web.hasWorker }),
  'deploy a renamed service': (it) => it.deployFile(withRenamedService(it)),
  'deploy with or without an external network': (it) =>
    it.deployWeb({ hasExternalNetwork: !it.project.web.hasExternalNetwork }),
  rollback: (it) => it.rollBackStack({}),
  'rollback --keep-data': (it) => it.rollBackStack({ keepData: true }),
  'rollback --allow-destructive': (it) => it.rollBackStack({ allowDestructive: true }),
  'stack cancel': (it) => it.callReleases((api) => api.cancel({ stack: STACK })),
  'docker stack deploy': (it) => it.deployByDocker(it.world.random.pick(it.deployed)),
  'service rollback': (it) => it.change(anyService(it), unchanged, { rollback: true }),
  restart: (it) => it.restart(anyService(it)),
  'restart --recreate': (it) => it.change(anyService(it), restarted),
  'run a job'(it) {
    if (it.service(JOB)) return it.change(JOB, restarted);
    const restart = { condition: it.world.random.pick(['none', 'on-failure']) };
    const labels = { [LIFECYCLE_LABEL]: 'compose' };
    return it.add(serviceSpec(JOB, 'job:1', { labels, task: { restart } }));
  },
  'scale to 0': (it) => it.change(it.database(), (spec) => withReplicas(spec, 0)),
  'scale to 1': (it) => it.change(it.database(), (spec) => withReplicas(spec, 1)),
  async 'scale to 2 and back'(it) {
    const name = it.database();
    await it.change(name, (spec) => withReplicas(spec, 2));
    await it.world.run(it.world.random.pick([500, 8_000]));
    await it.change(name, (spec) => withReplicas(spec, 1));
  },
  'scale the web server': scaleWeb,
  'autoscale a database': (it) =>
    it.change(it.database(), (spec) => ({
      ...spec,
      autoscale: it.service(it.web)?.spec?.autoscale,
    })),
  async 'sleep and wake'({ world }) {
    world.outside.queueLength = 0;
    await world.run(world.random.pick([5_000, 20_000]));
    world.outside.queueLength = 1;
  },
  burst,
  'rollout pause or resume': (it) =>
    it.change(it.database(), unchanged, {
      serviceAction: it.world.random.pick(['pause', 'resume']),
    }),
  rebalance: (it) =>
    it.change(anyService(it), unchanged, { serviceAction: 'rebalance', budget: 2 }),
  run: (it) => it.runOneOff(it.database()),
  'run a client': (it) => it.runOneOff(it.database(), ['psql']),
  'service rm': (it) => it.remove('service', it.service(it.database())?.id ?? 'missing'),
  'node drain': (it) =>
    [...it.world.store.all('node')].some(isDrained)
      ? undefined
      : it.drain(dataNode(it), 10_000, { keepVolumes: it.world.random.chance(0.3) }),
  async 'node activate'(it) {
    for (const { id, spec } of [...it.world.store.all('node')])
      if (spec?.availability !== ACTIVE) await it.activate(id);
  },
  'cluster reboot': (it) =>
    isOpen(it.plan)
      ? it.changePlan({ action: 'cancel' })
      : it.startPlan('reboot', { nodeIds: [dataNode(it)], force: true }),
  async 'node rm'(it) {
    const { members, random } = it.world;
    const workers = members.filter(({ id, isManager }) => !isManager && id !== PATH_NODE);
    if (workers.length === 0) return;
    const host = random.pick(workers);
    await it.drain(host.id, 10_000);
    await it.world.run(random.pick([300, 15_000]));
    // The command stops the node's daemon first. Its disk is gone only if the node is removed.
    it.world.depart(host);
    await it.world.run(1_000);
    await it.remove('node', host.id).catch((error: unknown) => {
      it.world.watch(host.startDaemon());
      throw error;
    });
  },
  /** The pool gets hosts, which receive new replicas, and removes them once they are idle. */
  async 'node autoscale'(it) {
    const { world } = it;
    await it.setPool(world.random.between(1, 2));
    await world.run(5_000);
    // The other nodes accept no tasks, as if they were full.
    const full = [...world.store.sorted('node')].filter(
      ({ spec }) => spec?.availability === ACTIVE && !(POOL_HOST_LABEL in spec.labels),
    );
    for (const { id } of full) await it.updateNode(id, { availability: PAUSE });
    await (world.random.chance(0.5) ? burst(it) : scaleWeb(it));
    await world.run(3_000);
    for (const { id } of full) await it.activate(id);
    await it.setPool(0);
    await world.run(world.random.pick([0, 30_000]));
  },
  async 'volume move of uploads'(it) {
    const volume = uploadsOf(it);
    const holders = it.uploads.holdersOf(volume);
    if (holders.length === 0) return;
    const fromNode = it.world.random.pick(holders);
    const request = { action: 'move', volume, node: anyNode(it), fromNode };
    await it.call((control) => control.changeVolumeLocation(request));
  },
  async 'volume use of uploads'(it) {
    const { world } = it;
    const volume = uploadsOf(it);
    const holders = it.uploads.holdersOf(volume);
    if (holders.length === 0) return;
    const nodeId = world.random.pick(holders);
    await it.activate(nodeId);
    for (const { location } of await it.changeLocation('use', volume, nodeId))
      it.uploads.choose(location?.volume ?? '', nodeId);
    const { lastWrite = 0 } = world.host(nodeId).disk.volumes.get(volume) ?? {};
    // A host path, or a volume that must not move, can keep the service on another node.
    const { labels, task } = it.service(it.web)?.spec ?? {};
    const isFixed = (type: string) =>
      type === 'bind' || labels?.['shoal.place-volume'] === 'require';
    const isTied = task?.container?.mounts.some(
      ({ type, source }) => isFixed(type) && source !== volume,
    );
    if (world.hasFaults || isOpen(it.plan) || isTied) return;
    const isDone = () =>
      it
        .nodesOf(it.web)
        .some((id) => world.lineage.includes(world.host(id).disk.volumes.get(volume), lastWrite)) ||
      !replicasOf(it.service(it.web)?.spec) ||
      // The node has its own copy of another volume, so the operator has to choose for that one too.
      world.store
        .byKey('location', 'service', it.web)
        .some(({ move }) =>
          /continue with its data with "shoal volume use/.test(move?.problem ?? ''),
        );
    await world.until(`${it.web} to return to ${nodeId}`, isDone, 60_000);
  },
  'volume move': (it) =>
    it.changeLocation('move', it.sourceOf(it.database()) || 'none', anyNode(it)),
  async 'volume use'(it) {
    const source = it.sourceOf(it.database());
    const holders = it.world.members.filter(({ disk }) => disk.volumes.has(source));
    if (holders.length === 0) return;
    await it.useCopy(source, it.world.random.pick(holders).id);
  },
  'volume empty': (it) => replace(it, () => ({})),
  'volume revert': (it) =>
    replace(it, (volume) => {
      const replaced = it.world.store
        .cluster()
        ?.volumeReplacements.flatMap(({ volumes }) => volumes);
      return { fromVolume: replaced?.findLast((one) => one.volume === volume)?.setAside ?? '' };
    }),
  'backup now': (it) => it.backUp(),
  async 'docker volume prune --all'(it) {
    const { store, code, members } = it.world;
    const mounted = [...store.all('service')]
      .flatMap(({ spec }) => spec?.task?.container?.mounts ?? [])
      .map(({ source }) => source);
    const isMounted = (name: string) =>
      mounted.includes(name) || mounted.includes(name.replace(/\d+$/, '{{.Task.Slot}}'));
    for (const { id, disk, tasks } of members.filter(({ isConnected }) => isConnected)) {
      for (const [name, copy] of disk.volumes) {
        if (
          name.startsWith('/') ||
          tasks.usersOf(name).length > 0 ||
          code.isNeededCopy(store, name, id)
        )
          continue;
        disk.volumes.delete(name);
        it.world.journal.note(id, `prunes ${name}`);
        it.uploads.forget(copy.lastWrite, isMounted(name));
        // The command is documented to delete the volumes that no service uses.
        if (!isMounted(name)) it.writes.forget(name, copy.lastWrite, mounted);
      }
    }
  },
  async 'docker kill'(it) {
    const name = anyService(it);
    for (const { tasks } of it.world.hosts) tasks.kill(({ serviceName }) => serviceName === name);
  },
  /** The same process crashes again and again, in the background. */
  async 'docker kill of one container'({ world }) {
    const { random, members } = world;
    const running = members.flatMap(({ tasks }) => tasks.running);
    if (running.length > 0) crash(world, random.pick(running), random.pick([1, 2, 4, 7]));
  },
} satisfies Record<string, Command>;

export type CommandName = keyof typeof COMMANDS;
