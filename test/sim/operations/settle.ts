// The end of a random run. The operator releases every hold and repairs what only an operator can repair. All other
// operations must then finish, and leave nothing behind.

import { isUpdating } from '../../../manager/model/services/service-policy.ts';
import { type Service, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { isInProgress, isOpen } from '../../../shared/maintenance/plan.ts';
import { replicasOf } from '../../../shared/model/service/replicas.ts';
import { awaitsNode, isCurrentCopy } from '../../../shared/model/volume/copy-records.ts';
import { STACK } from './client.ts';
import { type Operator, type Started, URGENT } from './operator.ts';
import { BLOCK_LABEL } from './oracle/blockers.ts';
import { isDrained, isLive, isUp } from './oracle/facts.ts';
import { listedProblems } from './oracle/problems.ts';
import { restoreVolume } from './recovery.ts';
import { POLICY_LABEL, RETIRED_LABEL } from './stack-file.ts';
import type { Host } from './world/host.ts';
import { taskName } from './world/journal.ts';
import type { World } from './world/world.ts';

const ROUND_MS = 2_000;
/** Longer than the longest backoff of a loop, and than a plan that reboots every node. */
const LIMIT_MS = 900_000;
const MIN_ACTIVE_NODES = 4;
const MAX_RESUMES = 5;
const MAX_DEPLOYMENTS = 3;
/** Longer than the time for which the replacement of a crashed task is watched. */
const RECOVERY_MS = 320_000;
/** Problems that record a past failure, and that only a further request of the operator ends. */
const RECORDED = /^(release-failed|data-left-behind|copies-separate|(volume-)?backup-\w+) /;

export async function settle(
  world: World,
  operator: Operator,
  isRecovering: () => boolean,
): Promise<void> {
  const repairs = new Repairs(world, operator);
  const endMs = world.nowMs + LIMIT_MS;
  for (let quietRounds = 0; quietRounds < 2; ) {
    await world.run(ROUND_MS);
    const isRepairing = isRecovering() || world.leader === undefined || repairs.next();
    const [chore] = isRecovering() ? [] : operator.continueChores();
    const [problem = chore && `the loop ${chore} does not finish its work`] = unfinished(
      world,
      operator,
    );
    quietRounds = isRepairing || problem !== undefined ? 0 : quietRounds + 1;
    if (world.nowMs > endMs) world.fail('progress', problem ?? 'the repairs do not end');
  }
  for (const problem of leftovers(world)) world.fail('leftovers', problem);
  const isTrue = (text: string) =>
    RECORDED.test(text) || (text.startsWith('volume-waiting ') && world.storage.hasLostCopies);
  const stale = () => listedProblems(world).filter((text) => !isTrue(text));
  if (!(await world.reaches(() => stale().length === 0, RECOVERY_MS, ROUND_MS)))
    world.fail('problems', `a repaired cluster has ${stale().join('; ')}`);
  await world.run(0);
}

class Repairs {
  readonly #world: World;
  readonly #operator: Operator;
  #resumes = 0;
  #deployments = 0;

  constructor(world: World, operator: Operator) {
    this.#world = world;
    this.#operator = operator;
  }

  /** Starts the repairs that are needed now. Returns false if there are none. */
  next(): boolean {
    const requests = [...this.#ofNodes(), ...this.#ofVolumes()];
    if (requests.length === 0) requests.push(...this.#ofOperations());
    for (const request of requests) this.#operator.follow('repair', request);
    return requests.length > 0;
  }

  *#ofNodes(): Generator<Started> {
    const world = this.#world;
    const { client, file } = this.#operator;
    const nodes = [...world.store.sorted('node')];
    const active = nodes.filter((node) => !isDrained(node) && isUsable(world.host(node.id)));
    const pool = world.store.cluster()?.hostPool?.hosts ?? [];
    const isPooled = (id: string) => pool.some(({ nodeId }) => nodeId === id);
    for (const node of nodes) {
      const { id, spec } = node;
      const { [BLOCK_LABEL]: block, [RETIRED_LABEL]: retired, ...labels } = spec?.labels ?? {};
      if (world.host(id).isDestroyed) {
        yield [
          `remove the lost ${id}`,
          isUp(node) ? Promise.resolve() : this.#operator.removeNode(id, true),
        ];
      } else if (block ?? retired) yield [`unlabel ${id}`, client.updateNode(id, { labels })];
      else if (spec?.keepVolumes || (file.hasFixedData && isDrained(node) && !isPooled(id)))
        yield [`activate ${id}`, client.activate(id)];
    }
    if (active.length - pool.length < MIN_ACTIVE_NODES)
      yield [`add ${world.addHost().id}`, Promise.resolve()];
    const urgent = client.service(URGENT);
    if (urgent) yield [`remove ${URGENT}`, client.remove('service', urgent.id)];
    for (const { spec } of world.store.sorted('service')) {
      const { [BLOCK_LABEL]: block, ...labels } = spec?.labels ?? {};
      if (spec && block !== undefined)
        yield [`unblock ${spec.name}`, client.update(spec.name, (live) => ({ ...live, labels }))];
    }
  }

  *#ofVolumes(): Generator<Started> {
    const world = this.#world;
    const { store, ledger, members } = world;
    const { client } = this.#operator;
    // The copies that a failover has left keep other copies from moving to their nodes.
    for (const { id, disk, tasks } of members) {
      for (const [volume, copy] of disk.volumes) {
        const isRecorded = store
          .byKey('location', 'volume', volume)
          .some(({ nodeId }) => nodeId === id);
        if (
          !isRecorded &&
          (copy.id === '' || ledger.isAbandoned(volume, copy.id)) &&
          tasks.usersOf(volume).length === 0
        )
          disk.volumes.delete(volume);
      }
    }
    // With the policy `require`, a slot waits for its last node even if that was removed, or its volume has a new name.
    for (const task of store.sorted('task')) {
      const { nodeId, volumeNodeId, serviceId, serviceName } = task;
      const isStuck = nodeId === '' && volumeNodeId && !store.get('node', volumeNodeId);
      const { labels } = store.get('service', serviceId)?.spec ?? {};
      if (isStuck && isLive(task) && labels?.[POLICY_LABEL] === 'require')
        yield [
          `let ${serviceName} leave its removed node`,
          client.update(serviceName, (spec) => ({
            ...spec,
            labels: { ...spec.labels, [POLICY_LABEL]: 'follow' },
          })),
        ];
    }
    for (const { volume, nodeId } of store.sorted('location', isCurrentCopy)) {
      if (nodeId === '' || store.get('node', nodeId) !== undefined) continue;
      const target = members.find(
        ({ id, isConnected }) => isConnected && !isDrained(store.get('node', id)),
      );
      if (target && world.backups.volumes.has(volume))
        yield [
          `restore ${volume} on ${target.id}`,
          restoreVolume(world, client, volume, target.id),
        ];
      else yield [`start ${volume} empty`, client.changeLocation('empty', volume)];
    }
  }

  *#ofOperations(): Generator<Started> {
    const world = this.#world;
    const { client, file } = this.#operator;
    const [newest] = client.history();
    const services = [...world.store.sorted('service')];
    const isBroken = services.some(
      (one) => isHalted(one) || one.spec?.task?.container?.image.includes('bad'),
    );
    if (newest?.state !== 'deploying' && (isBroken || newest?.state === 'paused')) {
      if (++this.#deployments > MAX_DEPLOYMENTS)
        world.fail('progress', 'a deployment of working images does not repair the stack');
      file.broken = undefined;
      for (const key of file.keys)
        if (services.some((one) => isHalted(one) && one.spec?.name.includes(key)))
          file.versions[key] += 1;
      yield ['deploy working images', client.deploy(file.specs(), { timeoutMs: 300_000 })];
      for (const { spec } of services.filter(
        (one) => isHalted(one) && !one.spec?.name.startsWith(STACK),
      ))
        yield [
          `resume ${spec?.name}`,
          client.update(spec?.name ?? '', (live) => live, { serviceAction: 'resume' }),
        ];
      return;
    }
    const { state = '', message } = client.plan ?? {};
    if (
      !['paused', 'stopped'].includes(state) ||
      [...unfinishedWork(world, this.#operator)].length > 0
    )
      return;
    if (++this.#resumes > MAX_RESUMES)
      world.fail('progress', `the plan stops again and again: ${message}`);
    // A node with several members of the database cannot reboot without downtime.
    const allowDowntime = this.#resumes > 1 && message?.includes('--allow-downtime') === true;
    yield ['resume the plan', client.changePlan({ action: 'resume', allowDowntime })];
  }
}

function isUsable({ isDestroyed, hasAbandonedJoin }: Host): boolean {
  return !isDestroyed && !hasAbandonedJoin;
}

function isHalted({ updateStatus }: Service): boolean {
  return updateStatus?.state.endsWith('paused') === true;
}

/** Returns what has not finished yet. */
function* unfinished(world: World, operator: Operator): Generator<string> {
  const { store } = world;
  const { client } = operator;
  yield* unfinishedWork(world, operator);
  for (const task of world.members.flatMap(({ tasks }) => tasks.running))
    if (store.get('task', task.id)?.desiredState !== TaskState.RUNNING)
      yield `the container of ${taskName(task)} still runs`;
  for (const { nodeId } of store.all('claim'))
    if (![...store.tasksOfNode(nodeId)].some((task) => isLive(task) && task.volumes))
      yield `${nodeId} keeps a claim`;
  const { backupStatus, spec, hostPool } = store.cluster() ?? {};
  if (isOpen(client.plan)) yield `the plan is ${client.plan?.state}: ${client.plan?.message}`;
  if (
    backupStatus?.run ||
    ((backupStatus?.requests ?? 0) !== (spec?.backupSchedule?.requests ?? 0) &&
      !spec?.backupSchedule?.suspended)
  )
    yield 'a backup has not run';
  for (const { name, state } of hostPool?.hosts ?? [])
    if (state !== 'joined') yield `the pool's host ${name} is ${state}`;
  if ((hostPool?.hosts.length ?? 0) < (spec?.hostPool?.min ?? 0))
    yield 'the pool has too few hosts';
  for (const { id, spec: service } of store.sorted('service')) {
    const name = service?.name ?? '';
    if (service?.mode?.$case === 'replicatedJob') continue;
    const nodes = [...store.all('node')].filter((node) => !isDrained(node) && node.description);
    const [ready, wanted] = [
      client.ready(name),
      service?.mode?.$case === 'global' ? nodes.length : (replicasOf(service) ?? 1),
    ];
    const [waiting] = [...store.tasksOfService(id)].filter(
      (task) => isLive(task) && !ready.includes(task),
    );
    if (ready.length !== wanted || waiting)
      yield `${name} has ${ready.length} of ${wanted} replicas: ${waiting ? `${taskName(waiting)} ${waiting.status?.err}` : ''}`;
    for (const task of ready) {
      if (isDrained(store.get('node', task.nodeId)))
        yield `the drain of ${task.nodeId} does not move ${taskName(task)}`;
      if (task.spec?.container?.image !== service?.task?.container?.image)
        yield `${taskName(task)} has an old image`;
    }
  }
}

/** Returns the releases, updates and moves in progress. */
function* unfinishedWork({ store }: World, { client }: Operator): Generator<string> {
  if (client.isReleasing) yield `release ${client.history()[0]?.number} does not end`;
  for (const service of store.sorted('service'))
    if (isUpdating(service))
      yield `the update of ${service.spec?.name} does not end: ${service.updateStatus?.message}`;
  yield* unfinishedMoves(store);
}

export function* unfinishedMoves(store: World['store']): Generator<string> {
  for (const record of store.sorted('location')) {
    const { volume, move, nodeId } = record;
    if (move !== undefined) yield `the move of ${volume} does not end: ${move.problem}`;
    if (awaitsNode(record)) yield `the former copy of ${volume} on ${nodeId} is not cleaned up`;
  }
}

function* leftovers({ store, members, ledger, provider }: World): Generator<string> {
  for (const { id, disk } of members) {
    if (isInProgress(store.get('node', id)?.maintenance)) yield `${id} is left in maintenance`;

    for (const name of disk.staged.keys()) yield `${id} keeps the staged copy ${name}`;
    for (const [volume, copy] of disk.volumes) {
      const isCurrent = store
        .byKey('location', 'volume', volume)
        .some(({ nodeId }) => nodeId === id);
      if (
        !isCurrent &&
        copy.movedTo === '' &&
        copy.lastWrite > 0 &&
        !ledger.isAbandoned(volume, copy.id) &&
        store.countByKey('location', 'volume', volume) > 0
      )
        yield `a copy of ${volume} on ${id} is not marked as outdated`;
    }
  }
  const pool = store.cluster()?.hostPool?.hosts ?? [];
  for (const name of provider.machines.keys())
    if (!pool.some((host) => host.name === name) && !provider.orphans.has(name))
      yield `the pool has forgotten its machine ${name}`;
}
