// Describes what the reboot or the removal of nodes would do if it began now.

import { Limiter } from '../../../../shared/async/limiter.ts';
import {
  MaintenancePlan,
  type MaintenanceSpec,
  type NodeData,
  type NodeInventoryItem,
  NodePreview,
} from '../../../../shared/gen/shoal/v1/maintenance.ts';
import type { Node, NodeContents } from '../../../../shared/gen/shoal/v1/objects.ts';
import { isAwaiting, skipReason } from '../../../../shared/maintenance/selection.ts';
import { reasonText } from '../../../../shared/reasons/text.ts';
import { type InventoryItem, isLastCopy } from '../../../../shared/volumes/inventory.ts';
import { displayName } from '../../../model/find.ts';
import { isDown, isDrained } from '../../../model/nodes/node-state.ts';
import { nodeLossesOf } from '../../../problems/server-loss.ts';
import type { MemberStatus } from '../../../raft/client/consensus.ts';
import { askContents } from '../../../safety/ask-contents.ts';
import { Blockers } from '../../../safety/blockers.ts';
import { servicesWithFiles } from '../../../safety/container-files.ts';
import { nodeInventory } from '../../../safety/inventory.ts';
import { rebootInterruptions, rebootRefusal } from '../../../safety/reboot.ts';
import { drainCheck, fitCheck } from '../../../scheduling/rebalancer/reboot-fit.ts';
import type { ReadView } from '../../../store/types.ts';
import type { ControlDeps } from '../deps.ts';

const MAX_WAIT_MS = 60_000;
const CONCURRENT_NODES = 128;

/** Each node is evaluated as if it were the first, because the placement of the tasks that move is not known yet. `withFiles` is the result of `presentFiles`. */
export function previewReboot(
  view: ReadView,
  members: readonly MemberStatus[],
  spec: MaintenanceSpec,
  nowMs: number,
  withFiles: ReadonlyMap<string, readonly string[]> = new Map(),
): NodePreview[] {
  const plan = MaintenancePlan.fromPartial({ id: 'preview', spec });
  const [blockers, fitOf] = [new Blockers(view, members), fitCheck(view, nowMs)];
  return [...view.all('node')]
    .filter((node) => isAwaiting(plan, node))
    .map((node) => {
      const skipped = skipReason(plan, node, false);
      if (skipped !== undefined) return previewOf(node, { skipReason: skipped });
      const {
        obstacle: misfit,
        pinnedServiceIds: pinnedIds = [],
        warning,
      } = fitOf(node, withFiles.get(node.id));
      const refusal = spec.allowDowntime ? undefined : rebootRefusal(view, node, pinnedIds);
      return previewOf(node, {
        obstacle:
          blockers.of(node, 'reboot')?.reason ?? misfit ?? (refusal ? reasonText(refusal) : ''),
        interruptions: rebootInterruptions(view, node, pinnedIds),
        warning,
      });
    })
    .sort((a, b) => (a.hostname < b.hostname ? -1 : 1));
}

/** Returns the services with data in their containers, by the id of each node that a plan would reboot. */
export async function presentFiles(
  { store, clock, getFromNode }: Pick<ControlDeps, 'store' | 'clock' | 'getFromNode'>,
  spec: MaintenanceSpec,
  signal?: AbortSignal,
): Promise<Map<string, string[]>> {
  if (getFromNode === undefined) return new Map();
  const plan = MaintenancePlan.fromPartial({ id: 'preview', spec });
  const limiter = new Limiter(CONCURRENT_NODES);
  const ask = async (node: Node) =>
    [node.id, await servicesWithFiles({ store, clock, getFromNode }, node, signal)] as const;
  const nodes = [...store.all('node')].filter((node) => isAwaiting(plan, node));
  return new Map(await Promise.all(nodes.map((node) => limiter.run(() => ask(node)))));
}

/** Asks the nodes that are up what they hold, and whether their unused volumes have changed since their backups. */
export async function presentContents(
  { store, clock, getFromNode }: Pick<ControlDeps, 'store' | 'clock' | 'getFromNode'>,
  nodes: readonly Node[],
  withinMs: number,
  signal?: AbortSignal,
): Promise<Map<string, NodeContents>> {
  if (getFromNode === undefined || withinMs === 0) return new Map();
  const ask = async (node: Node) => {
    const sinceMs = new Map(
      nodeInventory(store, node.id).items.flatMap(({ name, role, elsewhere: { backupAtMs } }) =>
        role === 'unused' && backupAtMs > 0 ? [[name, backupAtMs] as const] : [],
      ),
    );
    const query = { withFiles: true, sinceMs, timeoutMs: Math.min(withinMs, MAX_WAIT_MS) };
    return [node.id, await askContents({ clock, getFromNode }, node, query, signal)] as const;
  };
  const asked = nodes.filter((node) => !isDown(node) && node.description?.contents !== undefined);
  return new Map(await Promise.all(asked.map(ask)));
}

/** `fresh` is the result of `presentContents`. */
export function previewRemoval(
  view: ReadView,
  members: readonly MemberStatus[],
  nodes: readonly Node[],
  nowMs: number,
  fresh: ReadonlyMap<string, NodeContents> = new Map(),
): NodePreview[] {
  const [blockers, drainFitOf] = [new Blockers(view, members), drainCheck(view, nowMs)];
  // The data does not depend on the room on other nodes, so this needs no mirror.
  const lossOf = nodeLossesOf({ store: view, mirror: undefined });
  return nodes.map((node) => {
    const { items, unknown } = nodeInventory(view, node.id, fresh.get(node.id));
    const inventory = { items: items.map(itemMessage), unknown: unknown ?? '' };
    return previewOf(node, {
      obstacle: blockers.of(node, 'removal')?.reason ?? '',
      // A client repeats the request while it waits for a drain.
      ...(!isDrained(node) && !isDown(node) && drainFitOf(node)),
      loss: {
        data: items.flatMap(lostData),
        doubts: [...lossOf(node.id).dataDoubts, ...(unknown ? [unknown] : [])],
        inventory: node.description?.contents && inventory,
      },
    });
  });
}

function itemMessage({
  nodeId: _,
  services,
  elsewhere,
  ...item
}: InventoryItem): NodeInventoryItem {
  const { nodeIds, backupAtMs, isBackupCurrent = false } = elsewhere;
  return {
    ...item,
    services: [...services],
    otherNodeIds: [...nodeIds],
    backupAtMs,
    isBackupCurrent,
  };
}

function lostData(item: InventoryItem): NodeData[] {
  if (!isLastCopy(item) || item.role === 'set-aside') return [];
  const kind = item.kind === 'replicated' ? 'copy' : item.kind === 'path' ? 'path' : 'volume';
  return [{ kind, name: item.name }];
}

function previewOf(node: Node, facts: Partial<NodePreview>): NodePreview {
  return NodePreview.fromPartial({
    nodeId: node.id,
    hostname: displayName('node', node),
    ...facts,
  });
}
