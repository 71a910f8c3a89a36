// Bugs that are planted in the production code at load time. Each removes one guard, and the simulation must notice.

import type { Edit } from '../mutant-list.ts';
import { loadCode } from './load-code.ts';
import { runLossSeed } from './loss/run.ts';
import type { Outcome, Trials } from './outcome.ts';
import { CI_SEEDS, profileOf, runSeed } from './run.ts';
import { type BalanceStory, runBalanceHistory, runBalanceStory } from './scripts/balance.ts';
import { convertAndRollBack } from './scripts/conversions.ts';
import { killAt, runMoveHistory, VICTIMS } from './scripts/moves.ts';
import { type PlanScenario, runPlan } from './scripts/plans.ts';
import { faultAt, runReleaseHistory, VERSIONS } from './scripts/releases.ts';
import { STORIES } from './scripts/stories.ts';
import { runStory } from './scripts/story.ts';
import { runUsageStory, type UsageStory } from './scripts/usage.ts';
import { WRITE_FAULTS } from './world/environment.ts';

/** `trial` is the run that is tried first. If a change of the code has moved the bug's effect, the others follow. */
type Mutant = Edit & Readonly<{ name: string; violation: RegExp; trials: Trials; trial: number }>;

type Row = readonly [
  name: string,
  file: string,
  find: string,
  replace: string,
  violation: RegExp,
  trials: Trials,
  trial?: number,
];

const at = <T>(choices: readonly T[], number: number) => choices[number % choices.length] as T;
const story = (name: keyof typeof STORIES): Trials => ({
  count: 10,
  run: (seed, code) => runStory(STORIES[name], seed, code),
});
const plan = (
  kind: PlanScenario['kind'],
  phase: PlanScenario['phase'] = 'verifying',
  fault: PlanScenario['fault'] = 'the leader changes',
): Trials => ({
  count: 20,
  run: (seed, code) => runPlan({ kind, phase, fault, seed }, code),
});
/** The first three trials kill nothing. */
const KILLS: Trials = {
  count: 200,
  run: (trial, code) =>
    killAt(Math.floor((trial - 1) / VICTIMS.length) - 1, at(VICTIMS, trial), code),
};
const MOVES: Trials = { count: 150, run: runMoveHistory };
const RELEASE_FAULTS: Trials = {
  count: 240,
  run: (trial, code) =>
    faultAt(
      Math.floor(trial / 12),
      at(WRITE_FAULTS, Math.floor(trial / 3)),
      at(VERSIONS, trial),
      code,
    ),
};
const CONVERSION: Trials = { count: 10, run: convertAndRollBack };
const usage = (name: UsageStory): Trials => ({
  count: 3,
  run: (seed, code) => runUsageStory(name, seed, code),
});
const balance = (name: BalanceStory): Trials => ({
  count: 2,
  run: (seed, code) => runBalanceStory(name, seed, code),
});
const SEPARATION = balance(
  'replicas that share a node are separated, unless their tasks must stay',
);
const RELIEF = balance('a node that becomes nearly full is relieved by its largest task');
const BALANCES: Trials = { count: 20, run: (seed, code) => runBalanceHistory(seed, code) };
const LOSSES: Trials = { count: 1_200, run: runLossSeed };
const RELEASES: Trials = { count: 30, run: runReleaseHistory };

const BUDGET = 'manager/safety/availability.ts';
const CAUSES = 'manager/safety/causes.ts';
const BLOCKERS = 'manager/safety/blockers.ts';
const ORCHESTRATOR = 'manager/scheduling/orchestrator';
const PLAN = 'manager/operations/maintenance';
const PROBLEMS = 'manager/problems';
const MOVER = 'manager/operations/local-volumes/mover.ts';
const MOVE = 'manager/operations/local-volumes/move.ts';
const CLEANUP = 'manager/operations/local-volumes/reconcile-copy.ts';
const HOME = 'manager/safety/home.ts';
const GATE = 'manager/safety/write-gate.ts';
const POOL = 'manager/operations/host-pool/runner.ts';
const RELEASE = 'manager/operations/releases';
const REPLACE = 'manager/operations/local-volumes/replace';
const REBALANCER = 'manager/scheduling/rebalancer';
const DNS = 'manager/model/routes/dns.ts';
const SERVING = 'manager/model/routes/serving.ts';
const DNS_PLAN = 'manager/integrations/dns/plan.ts';
const REPLICATED = 'manager/scheduling/volumes/replicated';
const MONITOR = 'agent/cluster/volumes/replicated/usage-monitor.ts';
const FOLLOWER = 'agent/cluster/maintenance/follower.ts';
const [UNAVAILABLE, LOST, TWO_WRITERS] = [/^availability/, /has lost writes/, /^one writer/];
const IS_GUARDED = 'return this.#covers(cause, task)';
const MOVING = 'move !== undefined || isArriving';

/** Returns the row of a bug that ignores one entry of the table of blockers. */
function ignored(blocker: string, violation: RegExp, trials: Trials, trial?: number): Row {
  const find = 'if (!blocker.delays.includes(action)';
  return [
    `the blocker "${blocker}" is ignored`,
    BLOCKERS,
    find,
    `${find} || blocker.name === '${blocker}'`,
    violation,
    trials,
    trial ?? 1,
  ];
}

/** The random operator must find these bugs too. A bug that only a script can find belongs in `ROWS`. */
// biome-ignore format: one bug per line
const AVAILABILITY: readonly Row[] = [
  ['any number of replicas can stop', BUDGET, 'lost <= this.spare', 'true', UNAVAILABLE, story('two nodes are drained')],
  ['the stop that a reboot was granted is not counted', BUDGET, "stopsAllTasks(view.get('node', task.nodeId))", 'false', UNAVAILABLE, story('a move is decided while the permission of a reboot is in flight')],
  ['a task on a down node is stopped although nothing can replace it', `${ORCHESTRATOR}/restart.ts`, 'isKept(service, slot, entry, context)', 'false', /kept running was replaced|nothing can replace/, story('two members are marked as down although they keep running')],
  ['a task counts as ready as soon as its node returns', BUDGET, 'kept.has(task.id) || presence?.isConfirmed(task) === false', 'false', UNAVAILABLE, story('a node returns during a drain, and reports the exit of its member late')],
  ['a task whose node has just returned counts as broken', BUDGET, 'one.unconfirmed.has(id)', 'false', UNAVAILABLE, story('two members return to drained nodes')],
  ['a replica on a silent node counts as ready', BUDGET, 'presence?.isConfirmed(task) === false', 'false', UNAVAILABLE, story('an election delays marking a member as down')],
  ['a replica counts as ready at the first heartbeat of its node', 'manager/nodes/dispatcher/contact.ts', 'nowMs - contact.returnedAtMs >= SETTLE_MS', 'true', UNAVAILABLE, story('a host restarts before it is marked as down, and reports the exit of its member late')],
  ['a replica on a node that is down counts as ready', 'shared/model/replica/task.ts', "if (task.isNodeDown) return 'node-down';", '', UNAVAILABLE, story('a move is decided before the task of a lost node is replaced')],
  ['a permission is not recorded', BUDGET, 'this.#users.size === 0', 'true', UNAVAILABLE, story('a move is decided while the permission of another is in flight')],
  ['an update needs no permission', BUDGET, IS_GUARDED, `${IS_GUARDED} && cause !== 'update'`, UNAVAILABLE, story('an update continues after its first task has failed')],
  ['an update that waits for a lost node misses a later override', `${ORCHESTRATOR}/update.ts`, 'draft.wakeAt(nowMs + RECHECK_RULES_MS);', ';', /surviving members are updated/, story('a second deployment allows downtime for an update that waits for a lost node')],
  ['an eviction needs no permission', BUDGET, IS_GUARDED, `${IS_GUARDED} && cause !== 'drain'`, UNAVAILABLE, story('both nodes of a service with a bind are drained at once')],
  ['a handover needs no permission', `${ORCHESTRATOR}/handover.ts`, 'const cause = context.leaving(', 'if (draft.budget) draft.budget.guards = () => false; const cause = context.leaving(', UNAVAILABLE, story('a replica crashes while the replacement of another is prepared')],
  ['a task that restarts in place is drained without a permission', `${ORCHESTRATOR}/permit.ts`, "const cause = reason === 'drained'", "budgetOf(draft, draft.service, context).guards = () => false; const cause = reason === 'drained'", UNAVAILABLE, story('a node that waits for its reboot is drained while another replica restarts')],
  ['a move needs no permission', 'manager/safety/volume-move.ts', "{ cause: 'volume-move' }", "{ cause: 'volume-move', exempt: transfer.users() }", UNAVAILABLE, story('a node is drained while another reboots')],
  ['a reboot needs no permission', `${PLAN}/node-step.ts`, 'checks.grant(node).refusal', 'undefined', UNAVAILABLE, story('a member is added while a node waits for load balancers')],
  ['a reboot does not record its permission', `${PLAN}/runner.ts`, '...permissions', '...[]', UNAVAILABLE, story('a move is decided while the permission of a reboot is in flight')],
  ['preemption needs no permission', 'manager/scheduling/scheduler/occupancy.ts', 'new StopBudget(', 'new (class extends StopBudget { get spare() { return 99; } })(', UNAVAILABLE, story('a service with a higher priority needs all nodes')],
];

// biome-ignore format: one bug per line
const ROWS: readonly Row[] = [
  ...AVAILABILITY,
  // The limits of the availability rule
  ['the override of one stack exempts every stack', CAUSES, ' && stack === service.spec?.labels[STACK_LABEL]', '', UNAVAILABLE, story('another stack is deployed with downtime while an update waits')],
  ['one override exempts all later updates', CAUSES, '=== service.specVersion', '!== undefined', UNAVAILABLE, story('an update follows one for which downtime was allowed')],
  ['a changed node label evicts tasks with data without a permission', BUDGET, IS_GUARDED, `${IS_GUARDED} && cause !== 'constraint'`, UNAVAILABLE, story('both nodes of a service with a bind stop meeting its constraint')],
  ['a cluster volume does not count as data', 'manager/model/volumes/task-data.ts', ' || clusterMounts(spec).length > 0', '', UNAVAILABLE, story('a service with a cluster volume is updated after an election')],
  ['a replica on a lost node delays an update that allows downtime', `${ORCHESTRATOR}/update.ts`, 'lost.has(current.task) && CAUSES', 'false && CAUSES', /surviving members are updated/, story('an update allows downtime while the node of a volume is lost')],
  ['an update applies a removed constraint', `${ORCHESTRATOR}/dirty.ts`, "compare(service, spec, previous) !== 'constraints'", 'true', /removed constraint evicts/, story('a service is updated after its former constraint has stopped matching')],
  ['the last running replica counts as sharing its copy', 'manager/model/volumes/locations/volume-set.ts', 'desiredState !== TaskState.REMOVE,', 'desiredState !== TaskState.REMOVE).filter((one) => isActive(one) && one.nodeId,', UNAVAILABLE, MOVES],
  ['the members of a group have separate budgets', 'manager/model/services/availability-group.ts', 'if (availabilityGroupOf(service) === undefined) return [];', 'if (true) return [];', UNAVAILABLE, story('all members of a group are updated at once')],
  ['the reboot of a pinned member is exempt', 'manager/safety/causes.ts', 'members.every(', 'members.some(', UNAVAILABLE, story('a pinned member of a group is to reboot while another is down')],
  ['a drained node is no replica of a global service', BUDGET, 'return countsDrainedNodes(service)', 'return false', UNAVAILABLE, story('two nodes of a global service with data are drained')],
  ['a slot keeps the task on a silent node', `${ORCHESTRATOR}/handover.ts`, 'cluster.presence?.isConfirmed(entry.task) === false', 'false', /working task of the two|^availability/, story('a drain ends while the old task of a handover is on a silent node'), 4],
  ['a slot chooses between two tasks that are in doubt', `${ORCHESTRATOR}/handover.ts`, 'isServing(entry) && isInDoubt(', 'false && isInDoubt(', /working task of the two|^availability/, story('a drain ends during a handover, just after an election')],
  ['the pause of a backup needs no permission', 'manager/safety/backup-pause.ts', 'slots.size > budget.parallelism', 'true', /paused while another/, story('a backup is due during an update')],
  ['a paused replica counts as ready', BUDGET, 'pausedIds.includes(task.id)', 'false', /paused while another/, story('an update begins during the pause of a backup')],
  ['a task of the new version gets the former constraints', `${ORCHESTRATOR}/dirty.ts`, 'if (specVersion === service.specVersion) return spec;', '', /former constraint/, story('a new task is drained while the update of a constraint is paused')],
  // The last working copy
  ['a task does not wait for its replacement', 'manager/safety/working-copy.ts', "if (cause === 'constraint' ||", 'if (true ||', /before its replacement/, story('a node becomes unreachable while the other nodes lack the image')],
  ['any replacement counts as prepared', 'manager/safety/working-copy.ts', 'task.status?.state !== TaskState.READY || node === undefined || isDown(node)) return false;', 'true) return true;', /before its replacement/, story('a node becomes unreachable while the other nodes lack the image')],
  ['a move does not fetch the image', MOVE, 'nodeId, image } of images)', 'nodeId, image } of [])', /has its image/, story('a volume has to move while the other nodes lack the image')],
  // Blockers
  ignored('Label', /despite its label/, story('a node with the label is to reboot')),
  ignored('Step', /despite the step/, story('a database is to be upgraded during a migration')),
  ignored('Release', /despite a release/, story('a node is to be upgraded during a release'), 2),
  ignored('Update', /despite an update/, story('a node is to reboot during an update')),
  ignored('Move', /despite the move/, story('the destination of a move is to reboot')),
  ignored('Backup', /despite a backup/, story('a node is to reboot during a backup')),
  ignored('Recovery', /despite a recovery/, story('a node is to reboot during a recovery')),
  ignored('Maintenance', /during its reboot/, story('a host of the pool becomes idle by its reboot')),
  ignored('Quorum', /breaks the quorum/, plan('upgrade', 'downloading', 'another manager dies')),
  ignored('Replicated volume', /only current copy/, plan('reboot')),
  ['a reboot begins without its permission', `${PLAN}/checks.ts`, 'grantReboot(view, node, pinnedServiceIds, presence).refusal', 'undefined', /reboot has begun/, story('a node is to reboot just after an election')],
  ['a node that is emptied does not yield to a blocker', `${PLAN}/node-step.ts`, 'block?.isTemporary ?', 'false ?', /despite its label|stops the plan/, story('a node gets the label while its tasks move')],
  ['a removal ignores the blockers', 'manager/api/control/nodes/nodes.ts', 'const isGivenUp =', 'const isGivenUp = true ||', /is removed despite/, story('a node with the label is to be removed')],
  ['the forced removal of a lost node is blocked', 'manager/api/control/nodes/nodes.ts', 'const isGivenUp =', 'const isGivenUp = false &&', /forced removal/, story('a node with the label is to be removed')],
  ['the pool ignores the blockers', POOL, "blockers.of(node, 'removal')?.reason", 'undefined', /during its reboot/, story('a host of the pool becomes idle by its reboot')],
  ['the pool removes a host with a volume', POOL, 'if (node === undefined) return undefined;\n    const { items', 'if (node !== null) return undefined;\n    const { items', /with the current copy/, story('a host of the pool has only the volume of a stopped service')],
  ['the pool keeps only recorded volumes', POOL, 'items.find(isLastCopy)', 'items.find(() => false)', /node autoscaling has deleted/, LOSSES, 167],
  ['the answer ignores files outside of mounts', `${PROBLEMS}/server-contents.ts`, '{ readyMs, timeoutMs', '{ timeoutMs', /was not announced/, LOSSES, 6],
  ['the answer ignores the connections to other stacks', `${PROBLEMS}/server-loss.ts`, 'atRisk.has(unitOf(other))', 'false', /has stopped with/, LOSSES, 87],
  ['the answer ignores unreachable managers', `${PROBLEMS}/server-ties.ts`, '!isDown(node) && !silent.includes(node.id)', '!isDown(node)', /has stopped with/, LOSSES, 56],
  ['the pool ignores the end of a drain', 'manager/operations/host-pool/step.ts', '!isDrained(seen.node)', 'false', /of an active node/, story('the operator ends the drain of a host of the pool')],
  ['the pool adds hosts for held tasks', POOL, "?.hold !== undefined) continue;", '?.hold === null) continue;', /for a held service/, story('held tasks wait beside a host pool')],
  ['a move stops a database under a step', 'manager/safety/grant.ts', 'if (user !== undefined) return', 'if (false) return', /under the running step/, story('a volume is to move during a migration')],
  ['a drain stops a database under a step', `${ORCHESTRATOR}/permit.ts`, 'holdsData ?', 'false ?', /under the running step/, story('a task with a bind is drained during a migration')],
  ['preemption stops a database under a step', 'manager/scheduling/scheduler/occupancy.ts', ' || this.#isUsedByStep(service)', '', /under the running step/, story('a service with a higher priority needs the node of a database during a migration')],
  ['a step does not wait for a reboot', `${ORCHESTRATOR}/pre-start.ts`, 'isDue ? stepObstacle(', 'false ? stepObstacle(', /reboot interrupts|is being stopped/, story('a migration is due while the tasks of a rebooting node stop')],
  ['a backup does not wait for a reboot', 'manager/operations/backups/runner.ts', 'if (!stored()) return true;', 'return true;', /interrupts a backup|lacks the volume/, story('a backup is due during a reboot')],
  ['a move does not wait for a reboot', 'manager/operations/local-volumes/step.ts', '(isStopping ? undefined :', '(true ? undefined :', /during the maintenance/, story('a volume is to leave a node that is being rebooted')],
  ['the volume of a held service moves', 'manager/model/volumes/locations/need.ts', 'service.hold !== undefined', 'false', /of a held service/, story('the node of a held volume is drained during a recovery')],
  ['a volume that a new service takes over stays on a drained node', 'manager/operations/local-volumes/reconcile-bindings.ts', 'wanted !== undefined && wanted !== own', 'false', /after a release that is failed/, story('a new service takes over a volume on a drained node')],
  ['the end of a hold starts no move', 'manager/operations/local-volumes/runner.ts', 'previous?.hold !== undefined', 'false', /waiting for the database/, story('the node of a held volume is drained during a recovery')],
  // Reboots
  ['a task without data waits for a lost node', 'manager/model/volumes/reboot.ts', 'if (isDown(node) && !hasDataOnNode(', 'if (false && !hasDataOnNode(', /waiting for web/, story('a node with a pinned task without data does not return from its reboot')],
  ['a reboot reads the constraints of the old task', `${ORCHESTRATOR}/next-task.ts`, 'if (service === undefined) return unassigned;', 'return unassigned;', /no longer needs/, story('a node reboots after the constraint that named it was removed')],
  ['prefer gives up on a rebooted node', HOME, '|| isCordoned(node);', ';', LOST, story('a node with a volume of the policy prefer does not return from its reboot')],
  ['a task restarts on a drained node that is rebooting', HOME, '&& !isCordoned(node)', '', /assigned to a node that is being rebooted/, story('a drained node reboots while no other node has space for its volume')],
  ['a rebooting node keeps an unused claim', 'manager/scheduling/volumes/transitions.ts', '!isCordoned(node) &&', '', /keeps a volume/, story('a node with a CSI volume reboots')],
  // The gate for writing
  ['every volume counts as shared', GATE, '&& it.isMarkedShared', '', TWO_WRITERS, story('a database on a volume asks for start-first')],
  ['every service counts as routed', GATE, '&& it.hasRoute', '', TWO_WRITERS, story('a database on a bind asks for start-first')],
  ["a stack behaves like a service of Docker's client", GATE, 'it.allowsTwoWriters && it.isOfDockerClient', 'it.allowsTwoWriters', TWO_WRITERS, story('a database on a volume asks for start-first')],
  ["a route lets two tasks write an image's volume", 'manager/safety/slot-writers.ts', "volumeKindOf(one.mount) !== 'image'", 'true', TWO_WRITERS, story('a service with a route and the volume of its image asks for start-first')],
  ["a one-off task can have the replicas' command", GATE, ' && !it.isReplicaCommand', '', /was not refused|starts while/, story('a one-off task has the command of a running database')],
  ['a replica starts beside a one-off server', 'manager/safety/step-writers.ts', 'if (isPreStart(task)) return undefined;', 'return undefined;', TWO_WRITERS, story('a database is scaled up while a one-off task runs its server')],
  ['a second stack needs no flag', GATE, '(it) => it.isAllowed', '() => true', TWO_WRITERS, story('a second stack names the same volume')],
  ['a failed move ends before its source has responded', MOVER, 'await reachSources(this.#deps, set, signal);', '', LOST, story('the source of a requested move is lost')],
  ['a cancelled move ends before its source has responded', 'manager/api/control/volumes/volume-locations.ts', 'LocationMove.fromPartial({ id, isInUse: one.move?.isInUse === true })', 'undefined', LOST, story('a move is cancelled after its source was lost')],
  // One writer, and deferred work
  ['a service does not wait for the former writer', `${RELEASE}/step.ts`, 'handovers.formerWriter(name) === undefined', 'true', TWO_WRITERS, story('a service is renamed atomically, and the renaming is rolled back')],
  ['a writer counts as gone once it is asked to stop', 'manager/safety/writers.ts', "return task.nodeId !== '' && !hasExited;", 'return false;', TWO_WRITERS, story('a service is renamed atomically, and the renaming is rolled back')],
  ['a writer that can roll back is forgotten', 'manager/safety/writers.ts', 'preStart !== undefined || canRollBack', 'false', TWO_WRITERS, story('a service that gives its bind away rolls itself back')],
  ['a writer on a node that is down is forgotten', `${ORCHESTRATOR}/reap.ts`, '&& isAwaitedWriter(view, entry.task)', '&& false', /old task can write|has lost writes|^one writer/, story('the node of a renamed service is cut off')],
  ['a service gives up its data on a silent node', `${RELEASE}/handovers.ts`, "presence?.isConfirmed(task) === false", 'false', /its node is silent/, story('a service is renamed after its node has missed a heartbeat')],
  ['the wait for a lost writer times out', `${RELEASE}/step.ts`, 'writer && contact ?', 'false ?', /without either service/, story('a service is renamed just after its node has died')],
  ['an agent starts a task beside the stopping task of its slot', 'agent/cluster/task/predecessors.ts', 'other.slot === task.slot', 'false', TWO_WRITERS, story('a node returns with the task that its replacement waits for')],
  ['the removal of a former writer is deferred', `${RELEASE}/step.ts`, 'isDeferred && !open.some(({ from }) => from === name)', 'isDeferred', /the stack has/, story('a service is renamed atomically, and the renaming is rolled back')],
  ['two writers wait for each other', `${RELEASE}/step.ts`, 'if (stop !== undefined) return { memory, effect: stop };', '', /the stack has/, story('two services exchange their volumes')],
  ['a renaming needs no pruning', `${RELEASE}/deployment.ts`, 'checkRefusals(dataErrors);', '', TWO_WRITERS, story('a service is renamed without pruning')],
  ["a preview can mount another stack's volume", `${RELEASE}/data-checks.ts`, '!mounted.has(name) && belongsToOther(view, stack, name)', 'false', TWO_WRITERS, story("a preview declares another stack's volume")],
  ['a rollback does not check its volumes', `${RELEASE}/rollback.ts`, 'checkRefusals(obstacles);', '', LOST, story('a rollback needs a volume that was removed')],
  ['an undo writes the whole earlier spec', `${RELEASE}/rollback.ts`, 'kept.spec && from ?', 'false ?', /reverts a manual change/, story('a privilege is removed and a service is scaled before an undo')],
  ['an undo regains a privilege with the last runnable version', `${RELEASE}/pending-steps.ts`, '&& isAllowed(candidate)', '', /reverts a manual change/, story('a release replaces the removal of a privilege whose step is running')],
  ['an undo creates a removed service', `${RELEASE}/rollback.ts`, 'isStillOwn(store, entry)', 'true', /operator has removed/, story('a service is removed before an undo')],
  ['a waiting release writes its whole spec', `${RELEASE}/effects.ts`, 'live && base ?', 'false ?', /reverts a manual change/, story('a service is scaled while its release waits')],
  ['deferred work has no scope', `${RELEASE}/changes.ts`, 'parseRole(role), scope,', 'parseRole(role), scope: [],', /outside its author's scope/, story("a service leaves its author's scope before an undo")],
  ['an undo forgets a superseded removal', `${RELEASE}/deployment.ts`, ', ...removed])', '])', /the stack has/, story('a failing release supersedes a renaming')],
  ['failed releases displace successful ones', `${RELEASE}/retention.ts`, ' ...targets,', '', /out of the history/, story('many releases fail in a row')],
  // The steps of a move
  ['the final pass is skipped', MOVE, 'isDone = await isInPlace()', 'isDone = true', LOST, KILLS],
  ['a task starts during the final pass', 'manager/safety/transfers.ts', '({ phase }) => !permissionFor(', '({ phase, location }) => !location && !permissionFor(', /to settle/, KILLS],
  ['the deadline of a drain stops a task with a volume', `${ORCHESTRATOR}/departure.ts`, '|| localTie(cluster, service, task) !== undefined', '', /stopped before/, KILLS],
  ['prefer gives up on a move', HOME, MOVING, 'isArriving', LOST, KILLS, 4],
  ['prefer gives up on an arrival', HOME, MOVING, 'move !== undefined', LOST, KILLS, 155],
  ['the source of a move is not marked', CLEANUP, '(state === CopyState.OUTDATED ||', '(state !== CopyState.OUTDATED &&', /is not marked/, KILLS],
  ['an abandoned copy is not marked', CLEANUP, '|| facts.copyId === copyId', '', /is not marked/, KILLS, 119],
  ['a placement group is ignored', 'manager/model/volumes/locations/bindings.ts', 'if (group === undefined ||', 'if (true ||', /group is split|has lost writes/, KILLS],
  ['follow does not wait for its node', HOME, 'policy: set.policy', "policy: 'prefer'", LOST, MOVES, 26],
  ['all moves have one copy id', 'manager/operations/local-volumes/step.ts', 'fromPartial({ id, problem', "fromPartial({ id: 'same', problem", /to settle|has lost writes/, MOVES, 2],
  // The steps of a plan
  ['the leader is upgraded first', `${PLAN}/step.ts`, 'id !== leaderId', 'id === leaderId', /precedes a follower/, plan('upgrade')],
  ['an upgrade starts with a batch of workers', `${PLAN}/step.ts`, '&& isProven ?', '?', /too many nodes/, plan('upgrade')],
  ['a plan continues after a failure', `${PLAN}/step.ts`, 'if (failure !== undefined)', 'if (false)', /after a failure/, plan('upgrade', 'downloading', 'its programs fail')],
  ['a plan ignores a pause', `${PLAN}/step.ts`, "state !== 'running' || ", '', /while the plan is paused/, plan('reboot', 'moving', 'the operator pauses')],
  ['a node that is restarting is cancelled', `${PLAN}/step.ts`, ' && !isRestarting', '', /marked as down/, plan('upgrade', 'installing', 'the operator cancels'), 2],
  ['a cancelled plan leaves nodes behind', `${PLAN}/step.ts`, 'active.length > 0 ? plan : withState', 'withState', /left in maintenance/, plan('reboot', 'rebooting', 'the operator cancels')],
  ['a plan does not wait for a manager to catch up', `${PLAN}/checks.ts`, 'if (own && ', 'if (false && ', /before it has caught up/, plan('upgrade')],
  ['a plan does not wait for the services', `${PLAN}/node-step.ts`, 'checks.unrecovered(node) ?? checks.unready(record)', 'undefined', /before the services are ready|caught up/, plan('reboot', 'verifying', 'its daemon crashes')],
  ['a plan does not wait for the proxy', FOLLOWER, '!isProxySettled()', 'false', /before its proxy/, plan('upgrade'), 2],
  ['a host reboots before its tasks have stopped', `${PLAN}/node-step.ts`, 'checks.unstopped(node) ?? hazard', 'hazard', /with running tasks/, plan('reboot')],
  ['a plan does not compare boot IDs', `${PLAN}/node-step.ts`, 'report.bootId !== record.bootId', 'true', /untouched node|marked as down/, plan('reboot')],
  ['a host reboots again after its reboot', FOLLOWER, 'order.bootId !== this.#state.bootId', 'false', /rebooted twice|running tasks|marked as down/, plan('reboot')],
  ['an installer that is running is restarted', FOLLOWER, "if (installation === 'running') continue;\n      if (installation !== 'absent')", "if (installation === 'running' && hasStarted) continue;\n      if (typeof installation !== 'string')", /ran twice|marked as down/, plan('upgrade')],
  // Conversions
  ['a conversion has no final pass', `${REPLACE}/driver.ts`, 'await this.#carry(target, true, signal);', '', LOST, CONVERSION],
  ['a conversion ends before the second copy is current', `${REPLACE}/staged-volume.ts`, ' || isRedundant(record)', ' || true', /waiting for the failover/, CONVERSION],
  ['the former spec of a service keeps the old copy', `${REPLACE}/exchange.ts`, 'convertedSpec(service.previousSpec, conversions)', 'service.previousSpec', /has lost writes|rollback is refused/, CONVERSION],
  ['volumes that are used together get their copies on different nodes', `${REPLICATED}/placement.ts`, '-siblingsOn(view, needs.spec, node, other),', '', /waiting for the failover|different nodes/, CONVERSION],
  ['a cluster with one manager converts a volume', 'manager/api/control/volumes/replace-replicated.ts', 'checkManagers(view);', '', /was not refused/, story('a cluster with one manager is to replicate a volume')],
  ['the volumes of a new stack are spread', 'manager/scheduling/scheduler/plan.ts', 'if (stackData === undefined ||', 'if (true ||', /more than one node/, story('a new stack has three services with volumes')],
  ['a constraint evicts a task that waits for a reboot', 'manager/scheduling/orchestrator/eviction-reason.ts', 'if (restarts || node', 'if (node', /the end of the plan/, story('a node stops meeting a constraint while it prepares for a reboot')],
  ['the spread counts the task that is being replaced', 'manager/scheduling/scheduler/group.ts', 'outgoing && countByNode(outgoing)', 'undefined', /share a node/, story('two replicas on two nodes are updated again and again')],
  // Growth and stalled writes
  ['a volume does not grow', MONITOR, 'change > 0 ||', '', /full below its limit/, usage('a volume fills up to its limit, across a failover')],
  ['a volume grows beyond its limit', `${REPLICATED}/reconcile.ts`, 'record, spec.limitBytes', 'record, 0', /exceeds its limit/, usage('a volume fills up to its limit, across a failover')],
  ['only one disk limits the growth', `${REPLICATED}/reconcile.ts`, 'Math.min(...free)', 'Math.max(...free)', /filled the disk/, usage('a volume fills up, and the disk of its other copy is small')],
  ['a volume grows until the disk has pressure', `${REPLICATED}/placement.ts`, '? reservedBytes : 0', '? 0 : 0', /filled the disk/, usage('a volume fills up, and the disk of its other copy is small')],
  ['stalled writes are no problem', `${PROBLEMS}/data.ts`, 'writesStalled(view, volume)', '{}', /waiting for the problem$/, usage('a volume is idle, and then hangs')],
  ['an idle volume counts as stalled', MONITOR, 'inFlight === 0 || ', '', /idle volume/, usage('a volume is idle, and then hangs')],
  // DNS
  ['a lost node keeps its address', SERVING, 'return isUp(node) && ', 'return ', /waiting for the records/, story('a public node is lost together with the leader, and returns')],
  ['a node whose proxy fails keeps its address', SERVING, ' && !proxyProblem', '', /waiting for the records/, story('the proxy of a public node fails')],
  ['a reboot does not wait for DNS', `${PLAN}/node-step.ts`, 'checks.unwithdrawn(node)', 'undefined', /while visitors get/, story('the public nodes reboot, and the leader changes')],
  ['the caches of DNS are ignored', 'manager/integrations/dns/addresses.ts', ' + this.#ttlMs', '', /while visitors get/, story('the public nodes reboot, and the leader changes')],
  ignored('DNS', /while visitors get/, story('a public node is drained and removed')),
  ['a name loses its last address before it gets another', DNS_PLAN, 'b.values.length - a.values.length', '0', /has no address/, story('every public node is lost, and one with IPv6 follows')],
  ['foreign records are replaced', DNS_PLAN, 'isAdopting ? [] : foreign', 'foreign.slice(0, 0)', /foreign name/, story('a routed name has the records of another server')],
  ['a name stays adopted after its owner has changed it', DNS_PLAN, '!own.includes(address)', "facts.origin === '' && !own.includes(address)", /foreign name/, story('a routed name has the records of another server')],
  ['a user with a scope claims any name', 'manager/api/control/ingress/routes.ts', 'checkDelegated(view, host);', '', /foreign name/, story('a user with a scope routes names in the zone')],
  ['a recovered cluster changes DNS', DNS, ' && !dns.suspended', '', /foreign name/, story('a cluster with DNS records is recovered')],
  ['a lost node does not name its host names', `${PROBLEMS}/nodes.ts`, ' + staleNames(view, node)', '', /name the host/, story('a node is lost whose address is in DNS by hand')],
  // Rebalancing
  ['a task moves without an inspection', `${REBALANCER}/runner.ts`, 'clearances?.isCleared(task)', 'true', /moves by default despite/, SEPARATION],
  ['a task that cannot be checked moves', `${REBALANCER}/inspect.ts`, 'return `cannot', 'if (false) return `cannot', /despite unknown/, SEPARATION],
  ['a task that stops first moves by default', `${REBALANCER}/policy.ts`, "updateOrderOf(service, false) === 'stop-first'", 'false', /^availability: a move stops/, SEPARATION],
  ['a task moves before the stable period has passed', `${REBALANCER}/runner.ts`, 'changedAtMs + policy.afterMs', 'changedAtMs + 60_000', /despite a recent change/, SEPARATION],
  ['an upgrade moves tasks', `${REBALANCER}/policy.ts`, 'return automaticRebalancing ?', 'return true ?', /an upgrade has restarted/, balance('the tasks of an earlier version stay until a deployment replaces them')],
  ['a node is relieved as soon as it is full', `${REBALANCER}/runner.ts`, '?? NEVER) + policy.afterMs', '?? NEVER) - policy.afterMs', /before the stable period/, RELIEF],
  ['a full node is relieved into another one', `${REBALANCER}/goals.ts`, 'fullnessOf(to, bytes) <= ROOMY', 'true', /^moves: they do not end/, balance('all nodes are nearly full')],
  ['a steady cluster exchanges its tasks', `${REBALANCER}/choose.ts`, 'goal.isSource(from, sizeOn(from))', 'true', /^moves: they do not end/, BALANCES],
  ['a request ignores the moves in progress', `${REBALANCER}/requests.ts`, 'service.moves !== undefined &&', 'false &&', /moves leave/, balance('all services are rebalanced without waiting for their moves')],
  // The list of problems
  ['a crash loop ends between two crashes', `${PROBLEMS}/failures.ts`, 'endedMs(last)) + proofMs', 'endedMs(last)) + 3_000', /has ended although .* crashes/, story('a service crashes 8 s after each start')],
  ['the first crash is no problem', `${PROBLEMS}/failures.ts`, '(isRepeated || last.lifetimeMs < EARLY_EXIT_MS)', 'isRepeated', /no problem within 5 s although .* crashes|waiting for the problem/, story('a service crashes 8 s after each start')],
  ['a task that has died with its host counts as a crash', `${PROBLEMS}/failures.ts`, ' && !wasReplacedFirst(task, tasks)', '', /a power loss has caused/, story('a young task dies with its host, which reports the exit after its return')],
  ['a service that has given up loses its problem', `${PROBLEMS}/replicas.ts`, "'crash-loop': crashes,", "'crash-loop': facts.nowMs - (facts.active('crash-loop', service.id)?.sinceMs ?? Infinity) > 60_000 ? {} : crashes,", /has ended although .*web/, story('a service and a job give up')],
  ['a failed job is no problem', `${PROBLEMS}/replicas.ts`, "'job-failed': failed, ", '', /no problem .* of dump has failed/, story('a service and a job give up')],
  ['an unobserved problem ends', `${PROBLEMS}/record.ts`, 'finding.keeps === undefined', "finding.keeps !== 'unchanged'", /has ended although the disk/, story('a node with a full disk and a blocked port goes down')],
  ['a new leader waits for the delay of an active problem', `${PROBLEMS}/record.ts`, 'if (finding.cause === undefined && finding.keeps === undefined)', 'if (finding.cause ? heldMs < PROBLEM_KINDS[kind].delayMs : !finding.keeps)', /has ended although once lacks/, story('a replica is not replaced, and another one fits nowhere')],
  ['a change of a node is not evaluated', `${PROBLEMS}/work-queue.ts`, "this.add('node', node.id);\n    this.#changedNodes", 'this.#changedNodes', /no problem .* the disk of n0/, story('a node with a full disk and a blocked port goes down')],
  ['a missing replica is no problem', `${PROBLEMS}/replicas.ts`, "'service-incomplete': incomplete()", "'service-incomplete': {}", /no problem .* once lacks/, story('a replica is not replaced, and another one fits nowhere')],
  ['the old status of a returning node ends a problem', 'shared/model/replica/replica.ts', ' && !isKept(task)', '', /has ended although db lacks/, story('a node returns during a drain, and reports the exit of its member late')],
  ['a server that exits with 0 has finished', 'shared/model/replica/replica.ts', "isServer() ? 'exited' : 'finished'", "'finished'", /waiting for the problem/, story('a server exits with 0, and is not restarted')],
  ['a slow first start is a problem', `${PROBLEMS}/replicas.ts`, ' + PLANNED_START_MS', '', /a healthy cluster has service-incomplete/, story('a healthy cluster is updated, scaled, drained, rebooted, upgraded and backed up')],
  ['a planned reboot is a problem', `${PROBLEMS}/finding.ts`, "'stopping', 'rebooting', ", '', /a healthy cluster has/, story('a healthy cluster is updated, scaled, drained, rebooted, upgraded and backed up')],
  // The steps of a release
  ['a change and its mark are separate writes', `${RELEASE}/effects.ts`, 'recorder.write(writer, [], [...writes, progress])', 'writer.write(writes).then(() => recorder.write(writer, [], [progress]))', /ran the migration twice|wrong specs/, RELEASE_FAULTS, 39],
  ['a failure and its undo are separate writes', `${RELEASE}/effects.ts`, "await recorder.write(writer, files.actions, [failed, createAction('release', undo)]);", "await writer.write([failed]); await recorder.write(writer, files.actions, [createAction('release', undo)]);", /the stack is broken/, RELEASE_FAULTS, 51],
  ['dependencies are ignored', `${RELEASE}/step.ts`, 'satisfied(next, needs, NONE)', 'next', /before the migration/, RELEASE_FAULTS],
  ['removals are not deferred', `${RELEASE}/deployment.ts`, 'atomic ? withDeferredRemovals(wanted) : wanted', 'wanted', /removed a service before/, RELEASE_FAULTS],
  ['a renamed service starts before a recovery has restored its data', 'manager/safety/unrestored.ts', 'added.includes(name)', 'false', /has lost writes|was not refused/, story('a service is renamed during a recovery')],
  ['an undo runs jobs', `${RELEASE}/rollback.ts`, '|| wouldRun)', ')', /a rollback ran the migration/, RELEASE_FAULTS],
  ['a release does not wait for its last service', `${RELEASE}/step.ts`, 'isSettled(states, optional)', 'true', /succeeded during an update/, RELEASE_FAULTS],
  ['a release is not superseded', `${RELEASE}/releases.ts`, 'const previous = isRunning(newest)', 'const previous = false', /two releases/, RELEASES],
  ['an undo forgets a superseded release', `${RELEASE}/rollback.ts`, ' || baseSpecId !== undoSpecId', '', /wrong specs/, RELEASES],
  ['the specs for an undo are collected', `${RELEASE}/retention.ts`, ', one.baseSpecId, one.undoSpecId', '', /lost a spec/, RELEASES],
];

export const MUTANTS: readonly Mutant[] = ROWS.map(
  ([name, file, find, replace, violation, trials, trial = 1]) => ({
    name,
    file,
    find,
    replace,
    violation,
    trials,
    trial,
  }),
);

export const SEARCHED_MUTANTS = MUTANTS.slice(0, AVAILABILITY.length);

/** Returns the first of the tests' seeds with which the random operator finds a bug. To save time, it only tries the races. */
export async function searchMutant(mutant: Mutant): Promise<number | undefined> {
  const code = await loadCode(mutant.name, mutant);
  for (let seed = 1; seed <= CI_SEEDS; seed++) {
    if (profileOf(seed) !== 'races') continue;
    const { world } = await runSeed(seed, code, { settles: false });
    if (world.violations.some((one) => mutant.violation.test(one))) return seed;
  }
  return undefined;
}

/** Returns the first trial in which a bug causes its violation. Throws if the bug no longer matches the source. */
export async function findMutant(
  mutant: Mutant,
): Promise<Readonly<{ trial: number; outcome: Outcome }> | undefined> {
  const { name, trials, violation } = mutant;
  const code = await loadCode(name, mutant);
  const all = Array.from({ length: trials.count }, (_, index) => index + 1);
  for (const trial of new Set([mutant.trial, ...all])) {
    const outcome = await trials.run(trial, code);
    if (outcome.world.violations.some((one) => violation.test(one))) return { trial, outcome };
  }
  return undefined;
}
