// One run of the search for lost data. It draws commands from the list of everything that changes services, tasks or volumes.
import { isRunning } from '../../../../manager/model/services/releases.ts';
import { isShoalError } from '../../../../shared/errors.ts';
import type { ServiceSpec, VolumeLocation } from '../../../../shared/gen/shoal/v1/objects.ts';
import { isOpen } from '../../../../shared/maintenance/plan.ts';
import { isJob } from '../../../../shared/model/jobs/jobs.ts';
import { replicasOf, withReplicas } from '../../../../shared/model/service/replicas.ts';
import { isOpenPhase } from '../../../../shared/model/volume/replacement.ts';
import { STATE_CHANGES } from '../../../inventory/state-changes.ts';
import { STACK } from '../client.ts';
import { DataAlerts } from '../oracle/data-alerts.ts';
import { isDrained } from '../oracle/facts.ts';
import { recordRule } from '../oracle/records.ts';
import { type Outcome, outcomeOf } from '../outcome.ts';
import { unfinishedMoves } from '../settle.ts';
import type { Code } from '../world/environment.ts';
import { World } from '../world/world.ts';
import { COMMANDS, type CommandName, dataNode } from './commands.ts';
import { drawProject, EXTERNAL_NETWORK, PROXY, type Project } from './project.ts';
import { Reboots } from './reboots.ts';
import { Session } from './session.ts';

const STEPS = 14;
const PAUSES_MS = [0, 300, 1_500, 6_000, 12_000];
/** With the lower chances, many copies are empty, and first writes meet faults. */
const WRITE_CHANCES = [1, 1, 0.2, 0.02, 0.005];
const PROXY_SERVICE = `${STACK}_${PROXY}`;
/** Time for an election, for the detection of a lost node, and for the start of a task. */
const FAILOVER_MS = 15_000;
/** Matches the command with which the remedy for a waiting task chooses a copy or none, or moves a copy. */
const REMEDY = /"shoal volume (use|move) (\S+) (?:(?:--to )?(n\d+)|--empty)(?: --from (n\d+))?"/;
const BLOCKED = /cannot move yet: no node can take it/;
const MAX_CHOICES = 6;
/** The commands that a run with faults adds to its steps. They return at once. */
const BESIDE_FAULTS = ['docker kill of one container', 'restart', 'run a job'] as const;
const DRAWN = Object.values(STATE_CHANGES).flatMap(({ searched = [] }) => searched);

export type RunOptions = Readonly<{
  /** With this, the project has no host path, and the migration is pending until a command adds one, or until the final checks. */
  isUpgrading?: boolean;
  /** Narrows the draw, so that the search for a planted fault needs only a few seeds. */
  focus?: Focus | undefined;
}>;

export type Focus = Readonly<{
  favored?: readonly CommandName[];
  hasFaults?: true;
  accepts?: (project: Project) => boolean;
}>;

export async function runDataSeed(
  seed: number,
  code?: Code,
  { isUpgrading = false, focus = {} }: RunOptions = {},
): Promise<Outcome> {
  const cluster = { managers: 3, workers: 2, taskHistoryLimit: 2, reportsStorage: true };
  const world = await World.start({ seed, code, isUpgrading, ...cluster });
  const { random, journal } = world;
  let project = drawProject(random);
  const { accepts = () => true } = focus;
  while (!accepts(project) || (isUpgrading && JSON.stringify(project).includes('"/')))
    project = drawProject(random);
  // The earlier format cannot store the mounts for volumes that a node has named.
  const session = new Session(world, isUpgrading ? { ...project, notes: 0 } : project);
  session.writeChance = random.pick(WRITE_CHANCES);
  journal.note('project', JSON.stringify({ ...session.project, writeChance: session.writeChance }));
  world.observers.push(recordRule(world));
  const reboots = new Reboots(world);
  const alerts = new DataAlerts(world, (service) => service.endsWith(`_${PROXY}`));
  return await outcomeOf(world, async () => {
    world.outside.queueLength = 1;
    await session.create('network', { name: EXTERNAL_NETWORK, driver: 'overlay' });
    await session.deployFile({});
    await world.until('the first release', () => !session.isReleasing);
    if (session.project.isOfDocker) await world.run(3_000);
    // A run repeats a few commands, so that the same two often meet.
    const favored = focus.favored ?? random.shuffled(DRAWN).slice(0, 5);
    world.hasFaults = focus.hasFaults ?? seed % 3 === 0;
    for (let step = 0; step < STEPS; step++) {
      if (isUpgrading && hasHostPath(world)) world.migrate();
      if (!reboots.isActive && world.fault(0.3))
        await perform(
          session,
          reboots.start(() => world.host(dataNode(session))),
        );
      if (world.fault(0.15)) await perform(session, random.pick(BESIDE_FAULTS));
      await perform(session, random.pick(random.chance(0.6) ? favored : DRAWN));
      await world.run(random.pick(PAUSES_MS));
      if (!reboots.isActive && world.fault(0.4)) await disturb(session);
      session.checkStored();
    }
    await world.until('the last reboot', () => !reboots.isActive);
    world.hasFaults = false;
    if (isUpgrading) world.migrate();
    await settle(session);
    await session.restarts.checkReported();
    await alerts.checkRemaining();
  });
}

/** The earlier format has no records of host paths, so the oracle's rules about them do not apply to it. */
function hasHostPath({ store }: World): boolean {
  return [...store.all('location')].some(({ volume }) => volume.startsWith('/'));
}

/** The API can refuse any command, but an invalid request is a bug of the search. */
async function perform(session: Session, name: CommandName): Promise<void> {
  const { journal } = session.world;
  journal.note('operator', name);
  try {
    await COMMANDS[name](session);
    journal.count(name);
  } catch (error) {
    if (!isShoalError(error) || error.code === 'internal') throw error;
    journal.note('operator', `${name} is refused: ${error.message}`);
  }
}

async function disturb(session: Session): Promise<void> {
  const { world } = session;
  const { random } = world;
  if (random.chance(0.25)) return world.changeLeader();
  const service = random.pick([
    session.web,
    session.web,
    session.database(),
    session.database(),
    PROXY_SERVICE,
  ]);
  // Without two of its three managers, the cluster has no leader.
  const hosts = random.chance(0.2)
    ? random.shuffled(world.managers).slice(0, 2)
    : [world.host(session.nodesOf(session.notesOr(service))[0] ?? random.pick(world.members).id)];
  const mustFailOver = hosts.length === 1 && isProxyFree(session);
  for (const host of hosts) {
    if (random.chance(0.5)) host.die();
    else host.partition();
  }
  world.journal.count(hosts.length > 1 ? 'outages of the managers' : 'outages of a host');
  const outageMs = random.pick([1_000, FAILOVER_MS]);
  await world.run(outageMs);
  if (mustFailOver && outageMs === FAILOVER_MS && session.nodesOf(PROXY_SERVICE).length === 0)
    world.fail('progress', `${PROXY_SERVICE} has no data, but has not failed over`);
  for (const host of hosts) host.repair();
}

/** Reports whether the proxy runs, and neither a release nor the operator keeps it from moving. */
function isProxyFree(session: Session): boolean {
  const [task] = session.ready(PROXY_SERVICE);
  if (task === undefined || session.isReleasing || isOpen(session.plan)) return false;
  const { store, members } = session.world;
  return members.every(({ id, isConnected }) => isConnected && !isDrained(store.get('node', id)));
}

/** Lets every service start, so that the oracles see its data. If a problem keeps a service waiting, the user follows its remedy. */
async function settle(session: Session): Promise<void> {
  const { world } = session;
  const { store } = world;
  if (isOpen(session.plan)) await perform(session, 'cluster reboot');
  await perform(session, 'node activate');
  await world.until(
    'the transfers to end',
    () =>
      ![...store.all('release')].some((one) => isRunning(one) && one.state !== 'paused') &&
      !store.cluster()?.volumeReplacements.some(({ phase }) => isOpenPhase(phase)),
    40 * 60_000,
    1_000,
  );
  for (const { spec } of [...store.sorted('service')]) if (spec) await start(session, spec);
  const haveMovesEnded = () => [...unfinishedMoves(store)].length === 0;
  // A move waits for the other members of its availability group, which a bad version keeps from running. An update that
  // joins the data of several replicas keeps them all running, and names the move that the user has to allow.
  const awaitsUser = () =>
    hasBadVersion(world) ||
    [...store.all('service')].some(({ updateStatus }) =>
      updateStatus?.message.includes('cannot move yet'),
    );
  if (!(await world.reaches(haveMovesEnded, 60_000, 1_000)) && awaitsUser())
    for (const { volume, move } of [...store.sorted('location')].filter(isRefusedMove))
      await session.changeLocation('move', volume, move?.toNodeId ?? '', true);
  await world.until('the moves to end', haveMovesEnded, 600_000, 1_000);
  await world.run(2_000);
  session.checkStored();
  await session.uploads.checkVisible();
}

const isBad = (spec: ServiceSpec | undefined) => spec?.task?.container?.image.includes('bad');
const hasBadVersion = ({ store }: World) =>
  [...store.all('service')].some(({ spec }) => isBad(spec));
const isRefusedMove = ({ volume, move }: VolumeLocation) =>
  !volume.startsWith('/') && move?.problem.includes('--allow-downtime');

async function start(session: Session, spec: ServiceSpec): Promise<void> {
  const { name } = spec;
  const { world } = session;
  if (isBad(spec) || isJob(spec)) return;
  const { updateStatus, preStart } = session.service(name) ?? {};
  // A new service has no replicas until its migration has succeeded, so the user repeats one that was killed.
  const lacksStep =
    preStart && updateStatus?.state === 'paused' && session.ready(name).length === 0;
  if (lacksStep || updateStatus?.message.includes('paused by request'))
    await session.change(name, (live) => live, { serviceAction: 'resume' });
  if (replicasOf(spec) === 0) await session.change(name, (live) => withReplicas(live, 1));
  const problemOf = (kind: string) =>
    [...world.store.all('alert')].find((one) => one.subjectName === name && one.kind === kind);
  // Replicas that have shared a copy stay with it, even if the service now allows only one on each node.
  const isLimited = () =>
    session.tasks(name).some(({ status }) => status?.err.includes('replicas per node'));
  const isComplete = () =>
    session.ready(name).length >=
    (isLimited() ? 1 : (replicasOf(session.service(name)?.spec) ?? 1));
  const isSplit = () =>
    session.tasks(name).some(({ status }) => /, but (?!.*move)/.test(status?.err ?? ''));
  const choiceOf = () => {
    const problem =
      problemOf('data-unavailable') ?? (isSplit() ? problemOf('copies-separate') : undefined);
    const remedy = problem?.details?.remedy ?? '';
    const reasons = session.tasks(name).map(({ status }) => status?.err ?? '');
    // The model cannot restore a volume, so its user takes the other choice that the waiting task names.
    const named = reasons.filter((text) => remedy.includes('backup restore') || BLOCKED.test(text));
    return REMEDY.exec([remedy, ...named].join());
  };
  const refusedMove = () => world.store.byKey('location', 'service', name).find(isRefusedMove);
  for (let choices = 0; !isComplete(); choices++) {
    await world.until(
      `${name} to run`,
      () => isComplete() || choiceOf() !== null || refusedMove() !== undefined,
      400_000,
      500,
    );
    // The problem about a node that has just returned ends without a choice.
    if (await world.reaches(isComplete, 10_000, 500)) return;
    const [, verb, source = '', nodeId = '', fromNode = ''] = choiceOf() ?? [];
    if (choices === MAX_CHOICES) world.fail('progress', `the remedies do not start ${name}`);
    const { volume, move } = refusedMove() ?? {};
    if (volume && move) await session.changeLocation('move', volume, move.toNodeId, true);
    const action = verb === 'move' ? verb : nodeId === '' ? 'empty' : 'use';
    if (source !== '') await session.followRemedy(action, source, nodeId, fromNode);
  }
}
