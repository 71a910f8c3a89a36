import {
  type ChangeMaintenanceRequest,
  type ChangeMaintenanceResponse,
  MaintenancePlan,
  type MaintenanceSpec,
  type NodePreview,
  type RebootWindow,
} from '../../../../shared/gen/shoal/v1/maintenance.ts';
import type { Cluster } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../../shared/gen/shoal/v1/store.ts';
import { isId, newId } from '../../../../shared/ids.ts';
import {
  DEFAULT_BATCH_SIZE,
  DEFAULT_TIMEOUT_MS,
  isOpen,
  MAX_LB_DELAY_MS,
  PLAN_KINDS,
  stateOf,
} from '../../../../shared/maintenance/plan.ts';
import { isAwaiting, skipReason } from '../../../../shared/maintenance/selection.ts';
import { parseWindow, WINDOW_EXAMPLE } from '../../../../shared/maintenance/window.ts';
import { isTimeZone } from '../../../../shared/model/jobs/time-zone.ts';
import { invalid, precondition } from '../../../model/errors.ts';
import { find } from '../../../model/find.ts';
import { contendedWrite } from '../../../model/loop/contended-write.ts';
import {
  maintenanceActions,
  resumedNodes,
  withState,
} from '../../../model/nodes/maintenance-plan.ts';
import { hostnameOf } from '../../../model/volumes/claims.ts';
import type { ReadView } from '../../../store/types.ts';
import type { ControlDeps } from '../deps.ts';
import {
  presentContents,
  presentFiles,
  previewReboot,
  previewRemoval,
} from './maintenance-preview.ts';

type Deps = Pick<
  ControlDeps,
  'store' | 'writer' | 'clock' | 'random' | 'consensus' | 'getFromNode'
>;

const MIN_TIMEOUT_MS = 5_000;
const MAX_TIMEOUT_MS = 24 * 3_600_000;
const MAX_BATCH_SIZE = 50;
const MAX_LISTED_NODES = 5;

/** Starts, previews, pauses, resumes or cancels the maintenance plan, or sets the reboot window. */
export async function changeMaintenance(
  deps: Deps,
  request: ChangeMaintenanceRequest,
  signal?: AbortSignal,
): Promise<ChangeMaintenanceResponse> {
  const { store, writer } = deps;
  if (request.action === 'preview')
    return { planId: '', previews: await previewsOf(deps, request.spec, signal) };
  await contendedWrite(deps, signal, async () => {
    const cluster = store.cluster();
    if (cluster === undefined) throw precondition('the cluster has not been created yet');
    if (request.action === 'start' && request.planId === cluster.maintenance?.plan?.id) return;
    await writer.write(actionsOf(deps, cluster, request), signal);
  });
  return { planId: store.cluster()?.maintenance?.plan?.id ?? '', previews: [] };
}

async function previewsOf(
  deps: Deps,
  given: MaintenanceSpec | undefined,
  signal?: AbortSignal,
): Promise<NodePreview[]> {
  const { store, consensus, clock } = deps;
  const { members } = consensus.status();
  if (given?.kind === 'removal') {
    const nodes = given.nodeIds.map((name) => find(store, 'node', name));
    const fresh = await presentContents(deps, nodes, given.timeoutMs, signal);
    return previewRemoval(store, members, nodes, clock.now(), fresh);
  }
  const spec = checkedSpec(store, given);
  if (spec.kind !== 'reboot') throw invalid('only a reboot or a removal has a preview');
  const withFiles = await presentFiles(deps, spec, signal);
  return previewReboot(store, members, spec, clock.now(), withFiles);
}

function actionsOf(deps: Deps, cluster: Cluster, request: ChangeMaintenanceRequest): StoreAction[] {
  const { action, window } = request;
  if (action === 'start')
    return maintenanceActions(cluster, { plan: newPlan(deps, cluster, request) });
  if (action === 'set-window')
    return maintenanceActions(cluster, { window: window && checkedWindow(window) });
  if (action !== 'pause' && action !== 'resume' && action !== 'cancel')
    throw invalid(`unknown action ${JSON.stringify(action)}`);
  const plan = cluster.maintenance?.plan;
  if (plan === undefined || !isOpen(plan))
    throw precondition('no upgrade or reboot is in progress');
  const state = stateOf(plan);
  if (action === 'cancel')
    return maintenanceActions(cluster, { plan: withState(plan, 'cancelling') });
  if (state === 'cancelling') throw precondition(`the ${plan.spec?.kind} is being cancelled`);
  if (action === 'pause') {
    // A stopped plan keeps its reason and its alert.
    return maintenanceActions(cluster, {
      plan: state === 'running' ? withState(plan, 'paused') : plan,
    });
  }
  const spec =
    plan.spec && request.allowDowntime ? { ...plan.spec, allowDowntime: true } : plan.spec;
  const resumed = { ...withState(plan, 'running'), spec, resumes: plan.resumes + 1 };
  return maintenanceActions(
    cluster,
    { plan: resumed },
    resumedNodes(resumed, [...deps.store.all('node')]),
  );
}

function newPlan(deps: Deps, cluster: Cluster, request: ChangeMaintenanceRequest): MaintenancePlan {
  const { store, clock, random } = deps;
  const id = request.planId || newId(random);
  if (!isId(id)) throw invalid('the ID of a plan must have 25 digits and lowercase letters');
  const current = cluster.maintenance?.plan;
  if (isOpen(current)) {
    throw precondition(
      `the last ${current?.spec?.kind} is ${current?.state}: see "shoal cluster maintenance", and let it finish or cancel it`,
    );
  }
  const spec = checkedSpec(store, request.spec);
  const plan = MaintenancePlan.fromPartial({
    id,
    spec,
    state: 'running',
    startedAtMs: clock.now(),
  });
  const nodes = [...store.all('node')].filter((node) => isAwaiting(plan, node));
  const reasons = nodes.flatMap((node) => {
    const reason = skipReason(plan, node, false);
    return reason === undefined ? [] : `${hostnameOf(store, node.id)}: ${reason}`;
  });
  if (nodes.length === 0) throw precondition(`no node needs the ${spec.kind}`);
  if (reasons.length < nodes.length) return plan;
  throw precondition(
    `cannot ${spec.kind} any node (${reasons.sort().slice(0, MAX_LISTED_NODES).join('; ')})`,
  );
}

function checkedSpec(view: ReadView, spec: MaintenanceSpec | undefined): MaintenanceSpec {
  const kind = PLAN_KINDS.find((known) => known === spec?.kind);
  if (spec === undefined || kind === undefined) throw invalid('the kind must be upgrade or reboot');
  const timeoutMs = spec.timeoutMs || DEFAULT_TIMEOUT_MS[kind];
  checkWaits(timeoutMs, spec.lbDelayMs);
  const nodeIds = [...new Set(spec.nodeIds.map((name) => find(view, 'node', name).id))];
  const common = { ...spec, timeoutMs, nodeIds };
  if (kind === 'reboot')
    return { ...common, version: '', packages: {}, originNodeId: '', batchSize: 0 };
  if (!/^\d+\.\d+\.\d+[\w.+~-]{0,50}$/.test(spec.version))
    throw invalid(`invalid version ${JSON.stringify(spec.version)}: expected, for example, 1.2.0`);
  const packages = Object.entries(spec.packages);
  const isValid = ([architecture, digest]: readonly [string, string]) =>
    /^(amd64|arm64)$/.test(architecture) && /^[0-9a-f]{64}$/.test(digest);
  if (packages.length === 0 || !packages.every(isValid))
    throw invalid('an upgrade needs the SHA-256 of a package for amd64 or arm64');
  if (spec.batchSize > MAX_BATCH_SIZE)
    throw invalid(`a batch can have at most ${MAX_BATCH_SIZE} workers`);
  return { ...common, batchSize: spec.batchSize || DEFAULT_BATCH_SIZE };
}

function checkWaits(timeoutMs: number, lbDelayMs = 0): void {
  if (timeoutMs < MIN_TIMEOUT_MS || timeoutMs > MAX_TIMEOUT_MS)
    throw invalid('the timeout must be between 5s and 24h');
  if (lbDelayMs < 0 || lbDelayMs > MAX_LB_DELAY_MS)
    throw invalid('the delay for load balancers must be between 0s and 1h');
}

function checkedWindow(window: RebootWindow): RebootWindow {
  const { times, timeZone, timeoutMs, lbDelayMs } = window;
  checkWaits(timeoutMs || DEFAULT_TIMEOUT_MS.reboot, lbDelayMs);
  if (parseWindow(times) === undefined)
    throw invalid(
      `invalid window ${JSON.stringify(times)}: expected, for example, ${WINDOW_EXAMPLE}`,
    );
  if (timeZone !== '' && !isTimeZone(timeZone))
    throw invalid(
      `unknown time zone ${JSON.stringify(timeZone)}: expected, for example, Europe/Berlin`,
    );
  return { ...window, timeZone: timeZone || 'UTC', usedAtMs: 0 };
}
