// The rules about failed tasks.
import type { Service } from '../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../shared/labels/names.ts';
import { jobIterationOf } from '../../shared/model/jobs/jobs.ts';
import { causeOf } from '../../shared/model/replica/cause.ts';
import { EARLY_EXIT_MS, isFailure, isRunning } from '../../shared/model/replica/task.ts';
import type { StoredReplica, StoredTask } from '../model/services/replicas.ts';
import { type Facts, type Finding, UNCHANGED, UNOBSERVED } from './finding.ts';
import { failureRemedy, failureText, nameOfTask } from './task-text.ts';

/** A replica fails repeatedly if it has this many failures within WINDOW_MS. */
const REPEATED = 3;
const WINDOW_MS = 5 * 60_000;
/** The minimum time that the task of a changed spec must run to end a crash loop. It is the default monitor period. */
const NEW_SPEC_PROOF_MS = 5_000;

const WORKER_REMEDY =
  'if the program is meant to exit, set restart: "no", a restart delay of at least a minute, or a schedule with x-cron';

/** A replica that has not recovered from its last failure. `untilMs` is when it will have, if its task keeps running. */
type Crash = Readonly<{
  replica: StoredReplica;
  last: StoredTask;
  isRepeated: boolean;
  untilMs: number | undefined;
}>;

/** Detects replicas that crash or have given up. Also returns those replicas, so that no other rule reports them. */
export function crashLoop(
  facts: Facts,
  service: Service,
  replicas: readonly StoredReplica[],
): Readonly<{ finding: Finding; crashed: ReadonlySet<StoredReplica> }> {
  const sinceMs = facts.active('crash-loop', service.id)?.sinceMs;
  const crashes = replicas.flatMap((replica) => crashOf(facts, replica, sinceMs) ?? []);
  const crashed = new Set(crashes.map(({ replica }) => replica));
  const rank = ({ replica, isRepeated }: Crash) =>
    2 * Number(replica.state === 'abandoned') + Number(isRepeated);
  // A fixed order keeps the cause from changing with every crash.
  const [worst] = crashes.sort(
    (a, b) =>
      rank(b) - rank(a) || a.last.slot - b.last.slot || (a.last.nodeId < b.last.nodeId ? -1 : 1),
  );
  if (worst === undefined)
    return { finding: sinceMs === undefined ? {} : unprovenRestart(facts, replicas), crashed };
  const isUnobserved = ({ replica: { live }, last }: Crash) =>
    (last.slot === 0 || live?.nodeId === last.nodeId) && last.isNodeDown;
  if (crashes.every(isUnobserved)) return { finding: UNOBSERVED, crashed };
  const isTotal = crashes.length === replicas.length && crashes.every((one) => rank(one) > 0);
  const isWorker = crashes.every(({ last }) => causeOf(last).kind === 'early-exit');
  const others = crashes.length > 1 ? ` (${crashes.length} replicas have failed)` : '';
  const untilMs = crashes.reduce((min, one) => Math.min(min, one.untilMs ?? min), Infinity);
  const finding: Finding = {
    cause: `${nameOfTask(facts.view, worst.last.stored)} ${crashText(worst)}: ${failureText(worst.last)}${others}`,
    ...(isTotal && !isWorker && { severity: 'critical' }),
    ...failureRemedy(worst.last),
    ...(isWorker && { remedy: WORKER_REMEDY }),
    ...(crashes.every((one) => isWarmUp(facts, service, one)) && { severity: 'info' }),
    ...(untilMs < Infinity && { recheckAtMs: untilMs }),
  };
  return { finding, crashed };
}

/**
 * Reports whether a task had a successor before its end was stored, as when it died with its host. The successor of a
 * crash is created in the transaction that last changes the failed task.
 */
function wasReplacedFirst(task: StoredTask, tasks: readonly StoredTask[]): boolean {
  const successor = tasks[tasks.indexOf(task) - 1];
  return successor !== undefined && successor.createdAtMs < task.changedAtMs;
}

/**
 * Reports whether a replica last failed during the release that created its service, unless that release has failed. A
 * program often exits until its database is up, and the release decides whether that is a failure.
 */
function isWarmUp({ view }: Facts, { meta, spec }: Service, { replica, last }: Crash): boolean {
  if (replica.state === 'abandoned') return false;
  return view
    .byKey('release', 'stack', spec?.labels[STACK_LABEL] ?? '')
    .some(
      (release) =>
        (release.meta?.createdAtMs ?? 0) <= (meta?.createdAtMs ?? 0) &&
        (release.state === 'deploying' ||
          (release.state === 'deployed' && last.changedAtMs <= release.finishedAtMs)),
    );
}

/** `sinceMs` is the start of the active problem, if there is one. */
function crashOf(
  facts: Facts,
  replica: StoredReplica,
  sinceMs: number | undefined,
): Crash | undefined {
  const { nowMs, adjust } = facts;
  const { tasks, live } = replica;
  const failures = tasks.filter((task) => isFailure(task) && !wasReplacedFirst(task, tasks));
  const [last] = failures;
  if (last === undefined) return undefined;
  const endedMs = (task: StoredTask) => adjust(task.changedAtMs);
  const nth = failures[REPEATED - 1];
  const isRepeated =
    nth?.stored.specVersion === last.stored.specVersion && endedMs(last) - endedMs(nth) < WINDOW_MS;
  if (replica.state === 'abandoned') return { replica, last, isRepeated, untilMs: undefined };
  if (live === undefined && replica.newest.state === 'complete' && replica.newest !== last)
    return undefined;
  const isSameSpec = (live ?? last).stored.specVersion === last.stored.specVersion;
  const isFresh = nowMs - endedMs(last) < EARLY_EXIT_MS;
  const starts = isSameSpec && isFresh && (isRepeated || last.lifetimeMs < EARLY_EXIT_MS);
  const continues = sinceMs !== undefined && endedMs(last) > adjust(sinceMs) - WINDOW_MS;
  if (!starts && !continues) return undefined;
  if (live === undefined || !isRunning(live))
    return { replica, last, isRepeated, untilMs: undefined };
  // The replacement must outlive the failed task, or the problem would end between two crashes.
  const minimumMs = isSameSpec ? EARLY_EXIT_MS : NEW_SPEC_PROOF_MS;
  const proofMs = Math.min(WINDOW_MS, Math.max(minimumMs, 2 * last.lifetimeMs));
  const untilMs = Math.max(endedMs(live), endedMs(last)) + proofMs;
  return untilMs > nowMs ? { replica, last, isRepeated, untilMs } : undefined;
}

function crashText({ replica, last, isRepeated }: Crash): string {
  if (replica.state === 'abandoned')
    return 'has failed, and its restart policy allows no further attempt';
  if ((replica.live ?? last).stored.specVersion !== last.stored.specVersion)
    return 'has been replaced with another version, which is still being watched, after it failed';
  if (isRepeated) return `has failed ${REPEATED} times in ${WINDOW_MS / 60_000} minutes`;
  return last.lifetimeMs < EARLY_EXIT_MS ? 'has failed soon after its start' : 'has failed';
}

/** Keeps a problem whose failed tasks were deleted before this leader was elected, until their replacements have run. */
function unprovenRestart({ nowMs, adjust }: Facts, replicas: readonly StoredReplica[]): Finding {
  for (const { tasks, live } of replicas) {
    if (live === undefined || live.stored.startNotBeforeMs === 0 || tasks.length > 1) continue;
    if (!isRunning(live)) return UNCHANGED;
    const untilMs = adjust(live.changedAtMs) + EARLY_EXIT_MS;
    if (untilMs > nowMs) return { ...UNCHANGED, recheckAtMs: untilMs };
  }
  return {};
}

/** Detects a job whose latest run with a result has failed. A run in progress has no result until it fails repeatedly. */
export function jobFailed(
  { view }: Facts,
  service: Service,
  replicas: readonly StoredReplica[],
): Finding {
  const runs = Map.groupBy(replicas, ({ newest }) => newest.jobIteration);
  const current = jobIterationOf(service) ?? 0;
  const isComplete = (task: StoredTask) => task.state === 'complete';
  const isOpen = ({ tasks }: StoredReplica) => tasks.some(({ isWanted }) => isWanted);
  // A run that the history no longer has may have succeeded, so the search ends there.
  for (let index = current; index === current || runs.has(index); index--) {
    const run = runs.get(index) ?? [];
    const unfinished = run.filter(({ tasks }) => !tasks.some(isComplete));
    for (const replica of unfinished.sort((a, b) => a.newest.slot - b.newest.slot)) {
      const failures = replica.tasks.filter(isFailure);
      const [last] = failures;
      if (last === undefined || (isOpen(replica) && failures.length < REPEATED)) continue;
      const outcome = isOpen(replica) ? 'keeps failing' : 'has failed';
      return {
        cause: `${nameOfTask(view, last.stored)} ${outcome}: ${failureText(last)}`,
        ...failureRemedy(last),
      };
    }
    if (unfinished.length < run.length && !run.some(isOpen)) return {};
  }
  return UNCHANGED;
}
