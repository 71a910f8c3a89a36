import { denialReason } from '../../../shared/access/can.ts';
import type {
  InventoryItemJson,
  InventoryJson,
  MaintenanceJson,
  MaintenanceNodeJson,
  NodePreviewJson,
} from '../../../shared/docker/api/maintenance.ts';
import { ShoalError } from '../../../shared/errors.ts';
import type {
  ChangeMaintenanceRequest,
  MaintenancePlan,
  MaintenanceSpec,
  NodeInventory,
  NodePreview,
  RebootWindow,
} from '../../../shared/gen/shoal/v1/maintenance.ts';
import type { Node } from '../../../shared/gen/shoal/v1/objects.ts';
import {
  exact,
  flag,
  maybe,
  text,
  textMap,
  texts,
  uint32,
  uint64,
  via,
} from '../../../shared/json/codec.ts';
import { isOpen, recordIn } from '../../../shared/maintenance/plan.ts';
import { isAwaiting, skipReason } from '../../../shared/maintenance/selection.ts';
import { shoalVersionOf } from '../../../shared/version-gates/support.ts';
import type { ControlAccess } from '../engine/control-access.ts';
import { type Call, empty, HttpError, isTrue, json, type Reply } from '../http/http.ts';
import type { Route } from '../http/router.ts';

type Deps = Readonly<{
  access: Pick<ControlAccess, 'control'>;
  packages: Readonly<{
    has(digest: string): boolean;
    write(digest: string, chunks: AsyncIterable<Uint8Array>): Promise<void>;
  }>;
  /** Returns the id of this node. */
  nodeId: () => string;
}>;

/** How long the preview of a drain waits for the node's list of its data. */
const INVENTORY_MS = 5_000;

const specJson = via(
  exact<Omit<MaintenanceSpec, 'originNodeId'>>({
    kind: ['Kind', text],
    timeoutMs: ['TimeoutMs', uint64],
    force: ['Force', flag],
    nodeIds: ['Nodes', texts],
    allowDowntime: ['AllowDowntime', maybe(flag)],
    lbDelayMs: ['LBDelayMs', maybe(uint64)],
    version: ['Version', text],
    packages: ['Packages', textMap],
    batchSize: ['BatchSize', uint32],
  }),
  (spec): MaintenanceSpec => ({ ...spec, originNodeId: '' }),
  (spec) => spec,
);

const windowJson = via(
  exact<Omit<RebootWindow, 'usedAtMs'>>({
    times: ['Times', text],
    timeZone: ['TimeZone', text],
    timeoutMs: ['TimeoutMs', maybe(uint64)],
    lbDelayMs: ['LBDelayMs', maybe(uint64)],
  }),
  (window): RebootWindow => ({ ...window, usedAtMs: 0 }),
  (window) => window,
);

export const maintenanceChange = exact<ChangeMaintenanceRequest>({
  action: ['Action', text],
  planId: ['PlanID', text],
  spec: ['Plan', maybe(specJson)],
  window: ['Window', maybe(windowJson)],
  allowDowntime: ['AllowDowntime', maybe(flag)],
});

/** Returns the routes of `shoal cluster upgrade`, `reboot` and `maintenance`. */
export function maintenanceRoutes(deps: Deps): Route[] {
  return [
    ['GET /cluster/maintenance', (call) => inspect(deps, call)],
    ['POST /cluster/maintenance', (call) => change(deps, call)],
    ['GET /nodes/{id}/drain', (call) => previewDrain(deps, call)],
    ['POST /cluster/packages/{digest}', (call) => upload(deps, call)],
  ];
}

async function inspect({ access }: Deps, { caller, query, signal }: Call): Promise<Reply> {
  const control = access.control(caller);
  // The plan is read first, so that the nodes of a plan that has ended show their final phases.
  const { cluster, format } = await control.getCluster(signal);
  const { plan, window } = cluster?.maintenance ?? {};
  const omitsNodes = isTrue(query.get('open')) && !isOpen(plan);
  const nodes = omitsNodes ? [] : (await control.list('node', {}, signal)).objects;
  const hasAutolock = cluster?.spec?.autolockManagers === true;
  return json({
    Plan: plan && {
      ID: plan.id,
      Kind: plan.spec?.kind ?? '',
      State: plan.state,
      Message: plan.message,
      Version: plan.spec?.version ?? '',
      StartedAt: new Date(plan.startedAtMs).toISOString(),
      Scheduled: plan.isScheduled,
      ...(plan.spec?.allowDowntime && { AllowDowntime: true }),
    },
    Window: window && {
      Times: window.times,
      TimeZone: window.timeZone,
      TimeoutMs: window.timeoutMs,
      LBDelayMs: window.lbDelayMs,
    },
    Format: format,
    Nodes: nodes.map((node) => nodeJson(node, plan, hasAutolock)),
  } satisfies MaintenanceJson);
}

function nodeJson(
  node: Node,
  plan: MaintenancePlan | undefined,
  hasAutolock: boolean,
): MaintenanceNodeJson {
  const record = plan && recordIn(plan, node);
  const isQueued = plan !== undefined && isOpen(plan) && isAwaiting(plan, node);
  return {
    ID: node.id,
    Hostname: node.description?.hostname ?? '',
    Manager: node.managerStatus !== undefined,
    Version: shoalVersionOf(node),
    FollowsPlans: true,
    Refusals: node.description?.maintenance?.refusals ?? {},
    NeedsReboot: node.description?.maintenance?.needsReboot ?? false,
    Phase: record?.phase ?? (isQueued ? 'waiting' : ''),
    Note: (isQueued ? skipReason(plan, node, hasAutolock) : undefined) ?? record?.note ?? '',
    Error: record?.error ?? '',
  };
}

async function change({ access, packages, nodeId }: Deps, call: Call): Promise<Reply> {
  checkAdministrator(call);
  const request = maintenanceChange.decode(await call.json(), '');
  const control = access.control(call.caller);
  for (const digest of Object.values(request.spec?.packages ?? {})) {
    if (!packages.has(digest))
      throw new HttpError(400, `package ${digest} was not uploaded to this manager`);
  }
  const spec = request.spec && { ...request.spec, originNodeId: nodeId() };
  const { planId, previews } = await control.changeMaintenance({ ...request, spec }, call.signal);
  return json({
    ID: planId,
    ...(request.action === 'preview' && { Previews: previews.map(previewJson) }),
  });
}

function inventoryJson(NodeID: string, { items, unknown }: NodeInventory): InventoryJson {
  const Items = items.map((item) => ({
    Kind: item.kind as InventoryItemJson['Kind'],
    NodeID,
    Name: item.name,
    Content: item.content as InventoryItemJson['Content'],
    Role: item.role as InventoryItemJson['Role'],
    Services: item.services,
    Container: item.container,
    OtherNodeIDs: item.otherNodeIds,
    BackupAtMs: item.backupAtMs,
    BackupIsCurrent: item.isBackupCurrent,
  }));
  return { Items, ...(unknown !== '' && { Unknown: unknown }) };
}

/** Serves the preview of a removal to the dashboard, whose allowlist excludes the route that also starts reboots. */
async function previewDrain({ access }: Deps, call: Call): Promise<Reply> {
  checkAdministrator(call);
  const Plan = { Kind: 'removal', Nodes: [call.params.id], TimeoutMs: INVENTORY_MS };
  const request = maintenanceChange.decode({ Action: 'preview', Plan }, '');
  const { previews } = await access.control(call.caller).changeMaintenance(request, call.signal);
  return json(previews.map(previewJson)[0]);
}

function previewJson(preview: NodePreview): NodePreviewJson {
  return {
    ID: preview.nodeId,
    Hostname: preview.hostname,
    SkipReason: preview.skipReason,
    Obstacle: preview.obstacle,
    ...(preview.warning && { Warning: preview.warning }),
    ...(preview.loss && {
      Loss: {
        Data: preview.loss.data.map(({ kind, name }) => ({ Kind: kind, Name: name })),
        Doubts: preview.loss.doubts,
        ...(preview.loss.inventory && {
          Inventory: inventoryJson(preview.nodeId, preview.loss.inventory),
        }),
      },
    }),
    ...(preview.stops.length > 0 && {
      Stops: preview.stops.map(({ serviceName, cause }) => ({
        Service: serviceName,
        Cause: cause,
      })),
    }),
    Interruptions: preview.interruptions.map((interruption) => ({
      Service: interruption.serviceName,
      StoppedTasks: interruption.stoppedTasks,
      Replicas: interruption.replicas,
      RemainingReplicas: interruption.remainingReplicas,
      WaitsForNode: interruption.waitsForNode,
    })),
  };
}

async function upload({ access, packages }: Deps, call: Call): Promise<Reply> {
  checkAdministrator(call);
  // This throws unless the host is a manager.
  await access.control(call.caller).getCluster(call.signal);
  await packages.write(call.params.digest ?? '', call.body());
  return empty(204);
}

function checkAdministrator({ caller }: Call): void {
  const denial = denialReason(caller, 'change', { kind: 'cluster', name: '', labels: {} });
  if (denial !== undefined) throw new ShoalError('permission-denied', denial);
}
