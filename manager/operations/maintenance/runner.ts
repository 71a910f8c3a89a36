import { AutoscaleSchedule } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { MaintenancePlan, type RebootWindow } from '../../../shared/gen/shoal/v1/maintenance.ts';
import type { Cluster, Node } from '../../../shared/gen/shoal/v1/objects.ts';
import { newId } from '../../../shared/ids.ts';
import {
  DEFAULT_LB_DELAY_MS,
  DEFAULT_TIMEOUT_MS,
  isInProgress,
  isOpen,
  recordIn,
  stopsAllTasks,
} from '../../../shared/maintenance/plan.ts';
import { isAwaiting, skipReason } from '../../../shared/maintenance/selection.ts';
import { parseWindow } from '../../../shared/maintenance/window.ts';
import {
  type LeaderDeps,
  type LoopBody,
  type Round,
  runLeaderLoop,
} from '../../model/loop/loop.ts';
import { maintenanceActions } from '../../model/nodes/maintenance-plan.ts';
import { inForceSince } from '../../model/services/schedule.ts';
import type { Consensus } from '../../raft/client/consensus.ts';
import type { ContentsDeps } from '../../safety/ask-contents.ts';
import type { ChangeBatch } from '../../store/types.ts';
import { rebalanceActions } from './actions.ts';
import { checksOf } from './checks.ts';
import { FileSearches } from './file-searches.ts';
import { step } from './step.ts';

export type MaintenanceDeps = LeaderDeps &
  ContentsDeps &
  Readonly<{ consensus: Pick<Consensus, 'status'> }>;

/** Interval between steps while a plan waits for tasks, volumes or Raft. */
const POLL_MS = 250;
const WINDOW_POLL_MS = 60_000;

/** Runs the leader loop that advances the maintenance plan, and starts one in the reboot window. */
export function runMaintenance(deps: MaintenanceDeps, signal: AbortSignal): Promise<void> {
  return runLeaderLoop(deps, new MaintenanceLoop(deps, signal), signal);
}

class MaintenanceLoop implements LoopBody {
  readonly name = 'maintenance';
  readonly #deps: MaintenanceDeps;
  readonly #files: FileSearches;
  /** The monotonic time at which each wait of the last step began. */
  #waits = new Map<string, number>();

  constructor(deps: MaintenanceDeps, signal: AbortSignal) {
    this.#deps = deps;
    this.#files = new FileSearches(deps, signal);
  }

  start(): void {
    // Each round reads the plan and all nodes, so there is no state to build.
  }

  onCommit({ changes }: ChangeBatch): boolean {
    const { plan, window } = this.#deps.store.cluster()?.maintenance ?? {};
    if (!isOpen(plan) && window === undefined) return false;
    return changes.some(({ table }) => table === 'cluster' || table === 'node');
  }

  decide(): Round {
    const cluster = this.#deps.store.cluster();
    const { plan, window } = cluster?.maintenance ?? {};
    if (cluster && plan && isOpen(plan)) return this.#advance(cluster, plan);
    this.#files.clear();
    return cluster && window ? this.#followWindow(cluster, window) : { units: [] };
  }

  failed(): void {
    // The next round computes everything again.
  }

  #advance(cluster: Cluster, before: MaintenancePlan): Round {
    const { store, consensus, clock, random } = this.#deps;
    const { members, raftId } = consensus.status();
    const [nowMs, monotonicMs] = [clock.now(), clock.monotonicMs()];
    const all = [...store.all('node')].sort(byHostname);
    const earlier = this.#waits;
    this.#waits = new Map();
    const checks = checksOf(store, members, nowMs, this.#deps.liveness, (node) =>
      this.#files.of(node),
    );
    const { plan, nodes } = step(before, {
      nodes: all,
      leaderId: members.find(({ member }) => member.raftId === raftId)?.member.nodeId ?? '',
      hasAutolock: hasAutolock(cluster),
      mayStartNodes:
        !before.isScheduled || openedAtMs(cluster.maintenance?.window, nowMs) !== undefined,
      index: store.index,
      // A load balancer has no alternative to the only node.
      lbDelayMs: all.length > 1 ? (before.spec?.lbDelayMs ?? DEFAULT_LB_DELAY_MS) : 0,
      checks,
      elapsedMs: (key) => {
        const sinceMs = earlier.get(key) ?? monotonicMs;
        this.#waits.set(key, sinceMs);
        return monotonicMs - sinceMs;
      },
    });
    const isBusy =
      plan.state === 'running' || all.some((node) => isInProgress(recordIn(plan, node)));
    const wakeInMs = isBusy ? POLL_MS : undefined;
    if (plan === before && nodes.length === 0) return { units: [], wakeInMs };
    const rebalances =
      plan.state === 'completed' && plan.spec?.kind === 'reboot'
        ? rebalanceActions(store, plan, nowMs, () => newId(random))
        : [];
    const permissions = nodes
      .filter((node) => stopsAllTasks(node) && !stopsAllTasks(store.get('node', node.id)))
      .flatMap((node) => checks.grant(node).actions ?? []);
    const units = [
      ...rebalances.map((action) => [action]),
      [...maintenanceActions(cluster, { plan }, nodes), ...permissions],
    ];
    return { units, wakeInMs };
  }

  #followWindow(cluster: Cluster, window: RebootWindow): Round {
    const { store, clock, random } = this.#deps;
    const plan = MaintenancePlan.fromPartial({
      spec: {
        kind: 'reboot',
        timeoutMs: window.timeoutMs || DEFAULT_TIMEOUT_MS.reboot,
        lbDelayMs: window.lbDelayMs,
      },
      state: 'running',
      startedAtMs: clock.now(),
      isScheduled: true,
    });
    const isNeeded = [...store.all('node')].some(
      (node) =>
        isAwaiting(plan, node) && skipReason(plan, node, hasAutolock(cluster)) === undefined,
    );
    if (!isNeeded) return { units: [] };
    const usedAtMs = openedAtMs(window, clock.now());
    if (usedAtMs === undefined || usedAtMs === window.usedAtMs)
      return { units: [], wakeInMs: WINDOW_POLL_MS - (clock.now() % WINDOW_POLL_MS) };
    const change = { plan: { ...plan, id: newId(random) }, window: { ...window, usedAtMs } };
    return { units: [maintenanceActions(cluster, change)] };
  }
}

/** Returns when the window opened, or undefined if it is closed. */
function openedAtMs(window: RebootWindow | undefined, nowMs: number): number | undefined {
  const times = window && parseWindow(window.times);
  if (window === undefined || times === undefined) return undefined;
  const schedule = { cron: times.cron, timezone: window.timeZone, forNs: times.durationMs * 1e6 };
  return inForceSince(AutoscaleSchedule.fromPartial(schedule), nowMs);
}

function hasAutolock({ unlockKey }: Cluster): boolean {
  return unlockKey.length > 0;
}

function byHostname(a: Node, b: Node): number {
  const keyOf = ({ id, description }: Node) => `${description?.hostname} ${id}`;
  return keyOf(a) < keyOf(b) ? -1 : 1;
}
