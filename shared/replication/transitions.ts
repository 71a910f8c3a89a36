/** The changes that nodes and operators propose, and that the managers commit. The rule numbers refer to README.md. */
import type { Replication } from '../gen/shoal/v1/replication.ts';
import { including, isTrusted, isWriter, minimumSize, peerOf, without } from './record.ts';
import type { Proposal } from './types.ts';

export type Outcome = Readonly<{ record: Replication } | { rejected: string }>;
export type Request = Readonly<{
  kind: Proposal;
  /** The authenticated caller. */
  nodeId: string;
  epoch: number;
  /** The size of the node's device. */
  deviceBytes?: number | undefined;
}>;
/** A change of some fields, or the reason for a rejection. */
type Change = Partial<Replication> | string;
type Transition = (
  record: Replication,
  nodeId: string,
  newSecret: () => string,
  deviceBytes: number,
) => Change;

const NOT_WRITER = 'the node is not the primary, or its copy is not known to be current';

const TRANSITIONS: Readonly<Record<Proposal, Transition>> = {
  /** Rule 1. Proves that the node's record is the latest, and invalidates the node's delayed proposals. */
  confirm: (record, nodeId) => (isWriter(record, nodeId) ? {} : NOT_WRITER),
  /** Rule 2. The primary continues without its peer. */
  fence(record, nodeId) {
    if (!isWriter(record, nodeId)) return NOT_WRITER;
    return { current: record.formatted ? [nodeId] : [], successor: '' };
  },
  /** Rule 3. The new secret keeps the old primary from reconnecting, which would resume its writes. */
  'take-over'(record, nodeId, newSecret) {
    if (record.successor !== nodeId || !isTrusted(record, nodeId))
      return 'the node is not the successor';
    return { primary: nodeId, current: [nodeId], successor: '', leaving: '', secret: newSecret() };
  },
  /** Rule 9. The node has unmounted and demoted its copy. */
  release(record, nodeId) {
    if (record.primary !== nodeId || !record.formatted) return 'the node is not the primary';
    return { primary: '', successor: '', forced: '' };
  },
  /** Rule 5. The copies are connected, and both are `UpToDate`. */
  synced(record, nodeId) {
    if (record.primary !== nodeId && record.primary !== '')
      return 'only the primary reports a completed resync';
    return {
      current: record.formatted ? record.copies : [],
      unverified: false,
      failed: [],
      forced: '',
    };
  },
  /** Rule 6. The node's copy is not `UpToDate`. */
  stale: distrust,
  'disk-failed': (record, nodeId) => ({
    ...distrust(record, nodeId),
    failed: including(record.failed, nodeId),
  }),
  /** Rule 6. The primary has lost its disk, and writes only to its connected peer. */
  'hand-over'(record, nodeId) {
    const peer = peerOf(record, nodeId);
    if (record.primary !== nodeId || peer === undefined) return 'the node is not the primary';
    return { current: [peer], unverified: false, leaving: '', forced: '' };
  },
  /** Rule 10. The remaining copy is `UpToDate`, and has closed the link. */
  retire(record, nodeId, newSecret) {
    const peer = peerOf(record, nodeId);
    if (peer !== record.leaving || peer === record.primary)
      return 'the other copy is not being replaced';
    if (!isTrusted(record, nodeId)) return 'the copy is not known to be current';
    return {
      copies: [nodeId],
      current: [nodeId],
      retired: including(record.retired, peer),
      failed: without(record.failed, peer),
      extended: without(record.extended, peer),
      leaving: '',
      successor: '',
      secret: newSecret(),
    };
  },
  formatted(record, nodeId) {
    if (record.formatted || !isWriter(record, nodeId)) return NOT_WRITER;
    return { formatted: true, current: [nodeId], capacityBytes: record.sizeBytes };
  },
  forced: (record, nodeId) =>
    record.forced === nodeId ? { forced: '' } : 'the node has no override to apply',
  extended: (record, nodeId) => ({ extended: including(record.extended, nodeId) }),
  /** Rule 11. The device is larger than the record says, after an interrupted resize, an override or a restore. */
  enlarged: (record, _nodeId, _newSecret, deviceBytes) => ({
    deviceBytes: Math.max(deviceBytes, minimumSize(record)),
    ...(deviceBytes > record.sizeBytes && { sizeBytes: deviceBytes, extended: [] }),
  }),
  grown: (record, nodeId) =>
    record.primary === nodeId ? { capacityBytes: record.sizeBytes } : 'the node is not the primary',
  /** Rule 10. A manager that lags behind can serve a record from before the node received a new copy. */
  'confirm-deletion': () => ({}),
  deleted: (record, nodeId) => ({ obsolete: without(record.obsolete, nodeId) }),
};

/** Returns the record after a node's proposal, or why the proposal is rejected. */
export function applyProposal(
  record: Replication,
  request: Request,
  newSecret: () => string,
): Outcome {
  const { kind, nodeId, epoch, deviceBytes = 0 } = request;
  if (epoch !== record.epoch) return { rejected: `the epoch is ${record.epoch}, not ${epoch}` };
  const allowed =
    kind === 'deleted' || kind === 'confirm-deletion' ? record.obsolete : record.copies;
  if (!allowed.includes(nodeId)) return { rejected: 'the node has no such copy' };
  const change = TRANSITIONS[kind](record, nodeId, newSecret, deviceBytes);
  return typeof change === 'string' ? { rejected: change } : { record: advance(record, change) };
}

/** Returns the record with a change and the next epoch. */
export function advance(record: Replication, change: Partial<Replication>): Replication {
  return { ...record, ...change, epoch: record.epoch + 1 };
}

/** The last current copy stays in `current`, because it is the most likely one to have every write. */
function distrust(record: Replication, nodeId: string): Partial<Replication> {
  if (!record.current.includes(nodeId)) return {};
  const cancelled = { successor: '', leaving: '', forced: '' };
  if (record.current.length === 1) return { ...cancelled, unverified: true };
  return { ...cancelled, current: without(record.current, nodeId) };
}

/** Rule 11. The caller has checked that the size is larger. */
export function resize(record: Replication, sizeBytes: number): Replication {
  return advance(record, { sizeBytes, extended: [] });
}

/**
 * Declares one copy current on an operator's command. Writes that only the other copy has are lost. The copy can be a
 * retired one, in case the remaining copy was destroyed during a replacement.
 */
export function override(record: Replication, nodeId: string, secret: string): Replication {
  const { copies, retired } = record;
  const reinstated = retired.includes(nodeId) && {
    copies: [nodeId],
    retired: [...without(retired, nodeId), ...copies],
    failed: [],
    extended: [],
  };
  return advance(record, {
    ...reinstated,
    primary: nodeId,
    current: [nodeId],
    forced: nodeId,
    successor: '',
    leaving: '',
    unverified: false,
    // The copy can have missed an expansion, so the file system is grown again.
    capacityBytes: 0,
    deviceBytes: undefined,
    secret,
  });
}

/**
 * Rule 13. A node's disk has returned to an earlier state. DRBD would resync only the blocks that changed after the
 * link was lost, so the two copies must never connect again.
 */
export function afterRollback(record: Replication, nodeId: string, secret: string): Replication {
  const peer = peerOf(record, nodeId);
  const [kept, retired] =
    peer !== undefined && isTrusted(record, peer) ? [peer, nodeId] : [nodeId, peer];
  return advance(record, {
    copies: [kept],
    current: [kept],
    retired: retired === undefined ? record.retired : including(record.retired, retired),
    failed: without(record.failed, retired ?? ''),
    extended: without(record.extended, retired ?? ''),
    primary: record.primary === '' ? '' : kept,
    unverified: kept === nodeId,
    successor: '',
    leaving: '',
    forced: '',
    secret,
  });
}

/**
 * Rule 6. Marks a record from a backup or from a minority of the managers as possibly outdated. Nodes ignore lower epochs
 * than they have seen, so the epoch jumps to the time, which grows faster than any volume's epoch.
 */
export function afterRestore(record: Replication, nowMs: number): Replication {
  const deleting = record.copies.length === 0;
  return {
    ...record,
    epoch: Math.max(record.epoch + 1, nowMs),
    unverified: true,
    successor: '',
    leaving: '',
    forced: '',
    ...(!deleting && { retired: [...record.retired, ...record.obsolete], obsolete: [] }),
  };
}
