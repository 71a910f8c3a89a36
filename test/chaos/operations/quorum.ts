// Finds the stops of etcd's members and the losses of its quorum, and attributes each to a cause.
import type { InjectedFault } from '../nemesis.ts';
import type { FaultKind } from '../plan.ts';

/** The probes run every second, so a shorter silence is not a loss. */
const MIN_LOSS_MS = 3_000;
/** With two members left, etcd must answer again within this time. It covers several rounds of an election. */
const ELECTION_MS = 20_000;
/** A member counts as affected by a fault for this long after the fault, while its connections recover. */
const RECOVERY_MS = 10_000;
/** The managers can take this long after a fault to replace a task because of it. */
const AFTERMATH_MS = 30_000;
/** Between samples that are further apart, a member can recover and fail again unseen. */
const MAX_SAMPLE_GAP_MS = 4_000;
/** The faults that leave a host's containers and their network alone. */
const HARMLESS: readonly FaultKind[] = [
  'kill manager',
  'pause manager',
  'leader transfer',
  'kill shoald',
];

/** The test's clusters have a long heartbeat period, so that a busy machine does not get nodes marked as down. */
export const HEARTBEAT_MS = 5_000;
/** The leader notices a silent host after a heartbeat period and 1 s. Another second is for the commit of a permission. */
const SILENCE_MS = HEARTBEAT_MS + 2_000;
/** The faults that end a host's heartbeats, and the time until the leader notices. A deaf host sends one more. */
const NOTICE_MS: Partial<Record<FaultKind, number>> = {
  'power loss': SILENCE_MS,
  'freeze host': SILENCE_MS,
  partition: SILENCE_MS,
  mute: SILENCE_MS,
  deaf: SILENCE_MS + HEARTBEAT_MS,
};

export type Span = Readonly<{ fromMs: number; toMs: number }>;

/** The state of a slot in the managers' store. `taskId` is its running task, or else its newest task. */
export type Member = Readonly<{ taskId: string; host: string; isReady: boolean }>;

/** The members as the managers reported them at some time within the span. */
export type Sample = Span &
  Readonly<{
    members: readonly Member[];
    /** The tasks that have exited without a request, or whose node is down. */
    lostTaskIds: readonly string[];
  }>;

export type Observations = Readonly<{
  samples: readonly Sample[];
  /** The times at which etcd answered a linearizable read, in order, and the end of the probes. */
  quorumTimesMs: readonly number[];
  endMs: number;
  faults: readonly Readonly<InjectedFault>[];
  /** The times at which a leader marked a node as down. */
  nodeDowns: readonly Readonly<{ host: string; atMs: number }>[];
  /** The times during which the test's own process did not get to run. */
  stalls: readonly Span[];
}>;

/** The time during which a member was not ready, or its host had a fault. */
export type Absence = Span &
  Readonly<{
    slot: number;
    cause: 'planned' | 'fault' | 'unknown';
    /** For a planned stop, another slot that was already unavailable. This breaks the availability rule. */
    despiteSlot?: number | undefined;
  }>;

/** The causes of a silence of etcd, and whether each fails the run. */
export const LOSS_CAUSES = {
  'faults alone': false,
  'fault during a planned stop': false,
  'stop before a fault was visible': false,
  'election with two members up': false,
  'starved machine': false,
  'planned stop': true,
  unexplained: true,
} as const;
export type Loss = Span & Readonly<{ cause: keyof typeof LOSS_CAUSES }>;

/** Returns each time that a ready member stopped being ready, until the slot was ready again. */
export function stopsOf(observations: Observations): Absence[] {
  const { samples, endMs } = observations;
  return samples.flatMap((after, index) => {
    const before = samples[index - 1];
    if (before === undefined) return [];
    const stopped = before.members.flatMap((member, at) => {
      const now = after.members[at];
      if (!member.isReady || (now?.isReady && now.taskId === member.taskId)) return [];
      return { at, cause: causeOfStop(member, before, after, observations) };
    });
    return stopped.map(({ at, cause }): Absence => {
      // A member that fails between the two samples may have failed after the stop was granted, so it does not count.
      const isKnownAbsent = (member: Member, otherAt: number) =>
        !member.isReady &&
        (stayedUnavailable(otherAt, before, after) ||
          (!after.members[at]?.isReady &&
            stopped.some((stop) => stop.at === otherAt && stop.cause === 'planned')));
      const other = after.members.findIndex(
        (member, otherAt) =>
          otherAt !== at &&
          (isKnownAbsent(member, otherAt) || wasLost(member, before, after, observations)),
      );
      const back = samples.find(({ members }, later) => later >= index && members[at]?.isReady);
      const despiteSlot = cause === 'planned' && other >= 0 ? other + 1 : undefined;
      return { slot: at + 1, cause, fromMs: before.fromMs, toMs: back?.toMs ?? endMs, despiteSlot };
    });
  });
}

/** Returns each time that no member answered a linearizable read. */
export function lossesOf(observations: Observations): Loss[] {
  const absences = [...stopsOf(observations), ...faultAbsences(observations)];
  const times = [...observations.quorumTimesMs, observations.endMs];
  return times.flatMap((toMs, index) => {
    const span = { fromMs: times[index - 1] ?? toMs, toMs };
    if (toMs - span.fromMs < MIN_LOSS_MS) return [];
    const absent = absences.filter((absence) => overlap(absence, span));
    return { ...span, cause: causeOfLoss(span, absent, observations.stalls) };
  });
}

function stayedUnavailable(at: number, before: Sample, after: Sample): boolean {
  const [was, is] = [before.members[at], after.members[at]];
  if (was === undefined || is === undefined || was.isReady || is.isReady) return false;
  return after.toMs - before.fromMs <= MAX_SAMPLE_GAP_MS || was.taskId === is.taskId;
}

/** Reports whether a fault had taken a member away long enough before two samples for the managers to notice. */
function wasLost(
  { taskId, host }: Member,
  before: Span,
  after: Span,
  { faults, samples }: Observations,
): boolean {
  return faults.some(({ kind, host: hit, fromMs, toMs }) => {
    if (hit !== host || before.fromMs < fromMs + (NOTICE_MS[kind] ?? Infinity)) return false;
    if (after.toMs <= toMs) return true;
    const last = samples.findLast((sample) => sample.toMs <= fromMs);
    return (
      kind === 'power loss' &&
      (last?.members ?? []).some((member) => member.isReady && member.taskId === taskId)
    );
  });
}

function causeOfStop(
  { taskId, host }: Member,
  before: Sample,
  after: Sample,
  { faults, nodeDowns }: Observations,
): Absence['cause'] {
  const span = { fromMs: before.fromMs, toMs: after.toMs };
  const recent = faults.filter(
    (fault) => fault.host === host && overlap(extended(fault, AFTERMATH_MS), span),
  );
  // The leader logs the change just before or after it commits.
  const wasMarkedDown = nodeDowns.some(
    (down) =>
      down.host === host && down.atMs >= span.fromMs - 2_000 && down.atMs <= span.toMs + 2_000,
  );
  if (wasMarkedDown || after.lostTaskIds.includes(taskId)) {
    const isExplained = recent.some(({ kind }) => wasMarkedDown || !HARMLESS.includes(kind));
    return isExplained ? 'fault' : 'unknown';
  }
  return 'planned';
}

/** Returns an absence for each member whose host had a fault. The managers do not notice a short one. */
function faultAbsences({ faults, samples }: Observations): Absence[] {
  return faults.flatMap((fault) => {
    if (HARMLESS.includes(fault.kind)) return [];
    const span = extended(fault, RECOVERY_MS);
    const last = samples.findLast(({ toMs }) => toMs <= fault.fromMs);
    const seen = samples.filter((sample) => sample === last || overlap(sample, span));
    const slots = seen.map(
      ({ members }) => members.findIndex(({ host }) => host === fault.host) + 1,
    );
    return [...new Set(slots)].flatMap((slot) =>
      slot === 0 ? [] : { ...span, slot, cause: 'fault' as const },
    );
  });
}

function causeOfLoss(
  loss: Span,
  absent: readonly Absence[],
  stalls: readonly Span[],
): Loss['cause'] {
  const pairs = (first: Absence['cause'], second?: Absence['cause']) =>
    absent
      .filter((a) => a.cause === first)
      .flatMap((a) =>
        absent
          .filter((b) => b.cause === (second ?? b.cause) && a.slot !== b.slot && overlap(a, b))
          .map((b) => [a, b] as const),
      );
  const coincide = (first: Absence['cause'], second?: Absence['cause']) =>
    pairs(first, second).length > 0;
  if (absent.some(({ despiteSlot }) => despiteSlot !== undefined)) return 'planned stop';
  const mixed = pairs('fault', 'planned');
  if (mixed.some(([fault, stop]) => fault.fromMs < stop.fromMs))
    return 'stop before a fault was visible';
  if (mixed.length > 0) return 'fault during a planned stop';
  if (coincide('fault', 'fault')) return 'faults alone';
  if (stalls.some((stall) => overlap(extended(stall, RECOVERY_MS), loss))) return 'starved machine';
  if (coincide('unknown') || loss.toMs - loss.fromMs > ELECTION_MS) return 'unexplained';
  return 'election with two members up';
}

function extended({ fromMs, toMs }: Span, byMs: number): Span {
  return { fromMs, toMs: toMs + byMs };
}

function overlap(a: Span, b: Span): boolean {
  return a.fromMs <= b.toMs && b.fromMs <= a.toMs;
}
