import { type Service, type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { routesOfSpec } from '../../../shared/model/http/service-routes.ts';
import { canaryRulesOf } from '../../../shared/model/service/rollout-labels.ts';
import { slotName } from '../../../shared/model/service/task-name.ts';
import {
  type LeaderDeps,
  type LoopBody,
  type Round,
  runLeaderLoop,
} from '../../model/loop/loop.ts';
import { isUnderAnalysis } from '../../model/services/canary.ts';
import { replicaTasks } from '../../model/services/replica-tasks.ts';
import { permittedSpec } from '../../safety/start.ts';
import { updateAction } from '../../store/tables.ts';
import type { ChangeBatch } from '../../store/types.ts';
import { applyVerdict } from './canary-outcome.ts';
import { evaluateCanary, type Verdict } from './canary-verdict.ts';
import { addCounts, type Counts } from './counts.ts';
import type { TrafficMonitor } from './monitor.ts';

const EVALUATION_INTERVAL_MS = 1_000;

export type CanaryDeps = LeaderDeps & Readonly<{ traffic: Pick<TrafficMonitor, 'total'> }>;

/** The state at the start of an analysis. */
type Analysis = {
  readonly key: string;
  readonly startMs: number;
  readonly canary: Counts;
  readonly stable: Counts;
  /** Canary tasks that had exited before. The update's failure action has already tolerated them. */
  readonly exited: ReadonlySet<string>;
  /** Time from the start to the latest evaluation without a verdict. */
  previousMs: number;
};

/** Promotes or rolls back the updates that are held for a canary analysis, until the signal aborts. */
export function runCanaryAnalysis(deps: CanaryDeps, signal: AbortSignal): Promise<void> {
  return runLeaderLoop(deps, new CanaryLoop(deps), signal);
}

class CanaryLoop implements LoopBody {
  readonly name = 'canary-analysis';
  readonly #deps: CanaryDeps;
  /** The services under analysis, by id. The value is undefined until the first evaluation. */
  readonly #analyses = new Map<string, Analysis | undefined>();

  constructor(deps: CanaryDeps) {
    this.#deps = deps;
  }

  start(): void {
    for (const service of this.#deps.store.all('service')) {
      if (isUnderAnalysis(service)) this.#analyses.set(service.id, undefined);
    }
  }

  onCommit({ changes }: ChangeBatch): boolean {
    let hasNew = false;
    for (const { table, action, object } of changes) {
      if (table !== 'service') continue;
      if (action === 'remove' || !isUnderAnalysis(object)) this.#analyses.delete(object.id);
      else if (!this.#analyses.has(object.id)) {
        this.#analyses.set(object.id, undefined);
        hasNew = true;
      }
    }
    return hasNew;
  }

  decide(): Round {
    const { store, clock } = this.#deps;
    const units = [...this.#analyses.keys()].flatMap((id) => {
      const service = store.get('service', id);
      const verdict = service && this.#evaluate(service);
      if (service === undefined || verdict === undefined) return [];
      const next = applyVerdict(service, verdict, clock.now());
      const spec =
        next.spec &&
        permittedSpec(store, { before: service.spec, after: next.spec, cause: 'automatic' });
      return [[updateAction('service', { ...next, spec })]];
    });
    return { units, wakeInMs: this.#analyses.size > 0 ? EVALUATION_INTERVAL_MS : undefined };
  }

  failed(): void {
    // A service stays in `#analyses` until its verdict is committed, so the next round evaluates it again.
  }

  #evaluate(service: Service): Verdict | undefined {
    const { clock, traffic } = this.#deps;
    const rules = canaryRulesOf(service.spec?.labels ?? {})?.analysis;
    if (rules === undefined) return { action: 'pause', reason: 'canary analysis turned off' };
    const analysis = this.#analysisOf(service);
    const crashed = this.#exitedCanaries(service).find(({ id }) => !analysis.exited.has(id));
    if (crashed !== undefined) {
      const reason = `canary failed because task ${slotName(crashed)} (${crashed.id}) exited`;
      return { action: 'rollback', reason };
    }
    const elapsedMs = clock.monotonicMs() - analysis.startMs;
    const verdict = evaluateCanary(rules, {
      canary: addCounts(traffic.total(service.id, { canary: true }), analysis.canary, -1),
      stable: addCounts(traffic.total(service.id, { canary: false }), analysis.stable, -1),
      elapsedMs,
      previousMs: analysis.previousMs,
    });
    if (verdict === undefined) analysis.previousMs = elapsedMs;
    return verdict;
  }

  /** Returns the running analysis. A change of the routes starts a new one, because it invalidates the totals. */
  #analysisOf(service: Service): Analysis {
    const { clock, traffic } = this.#deps;
    const routes = routesOfSpec(service.spec).map(({ name }) => name);
    const key = [service.specVersion, ...routes].join(' ');
    const known = this.#analyses.get(service.id);
    if (known?.key === key) return known;
    const analysis = {
      key,
      startMs: clock.monotonicMs(),
      canary: traffic.total(service.id, { canary: true }),
      stable: traffic.total(service.id, { canary: false }),
      exited: new Set(this.#exitedCanaries(service).map(({ id }) => id)),
      previousMs: 0,
    };
    this.#analyses.set(service.id, analysis);
    return analysis;
  }

  #exitedCanaries({ id, specVersion }: Service): Task[] {
    return replicaTasks(this.#deps.store, id).filter((task) => {
      const state = task.status?.state;
      const hasExited = state === TaskState.FAILED || state === TaskState.COMPLETE;
      return hasExited && task.specVersion === specVersion;
    });
  }
}
