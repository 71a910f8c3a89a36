// Describes the items of a node's inventory that a drain leaves behind, and those that its removal would lose.

import type { InventoryJson } from '../../shared/docker/api/maintenance.ts';
import type { VolumeLocationJson } from '../../shared/docker/api/volume-location.ts';
import { volumeUse } from '../../shared/maintenance/volume-use.ts';
import { printable } from '../../shared/text/text.ts';
import { type InventoryItem, itemOfJson, itemText } from '../../shared/volumes/inventory.ts';
import { timeText } from '../backup/recovery/point-in-time.ts';

/** `refusals` need `--force`. `warnings` describe what is lost without a refusal. */
export type RemovalLoss = Readonly<{ refusals: string[]; warnings: string[] }>;

export type RemovalFacts = Readonly<{
  hostname: string;
  /** The records of all nodes before the drain, and none after it. */
  locations: readonly VolumeLocationJson[];
  /** Reports whether the copy of a replicated volume gets another node. */
  isReplaceable(volume: string): boolean;
}>;

export function removalLoss({ Items, Unknown }: InventoryJson, facts: RemovalFacts): RemovalLoss {
  const loss: RemovalLoss = { refusals: Unknown ? [Unknown] : [], warnings: [] };
  for (const item of Items.map(itemOfJson)) {
    const warning = warningOf(item);
    const line = warning ?? refusalOf(item, facts);
    if (line !== undefined) loss[warning ? 'warnings' : 'refusals'].push(printable(line));
  }
  return loss;
}

function warningOf(item: InventoryItem): string | undefined {
  const { kind, role, elsewhere } = item;
  const subject = itemText(item);
  if (kind === 'files') return `the ${subject} are outside of any mount, and do not move`;
  if (role === 'set-aside')
    return `${subject} has the content that a restore or a move has replaced`;
  return role === 'unused' && elsewhere.isBackupCurrent
    ? `${subject} is not used by any service, and remains only in its backup of ${timeText(elsewhere.backupAtMs)}`
    : undefined;
}

function refusalOf(item: InventoryItem, { hostname, locations, isReplaceable }: RemovalFacts) {
  const { kind, name, role, container, nodeId, elsewhere } = item;
  const subject = itemText(item);
  const removal = `"shoal volume rm --node ${hostname} ${name}"`;
  if (kind === 'replicated')
    return isReplaceable(name)
      ? undefined
      : `replicated volume ${name} has one of its copies there`;
  if (kind === 'path') {
    const next =
      role === 'current'
        ? `Copy them to another node, run ${volumeUse(name, `NODE --from ${hostname}`)}, and delete them on ${hostname}`
        : 'Copy them off the server, and delete them there';
    return `${subject} ${item.content === 'data' ? 'has' : 'can have'} files. ${next}`;
  }
  if (role === 'left')
    return `volume ${name} has data there that its services do not use, and that can be newer. To continue with that data, run "shoal node activate ${hostname}" and "shoal volume use ${name} ${hostname}". To delete it, run ${removal}`;
  if (role === 'unused') {
    const backup =
      elsewhere.backupAtMs > 0
        ? `, and has changed since its backup of ${timeText(elsewhere.backupAtMs)}. To keep it, run "shoal backup now" with a schedule that selects it`
        : '';
    return `${subject} is not used by any service${backup}. To delete it, run ${removal}`;
  }
  if (kind === 'anonymous' && container === '')
    return `${subject} is deleted with its task. To delete it now, run ${removal}. If the task is still running, run "shoal node drain ${hostname} --wait" first`;
  const record = locations.find(({ Volume, NodeID }) => Volume === name && NodeID === nodeId);
  if (record === undefined || role !== 'current') return `${subject} does not move with a task`;
  if (record.LacksDestination)
    return `${subject} cannot move, because every other node has its own copy. To keep its files, add a node. To delete them, run "shoal node drain ${hostname}", "shoal volume use ${name} --empty --from ${hostname}" and ${removal}`;
  const other = locations.find((one) => one.Volume === name && one !== record);
  if (record.PerNode && other !== undefined)
    return `${subject} does not move, because the replicas have a separate copy on ${other.NodeName}. To keep its files, run "shoal volume move ${name} --from ${hostname} --to NODE" with a node that has no copy, or run "shoal backup create volume ${name} ${name}.tar.gz" on ${hostname} before you delete them. To delete them, run "shoal node drain ${hostname} --wait", "shoal volume use ${name} ${other.NodeName}" and ${removal}`;
  return ['follow', 'prefer'].includes(record.Policy)
    ? undefined
    : `${subject} has the policy "${record.Policy}"`;
}
