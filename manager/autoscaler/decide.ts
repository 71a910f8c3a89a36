import type { AutoscaleSpec, ScaleMemory } from '../../shared/gen/shoal/v1/autoscale.ts';
import {
  type FilledAutoscaleSpec,
  MANUAL_SCALE_HOLD_MS,
  withAutoscaleDefaults,
} from '../../shared/model/autoscale/autoscale.ts';
import { situationOf } from './forecast/situation.ts';
import { formatTime, tasks } from './format.ts';
import { imbalanceOf, withImbalance } from './imbalance.ts';
import { limitsAt } from './limits.ts';
import { EMPTY_MEMORY, recall, remember, rememberEvent } from './memory.ts';
import { overloadMemory } from './overload.ts';
import { queueMemory, queueNotes } from './queues.ts';
import { readMetrics } from './readings.ts';
import type { ScaleReason } from './reasons.ts';
import { plainRecord } from './records.ts';
import { shortageMemory, withinRoom } from './room.ts';
import {
  afterRelief,
  canGrow,
  isRelieved,
  starvedMetric,
  withoutIdleNode,
  withTaskOnIdleNode,
} from './saturation.ts';
import { computeTarget, type ReplicaTarget } from './target.ts';
import { capacityMemory, withFinding } from './trial/outcome.ts';
import type { Decide, Decision, DecisionInput, Read } from './types.ts';

/**
 * Computes a service's replica count and the reason for it. The algorithm follows the Kubernetes HPA v2 above zero
 * replicas, KEDA for scaling to and from zero, and Knative for the fast window, which reacts to sudden load. README.md
 * lists the differences. A decision for a service with ten tasks takes a few microseconds.
 */
export const decide: Decide = (spec, memory, input, nowMs) => {
  const rules = rulesOf(spec);
  const { replicas } = input;
  const answer = (reason: ScaleReason, message: string, kept: ScaleMemory): Decision => ({
    replicas,
    record: plainRecord(replicas, reason, message, nowMs),
    memory: kept,
  });
  if (rules.mode === 'off')
    return answer('off', 'not scaled: autoscaling mode is off', EMPTY_MEMORY);
  const known = recall(memory, rules, replicas, nowMs);
  const limits = limitsAt(rules, nowMs);
  // If the autoscaler has not set a replica count yet, zero replicas are treated as a manual change only if the spec's
  // minimum is above 0.
  const own = input.setReplicas ?? (rules.min > 0 ? undefined : 0);
  if (replicas === 0 && limits.min > 0 && own !== 0) {
    const message = `not scaled: manually set to 0 replicas, although the minimum is ${tasks(limits.min)}; scale the service to 1 to resume autoscaling`;
    return answer('disabled-at-zero', message, known);
  }

  const hasNewCpu = isRelieved(memory, input);
  const learned = hasNewCpu ? afterRelief(memory) : memory;
  const reads = readMetrics(rules, input, nowMs, learned.capacity);
  const situation = situationOf(rules, reads, input, nowMs);
  const imbalance = imbalanceOf(rules, reads, input, nowMs);
  const starved = imbalance === undefined ? starvedMetric(rules, reads, input) : undefined;
  const lacksCpu = starved !== undefined && !input.saturation?.hasIdleNode;
  const grows = starved !== undefined && canGrow(rules, limits, replicas);
  let unlimited = withFinding(
    computeTarget({ rules, limits, known, reads, situation, input, replicas, nowMs }),
    reads,
  );
  if (lacksCpu) unlimited = withoutIdleNode(unlimited);
  else if (hasNewCpu && grows) unlimited = withTaskOnIdleNode(unlimited, replicas);
  const wanted = withImbalance(withinRoom(unlimited, input, limits), imbalance, replicas);
  const manual = manualScale(rules.mode, known, input, nowMs);
  const hold =
    holdOf(rules.mode, wanted, manual, input, nowMs) ?? blindHold(wanted, reads, replicas);
  const changes = hold === undefined && wanted.to !== replicas;
  const result = changes ? wanted.to : replicas;
  const recommended = wanted.recommended;
  const queues = queueMemory(memory, rules, input);
  return {
    replicas: result,
    situation,
    record: {
      atMs: nowMs,
      from: replicas,
      to: wanted.to,
      reason: (hold ?? wanted).reason,
      message: (hold ?? wanted).message + queueNotes(queues, rules, input),
      metrics: reads.map(({ reading }) => reading),
      proposed: wanted.proposed,
      stabilized: wanted.stabilized,
      limited: wanted.limited,
      held: hold !== undefined && wanted.to !== replicas,
      inputJson: '',
    },
    memory: {
      recommendations:
        recommended === undefined
          ? known.recommendations
          : remember(known.recommendations, { atMs: nowMs, replicas: recommended }, rules),
      // Scaling to and from zero has its own rules. A rate limit relative to zero replicas would allow no change.
      events:
        changes && replicas > 0 && result > 0
          ? rememberEvent(known.events, { atMs: nowMs, change: result - replicas }, rules)
          : known.events,
      activeAtMs: wanted.activeAtMs,
      fastSinceMs: wanted.fastAtMs,
      handSinceMs: manual?.sinceMs ?? 0,
      handReplicas: manual === undefined ? 0 : replicas,
      ...capacityMemory(reads),
      ...queues,
      ...shortageMemory(rules.mode === 'active' ? memory : EMPTY_MEMORY, {
        // A further host would only get more idle tasks.
        tasks: imbalance === undefined ? unlimited.to - wanted.to : 0,
        needsIdleCpu: lacksCpu && (grows || input.saturation?.canMove === true),
        input,
        reads,
        changes,
        nowMs,
      }),
      ...overloadMemory(learned, {
        rules,
        limits,
        reads,
        input,
        wanted,
        imbalance,
        starved: lacksCpu ? starved : undefined,
        hold: hold?.reason,
        nowMs,
      }),
    },
  };
};

/** Caches specs with their defaults filled in. Specs are immutable and are evaluated once per second. */
const remembered = new WeakMap<AutoscaleSpec, FilledAutoscaleSpec>();

function rulesOf(spec: AutoscaleSpec): FilledAutoscaleSpec {
  const known = remembered.get(spec);
  if (known !== undefined) return known;
  const rules = withAutoscaleDefaults(spec);
  remembered.set(spec, rules);
  return rules;
}

type ManualScale = Readonly<{ sinceMs: number; from: number }>;

/**
 * Returns the time of a manual change of the replica count, and the count before the change. Returns undefined if the
 * autoscaler set the current count.
 */
function manualScale(
  mode: string,
  known: ScaleMemory,
  { replicas, setReplicas }: DecisionInput,
  nowMs: number,
): ManualScale | undefined {
  // In `recommend` mode, the autoscaler never sets the replica count, so a manual change cannot be detected.
  if (mode !== 'active' || setReplicas === undefined || setReplicas === replicas) return undefined;
  const since = known.handSinceMs > 0 && known.handReplicas === replicas;
  return { sinceMs: since ? known.handSinceMs : nowMs, from: setReplicas };
}

type Hold = Readonly<{ reason: ScaleReason; message: string }>;

/** Returns the reason not to apply the desired count yet, or undefined if it can be applied. */
function holdOf(
  mode: string,
  { to, reason, message }: ReplicaTarget,
  manual: ManualScale | undefined,
  { replicas, updating, tasks: views }: DecisionInput,
  nowMs: number,
): Hold | undefined {
  if (manual !== undefined && nowMs - manual.sinceMs < MANUAL_SCALE_HOLD_MS) {
    const would = to === replicas ? '' : `; otherwise ${message}`;
    const until = formatTime(manual.sinceMs + MANUAL_SCALE_HOLD_MS);
    return {
      reason: 'scaled-by-hand',
      message: `manually scaled from ${manual.from} to ${replicas} at ${formatTime(manual.sinceMs)}, held until ${until}${would}`,
    };
  }
  if (to < replicas && updating) {
    return { reason: 'updating', message: `held while an update is in progress: ${message}` };
  }
  const unplaced = to > replicas ? views.filter(({ phase }) => phase === 'unplaced').length : 0;
  // Scaling up because of load waits until the pending tasks are placed. Scaling up to the minimum replica count does
  // not wait.
  if (unplaced > 0 && reason !== 'below-min') {
    const waiting = unplaced === 1 ? '1 task is' : `${unplaced} tasks are`;
    return {
      reason: 'unplaced',
      message: `held while ${waiting} waiting for capacity: ${message}`,
    };
  }
  if (mode === 'recommend' && to !== replicas) {
    return { reason, message: `recommendation only: ${message}` };
  }
  return undefined;
}

/** Postpones a scale-down while requests get no response. A lower maximum still applies. */
function blindHold(
  { to, reason, message }: ReplicaTarget,
  reads: readonly Read[],
  replicas: number,
): Hold | undefined {
  if (to >= replicas || reason === 'above-max' || !reads.some(({ isBlind }) => isBlind))
    return undefined;
  return { reason, message: `held while requests get no response: ${message}` };
}
