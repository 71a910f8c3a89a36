// The inventory of a node or a task, which `manager/safety/inventory.ts` derives. It lists only storage that holds data or can hold it.

import type { InventoryItemJson } from '../docker/api/maintenance.ts';

export type InventoryItem = Readonly<{
  /** `anonymous` is an anonymous volume, `path` a host path, and `files` a directory outside a container's mounts. */
  kind: 'volume' | 'anonymous' | 'path' | 'replicated' | 'files';
  nodeId: string;
  name: string;
  /** `unknown` if the node has not been able to report the content. It counts as data. */
  content: 'data' | 'unknown';
  /**
   * - `current`: the recorded copy of its services. A volume can move with their tasks.
   * - `own`: in use on this node, without a record.
   * - `left`: its services continue with another copy.
   * - `set-aside`: the earlier content of a volume, which another copy has replaced.
   * - `unused`: no service or container uses it.
   */
  role: 'current' | 'own' | 'left' | 'set-aside' | 'unused';
  services: readonly string[];
  /** The name of a standalone container that uses it, or an empty string. */
  container: string;
  elsewhere: Readonly<{
    /** The other nodes that are up and have the same content. */
    nodeIds: readonly string[];
    /** The time of the last backup, or 0. A backup on the same node does not count. */
    backupAtMs: number;
    /** Set if the node has just confirmed that no file has changed since that backup. */
    isBackupCurrent?: boolean | undefined;
  }>;
}>;

/** `unknown` is the reason why the node can have further data. */
export type Inventory = Readonly<{ items: readonly InventoryItem[]; unknown?: string | undefined }>;

/** Reports whether an item is a volume or a host path that no other node has. No automatic operation can delete such an item. */
export function isLastCopy({ kind, elsewhere }: InventoryItem): boolean {
  return kind !== 'files' && elsewhere.nodeIds.length === 0;
}

/** Names an item and its users, as in "host path /srv/uploads of shop_web". */
export function itemText({ kind, name, services, container }: InventoryItem): string {
  const subject = {
    volume: 'volume',
    anonymous: 'anonymous volume',
    path: 'host path',
    replicated: 'replicated volume',
    files: 'files in',
  }[kind];
  const users = [...services, ...(container === '' ? [] : [`container ${container}`])];
  return `${subject} ${name}${users.length > 0 ? ` of ${users.join(', ')}` : ''}`;
}

export function itemOfJson(json: InventoryItemJson): InventoryItem {
  return {
    kind: json.Kind,
    nodeId: json.NodeID,
    name: json.Name,
    content: json.Content,
    role: json.Role,
    services: json.Services,
    container: json.Container,
    elsewhere: {
      nodeIds: json.OtherNodeIDs,
      backupAtMs: json.BackupAtMs,
      isBackupCurrent: json.BackupIsCurrent,
    },
  };
}
