import { messageOf } from '../../shared/errors.ts';
import type { LoadModel, ScaleMemory, ScaleRecord } from '../../shared/gen/shoal/v1/autoscale.ts';
import type { Service } from '../../shared/gen/shoal/v1/objects.ts';
import type { SampleBatch } from '../../shared/gen/shoal/v1/peer.ts';
import type { StoreAction } from '../../shared/gen/shoal/v1/store.ts';
import { DECISION_INTERVAL_MS } from '../../shared/model/autoscale/autoscale.ts';
import { withReplicas } from '../../shared/model/service/replicas.ts';
import type { TrafficReader } from '../integrations/traffic/types.ts';
import type { LeaderDeps, LoopBody, Round, Unit } from '../model/loop/loop.ts';
import { scalingOf, scalingOfSpec } from '../model/services/scaling.ts';
import type { Account, RoomCheck } from '../scheduling/scheduler/account.ts';
import { removeAction, scaleDecisionAction, updateAction } from '../store/tables.ts';
import type { Change, ChangeBatch } from '../store/types.ts';
import { NO_MODEL } from './forecast/learner.ts';
import { persistedMemory, shouldPersistMemory } from './persisted-memory.ts';
import { reachOf } from './reach.ts';
import { withInputs } from './recorded-inputs.ts';
import { truncateRecord } from './records.ts';
import { saturatedNodes, saturationOf } from './saturated-nodes.ts';
import { shouldRecord } from './should-record.ts';
import type { ExternalReader } from './sources.ts';
import { isSwitchedOff, switchOff } from './switched-off.ts';
import type { Decide, Decision, DecisionInput } from './types.ts';
import { WatchedService } from './watched-service.ts';
import type { Moment } from './watched-tasks.ts';

/**
 * Maximum number of services that are evaluated and written per round, which takes about 20 ms. The remaining services
 * follow immediately in the next round.
 */
const BATCH_SIZE = 200;
const MAX_EVALUATIONS = 500;
/**
 * Maximum number of decisions per round that are recorded although they keep the replica count. Further decisions of
 * this kind are recorded a second later if they still apply.
 */
const MAX_REASONS = 64;
/** Maximum number of models that are stored per round. A model has up to 4 kB. */
const MAX_MODELS = 16;
/**
 * A decision that keeps the replica count is recorded only after its reason has applied for this long, because every
 * new leader briefly has no samples.
 */
const REASON_STABLE_MS = 3_000;
/** Minimum interval between log messages for a service whose decision throws, which indicates a bug. */
const ERROR_LOG_INTERVAL_MS = 60_000;

export type AutoscaleLoopDeps = LeaderDeps &
  Readonly<{
    decide: Decide;
    outside: ExternalReader;
    traffic: TrafficReader;
    account?: Account;
  }>;

/**
 * Evaluates each autoscaled service once per second. A service at zero replicas is also evaluated as soon as a client
 * connection waits for it, and any service when its requests begin to queue. Samples are kept only in memory. Decisions are stored along with the state that the next
 * leader needs.
 */
export class AutoscaleLoop implements LoopBody {
  readonly name = 'autoscaler';
  readonly #deps: AutoscaleLoopDeps;
  readonly #services = new Map<string, WatchedService>();
  /** Services that still have to be evaluated in this round. */
  readonly #due = new Set<string>();
  /** Decision logs that must be deleted (the service was removed) or closed (autoscaling was switched off). */
  readonly #leftOver = new Set<string>();
  /**
   * The autoscaler state that results from each decision that is being written. The state takes effect only when the
   * decision is committed.
   */
  readonly #pending = new Map<string, Readonly<{ memory: ScaleMemory; knocks: number }>>();
  readonly #errorLoggedAtMs = new Map<string, number>();
  #wake: () => void = () => undefined;
  #nextRoundMs = 0;
  #externalSourcesChanged = true;
  /** The cores of the saturated nodes, until a node changes. */
  #saturated: ReadonlyMap<string, number> | undefined;
  #modelsLeft = 0;

  constructor(deps: AutoscaleLoopDeps) {
    this.#deps = deps;
  }

  // ---- Public API: look up autoscaled services and accept load samples ----

  /** Passes the services' current external metrics to the reader, if they have changed. */
  followSources(): void {
    if (!this.#externalSourcesChanged) return;
    this.#externalSourcesChanged = false;
    this.#deps.outside.follow(
      [...this.#services.values()].flatMap((service) => [...service.outside()]),
    );
  }

  service(id: string): WatchedService | undefined {
    return this.#services.get(id);
  }

  ids(): Iterable<string> {
    return this.#services.keys();
  }

  /** Accepts samples from agents. Data about other nodes' tasks, or services that a node cannot reach, is ignored. */
  report({ nodes }: SampleBatch): void {
    const { clock, store } = this.#deps;
    const monotonicMs = clock.monotonicMs();
    let isUrgent = false;
    for (const { nodeId, ageMs, samples } of nodes) {
      const endMs = monotonicMs - ageMs;
      for (const sample of samples?.samples ?? []) {
        this.#services.get(sample.serviceId)?.tasks.sampled(nodeId, sample, endMs);
      }
      for (const { serviceId, queue } of samples?.proxy?.routes ?? []) {
        if (queue?.waiting) isUrgent = this.#wakeIfQueued(serviceId, monotonicMs) || isUrgent;
      }
      const knocks = samples?.knocks ?? [];
      if (knocks.length === 0) continue;
      const reaches = reachOf(store, nodeId);
      for (const { serviceId, connections } of knocks) {
        const service = this.#services.get(serviceId);
        if (service === undefined || !reaches(service.service)) continue;
        service.addHeldConnections(connections);
        isUrgent = this.#wakeIfHeld(serviceId) || isUrgent;
      }
    }
    if (isUrgent) this.#wake();
  }

  /**
   * Marks a service as due if connections wait for it at zero replicas, and reports whether it did. The connections can
   * also arrive while the decision to scale to zero is being written.
   */
  #wakeIfHeld(id: string): boolean {
    const service = this.#services.get(id);
    if (service === undefined || service.replicas > 0 || service.knocks === 0) return false;
    this.#due.add(id);
    return true;
  }

  /** Marks a service as due when requests begin to wait in a proxy, and reports whether it did. */
  #wakeIfQueued(id: string, monotonicMs: number): boolean {
    const service = this.#services.get(id);
    if (service === undefined) return false;
    const isNew = monotonicMs - service.queuedAtMs > 2 * DECISION_INTERVAL_MS;
    service.queuedAtMs = monotonicMs;
    if (isNew) this.#due.add(id);
    return isNew;
  }

  // ---- Leader loop callbacks: follow store commits and evaluate the services that are due ----

  start(wake: () => void): void {
    const { store, clock } = this.#deps;
    this.#wake = wake;
    this.#nextRoundMs = clock.monotonicMs();
    for (const { id } of store.all('autoscaling')) this.#checkLeftOver(id);
    for (const service of store.all('service')) this.#watch(service);
  }

  onCommit({ changes }: ChangeBatch): boolean {
    const wasEmpty = this.#services.size === 0;
    let moment: Moment | undefined;
    let isUrgent = false;
    for (const change of changes) {
      if (change.table === 'task') {
        const service = this.#services.get(change.object.serviceId);
        if (service === undefined) continue;
        if (change.action === 'remove') service.tasks.removed(change.object.id);
        else {
          moment ??= this.#now();
          service.tasks.changed(change.object, moment);
        }
      } else if (change.table === 'service') {
        if (change.action === 'remove') this.#unwatch(change.object.id);
        else this.#watch(change.object);
        isUrgent = this.#wakeIfHeld(change.object.id) || isUrgent;
      } else if (change.table === 'autoscaling') this.#recorded(change);
      else if (change.table === 'node') this.#saturated = undefined;
    }
    return isUrgent || this.#leftOver.size > 0 || (wasEmpty && this.#services.size > 0);
  }

  decide(): Round {
    const { account, store } = this.#deps;
    return account === undefined
      ? this.#decideDue(undefined)
      : account.withRoomCheck(store, (check) => this.#decideDue(check));
  }

  #decideDue(roomFor: RoomCheck | undefined): Round {
    const moment = this.#now();
    if (moment.monotonicMs >= this.#nextRoundMs) {
      for (const id of this.#services.keys()) this.#due.add(id);
      this.#nextRoundMs = moment.monotonicMs + DECISION_INTERVAL_MS;
    }
    this.followSources();
    const units: Unit[] = this.#cleanupUnits(moment);
    this.#modelsLeft = MAX_MODELS;
    let reasons = MAX_REASONS;
    let evaluationsLeft = MAX_EVALUATIONS;
    for (const id of this.#due) {
      if (units.length >= BATCH_SIZE || evaluationsLeft === 0) return { units, wakeInMs: 0 };
      evaluationsLeft -= 1;
      this.#due.delete(id);
      const service = this.#services.get(id);
      if (service === undefined) continue;
      const unit = this.#decideOne(service, moment, reasons > 0, roomFor);
      if (unit === undefined) continue;
      if (unit.length === 1) reasons -= 1;
      units.push(unit);
    }
    // Without autoscaled services, sleep until a commit adds one.
    if (this.#services.size === 0) return { units };
    return { units, wakeInMs: Math.max(1, this.#nextRoundMs - moment.monotonicMs) };
  }

  /** Re-evaluates the decisions that are still pending. Their writes were rejected or have an unknown outcome. */
  failed(): void {
    for (const [id, { knocks }] of this.#pending) {
      this.#due.add(id);
      this.#services.get(id)?.addHeldConnections(knocks); // the client connections are still waiting for a task
    }
    this.#pending.clear();
  }

  #now(): Moment {
    const { clock } = this.#deps;
    return { nowMs: clock.now(), monotonicMs: clock.monotonicMs() };
  }

  // ---- Service tracking: start and stop watching services as their autoscaling is switched on or off ----

  #watch(service: Service): void {
    const { store } = this.#deps;
    const spec = scalingOf(service);
    if (spec === undefined) {
      this.#unwatch(service.id);
      return;
    }
    const known = this.#services.get(service.id);
    if (known !== undefined) {
      if (known.changed(service, spec)) this.#externalSourcesChanged = true;
      return;
    }
    const moment = this.#now();
    const stored = store.get('autoscaling', service.id);
    const watched = new WatchedService(service, spec, stored, moment);
    for (const task of store.tasksOfService(service.id)) watched.tasks.found(task, moment);
    this.#services.set(service.id, watched);
    this.#leftOver.delete(service.id);
    this.#due.add(service.id);
    this.#externalSourcesChanged = true;
  }

  #unwatch(id: string): void {
    if (this.#services.delete(id)) this.#externalSourcesChanged = true;
    this.#pending.delete(id);
    this.#errorLoggedAtMs.delete(id);
    this.#checkLeftOver(id);
  }

  #checkLeftOver(id: string): void {
    const { store } = this.#deps;
    const stored = store.get('autoscaling', id);
    const hasEnded =
      stored === undefined || (isSwitchedOff(stored) && store.get('service', id) !== undefined);
    if (hasEnded) this.#leftOver.delete(id);
    else this.#leftOver.add(id);
  }

  #cleanupUnits({ nowMs }: Moment): Unit[] {
    const { store } = this.#deps;
    const units: Unit[] = [];
    for (const id of this.#leftOver) {
      if (units.length >= BATCH_SIZE) break;
      const stored = store.get('autoscaling', id);
      const service = store.get('service', id);
      if (stored === undefined) this.#leftOver.delete(id);
      else if (service === undefined) units.push([removeAction('autoscaling', id)]);
      else units.push([switchOff(service, stored, nowMs)]);
    }
    return units;
  }

  // ---- Scaling decisions: evaluate one service and record the result ----

  /**
   * Evaluates a service and returns the writes, if any. If `canRecord` is true, a decision is also recorded if it keeps
   * the replica count and only has a new reason.
   */
  #decideOne(
    service: WatchedService,
    moment: Moment,
    canRecord: boolean,
    roomFor: RoomCheck | undefined,
  ): Unit | undefined {
    const { monotonicMs } = moment;
    const outlook = service.learner?.outlook(moment.nowMs);
    let input = service.input(this.#deps, monotonicMs, outlook);
    const saturation = roomFor && this.#saturationOf(service, roomFor);
    if (saturation !== undefined) input = { ...input, saturation };
    let decision = this.#tryDecide(service, input, moment);
    // Few decisions add tasks, so the room is checked only for those.
    if (decision !== undefined && roomFor !== undefined && decision.replicas > input.replicas) {
      const room = roomFor(service.service, decision.replicas);
      if (room !== undefined) {
        input = { ...input, room };
        decision = this.#tryDecide(service, input, moment);
      }
    }
    if (decision === undefined) return undefined;
    service.learner?.observe(decision);
    const { record } = decision;
    const inputs = { spec: service.spec, memory: service.memory, input };
    if (service.last?.reason !== record.reason) service.reasonSinceMs = monotonicMs;
    service.last = record;
    service.loadHistory.add(monotonicMs, service.replicas, record.metrics);
    service.knocks = 0;
    // In `recommend` mode, the replica count is never written to the service.
    const changes = service.isActive && decision.replicas !== input.replicas;
    const isReasonStable = monotonicMs - service.reasonSinceMs >= REASON_STABLE_MS;
    const last = service.stored?.records.at(-1);
    const needsRecord = changes || (canRecord && isReasonStable && shouldRecord(last, record));
    const needsPersist = shouldPersistMemory(
      service.persisted,
      decision.memory,
      decision.replicas,
      moment.nowMs,
    );
    const model = this.#modelToStore(service);
    const needsWrite = needsRecord || model !== undefined || needsPersist === 'now';
    if (!needsWrite && !(canRecord && needsPersist === 'soon')) {
      service.memory = decision.memory;
      return undefined;
    }
    this.#pending.set(service.id, { memory: decision.memory, knocks: input.knocks });
    const kept = persistAction(service, decision, {
      record: needsRecord ? withInputs(record, inputs) : undefined,
      model,
      changes,
      nowMs: moment.nowMs,
    });
    return changes ? [scale(service.service, decision.replicas), kept] : [kept];
  }

  #saturationOf(service: WatchedService, roomFor: RoomCheck): DecisionInput['saturation'] {
    const { store, account } = this.#deps;
    if (account?.mirror === undefined) return undefined;
    this.#saturated ??= saturatedNodes(store);
    return saturationOf(store, this.#saturated, service, roomFor);
  }

  #modelToStore({ learner, stored }: WatchedService): LoadModel | undefined {
    const isDue = learner === undefined ? stored?.model !== undefined : learner.shouldSave;
    if (!isDue || this.#modelsLeft === 0) return undefined;
    this.#modelsLeft -= 1;
    return learner?.save() ?? NO_MODEL;
  }

  #tryDecide(
    service: WatchedService,
    input: DecisionInput,
    { nowMs, monotonicMs }: Moment,
  ): Decision | undefined {
    try {
      return this.#deps.decide(service.spec, service.memory, input, nowMs);
    } catch (error) {
      const loggedAtMs = this.#errorLoggedAtMs.get(service.id) ?? Number.NEGATIVE_INFINITY;
      if (monotonicMs - loggedAtMs >= ERROR_LOG_INTERVAL_MS) {
        this.#errorLoggedAtMs.set(service.id, monotonicMs);
        const stack = error instanceof Error ? error.stack : undefined;
        const fields = { service: service.id, error: messageOf(error), stack };
        this.#deps.log.error('failed to make a scaling decision for a service', fields);
      }
      return undefined;
    }
  }

  /**
   * Handles a committed decision. The decision can come from this leader, or be a late write from the previous leader.
   */
  #recorded(change: Extract<Change, { table: 'autoscaling' }>): void {
    const { id } = change.object;
    const service = this.#services.get(id);
    if (service === undefined) {
      this.#checkLeftOver(id);
      return;
    }
    const stored = change.action === 'remove' ? undefined : change.object;
    service.stored = stored;
    if (stored !== undefined && stored.size !== change.previous?.size) return;
    // If no decision is pending, a write that was treated as failed was committed after all. Use the scaling history
    // that the write stored.
    const memory = this.#pending.get(id)?.memory ?? stored?.memory;
    if (memory !== undefined) service.memory = memory;
    this.#pending.delete(id);
  }
}

function persistAction(
  { id, isActive, stored, replicas: present, service }: WatchedService,
  { replicas, memory }: Decision,
  outcome: Readonly<{
    record: ScaleRecord | undefined;
    model: LoadModel | undefined;
    changes: boolean;
    nowMs: number;
  }>,
): StoreAction {
  const { record, model, changes, nowMs } = outcome;
  // Treat the initial count as set by the autoscaler, so that a later manual change is detected.
  const before = stored?.setReplicas ?? (present > 0 ? present : undefined);
  const setReplicas = changes ? replicas : isActive ? before : undefined;
  return scaleDecisionAction({
    serviceId: id,
    record: record && truncateRecord(record),
    memory: persistedMemory(memory, replicas, nowMs),
    model,
    setReplicas,
    serviceName: service.spec?.name ?? '',
  });
}

/** Returns a versioned update that changes only the replica count. A concurrent update of the service wins. */
function scale(service: Service, replicas: number): StoreAction {
  const { spec, previousSpec } = service;
  return updateAction('service', {
    ...service,
    spec: spec && withReplicas(spec, replicas),
    // Also update the previous spec, so that a rollback keeps the replica count that the load requires.
    previousSpec:
      previousSpec !== undefined && scalingOfSpec(previousSpec) !== undefined
        ? withReplicas(previousSpec, replicas)
        : previousSpec,
  });
}
