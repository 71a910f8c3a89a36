// The rules about failed tasks.
import { type Service, type Task, TaskState } from '../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../shared/labels/names.ts';
import { routesOfSpec } from '../../shared/model/http/service-routes.ts';
import { jobIterationOf } from '../../shared/model/jobs/jobs.ts';
import { isWanted } from '../../shared/model/service/task-state.ts';
import { isDown } from '../model/nodes/node-state.ts';
import { type Facts, type Finding, UNCHANGED, UNOBSERVED } from './finding.ts';
import {
  changedAtMs,
  EARLY_EXIT_MS,
  failureText,
  hasGivenUp,
  isFailure,
  isRunning,
  lifetimeMs,
  nameOfTask,
  type Slot,
  stateOf,
  wasReplacedFirst,
} from './slots.ts';

/** A slot fails repeatedly if it has this many failures within WINDOW_MS. */
const REPEATED = 3;
const WINDOW_MS = 5 * 60_000;
/** The minimum time that the task of a changed spec must run to end a crash loop. It is the default monitor period. */
const NEW_SPEC_PROOF_MS = 5_000;

const WORKER_REMEDY =
  'if the program is meant to exit, set restart: "no", a restart delay of at least a minute, or a schedule with x-cron';

/** A slot that has not recovered from its last failure. `untilMs` is when it will have, if its task keeps running. */
type Crash = Readonly<{ slot: Slot; last: Task; isRepeated: boolean; untilMs: number | undefined }>;

/** Detects replicas that crash or have given up. Also returns those replicas, so that no other rule reports them. */
export function crashLoop(
  facts: Facts,
  service: Service,
  slots: readonly Slot[],
): Readonly<{ finding: Finding; crashed: ReadonlySet<Slot> }> {
  const sinceMs = facts.active('crash-loop', service.id)?.sinceMs;
  const crashes = slots.flatMap((slot) => crashOf(facts, slot, sinceMs) ?? []);
  const crashed = new Set(crashes.map(({ slot }) => slot));
  const rank = ({ slot, isRepeated }: Crash) => 2 * Number(hasGivenUp(slot)) + Number(isRepeated);
  // A fixed order keeps the cause from changing with every crash.
  const [worst] = crashes.sort(
    (a, b) =>
      rank(b) - rank(a) || a.last.slot - b.last.slot || (a.last.nodeId < b.last.nodeId ? -1 : 1),
  );
  if (worst === undefined)
    return { finding: sinceMs === undefined ? {} : unprovenRestart(facts, slots), crashed };
  const isUnobserved = ({ slot: { live }, last }: Crash) =>
    (last.slot === 0 || live?.nodeId === last.nodeId) &&
    isDown(facts.view.get('node', last.nodeId));
  if (crashes.every(isUnobserved)) return { finding: UNOBSERVED, crashed };
  const isTotal = crashes.length === slots.length && crashes.every((one) => rank(one) > 0);
  const isWorker =
    !hasClients(service) && crashes.every(({ last }) => stateOf(last) === TaskState.COMPLETE);
  const others = crashes.length > 1 ? ` (${crashes.length} replicas have failed)` : '';
  const untilMs = crashes.reduce((min, one) => Math.min(min, one.untilMs ?? min), Infinity);
  const finding: Finding = {
    cause: `${nameOfTask(facts.view, worst.last)} ${crashText(worst)}: ${failureText(worst.last)}${others}`,
    ...(isTotal && !isWorker && { severity: 'critical' }),
    ...(isWorker && { remedy: WORKER_REMEDY }),
    ...(crashes.every((one) => isWarmUp(facts, service, one)) && { severity: 'info' }),
    ...(untilMs < Infinity && { recheckAtMs: untilMs }),
  };
  return { finding, crashed };
}

function hasClients({ spec }: Service): boolean {
  return routesOfSpec(spec).length > 0 || (spec?.endpoint?.ports.length ?? 0) > 0;
}

/**
 * Reports whether a replica last failed during the release that created its service, unless that release has failed. A
 * program often exits until its database is up, and the release decides whether that is a failure.
 */
function isWarmUp({ view }: Facts, { meta, spec }: Service, { slot, last }: Crash): boolean {
  if (hasGivenUp(slot)) return false;
  return view
    .byKey('release', 'stack', spec?.labels[STACK_LABEL] ?? '')
    .some(
      (release) =>
        (release.meta?.createdAtMs ?? 0) <= (meta?.createdAtMs ?? 0) &&
        (release.state === 'deploying' ||
          (release.state === 'deployed' && changedAtMs(last) <= release.finishedAtMs)),
    );
}

/** `sinceMs` is the start of the active problem, if there is one. */
function crashOf(facts: Facts, slot: Slot, sinceMs: number | undefined): Crash | undefined {
  const { view, nowMs, adjust } = facts;
  const { tasks, live } = slot;
  const failures = tasks.filter((task) => isFailure(task) && !wasReplacedFirst(task, tasks));
  const [last] = failures;
  if (last === undefined) return undefined;
  const endedMs = (task: Task) => adjust(changedAtMs(task));
  const nth = failures[REPEATED - 1];
  const isRepeated =
    nth?.specVersion === last.specVersion && endedMs(last) - endedMs(nth) < WINDOW_MS;
  if (hasGivenUp(slot)) return { slot, last, isRepeated, untilMs: undefined };
  if (live === undefined && stateOf(slot.newest) === TaskState.COMPLETE && slot.newest !== last)
    return undefined;
  const isSameSpec = (live ?? last).specVersion === last.specVersion;
  const isFresh = nowMs - endedMs(last) < EARLY_EXIT_MS;
  const starts = isSameSpec && isFresh && (isRepeated || lifetimeMs(last) < EARLY_EXIT_MS);
  const continues = sinceMs !== undefined && endedMs(last) > adjust(sinceMs) - WINDOW_MS;
  if (!starts && !continues) return undefined;
  if (live === undefined || !isRunning(view, live))
    return { slot, last, isRepeated, untilMs: undefined };
  // The replacement must outlive the failed task, or the problem would end between two crashes.
  const minimumMs = isSameSpec ? EARLY_EXIT_MS : NEW_SPEC_PROOF_MS;
  const proofMs = Math.min(WINDOW_MS, Math.max(minimumMs, 2 * lifetimeMs(last)));
  const untilMs = Math.max(endedMs(live), endedMs(last)) + proofMs;
  return untilMs > nowMs ? { slot, last, isRepeated, untilMs } : undefined;
}

function crashText({ slot, last, isRepeated }: Crash): string {
  if (hasGivenUp(slot)) return 'has failed, and its restart policy allows no further attempt';
  if ((slot.live ?? last).specVersion !== last.specVersion)
    return 'has been replaced with another version, which is still being watched, after it failed';
  if (isRepeated) return `has failed ${REPEATED} times in ${WINDOW_MS / 60_000} minutes`;
  return lifetimeMs(last) < EARLY_EXIT_MS ? 'has failed soon after its start' : 'has failed';
}

/** Keeps a problem whose failed tasks were deleted before this leader was elected, until their replacements have run. */
function unprovenRestart({ view, nowMs, adjust }: Facts, slots: readonly Slot[]): Finding {
  for (const { tasks, live } of slots) {
    if (live === undefined || live.startNotBeforeMs === 0 || tasks.length > 1) continue;
    if (!isRunning(view, live)) return UNCHANGED;
    const untilMs = adjust(changedAtMs(live)) + EARLY_EXIT_MS;
    if (untilMs > nowMs) return { ...UNCHANGED, recheckAtMs: untilMs };
  }
  return {};
}

/** Detects a job whose latest run with a result has failed. A run in progress has no result until it fails repeatedly. */
export function jobFailed({ view }: Facts, service: Service, slots: readonly Slot[]): Finding {
  const runs = Map.groupBy(slots, ({ newest }) => newest.jobIteration);
  const current = jobIterationOf(service) ?? 0;
  const isComplete = (task: Task) => stateOf(task) === TaskState.COMPLETE;
  const isOpen = ({ tasks }: Slot) => tasks.some(({ desiredState }) => isWanted(desiredState));
  // A run that the history no longer has may have succeeded, so the search ends there.
  for (let index = current; index === current || runs.has(index); index--) {
    const run = runs.get(index) ?? [];
    const unfinished = run.filter(({ tasks }) => !tasks.some(isComplete));
    for (const slot of unfinished.sort((a, b) => a.newest.slot - b.newest.slot)) {
      const failures = slot.tasks.filter(isFailure);
      const [last] = failures;
      if (last === undefined || (isOpen(slot) && failures.length < REPEATED)) continue;
      const outcome = isOpen(slot) ? 'keeps failing' : 'has failed';
      return { cause: `${nameOfTask(view, last)} ${outcome}: ${failureText(last)}` };
    }
    if (unfinished.length < run.length && !run.some(isOpen)) return {};
  }
  return UNCHANGED;
}
