/** A node's decisions about its copy. The rule numbers refer to README.md. */
import { isRedundant, isTrusted, isWriter, minimumSize, peerOf } from './record.ts';
import type { Action, FenceAnswer, Resource, Situation } from './types.ts';

/** Returns the next step. The function keeps no state, so shoald can restart between any two steps. */
export function decide(situation: Situation): Action {
  const action = nextStep(situation);
  return checkPeer(situation, action) ?? action;
}

function nextStep(situation: Situation): Action {
  const { nodeId, record, observed } = situation;
  const { resource } = observed;
  if (!record.copies.includes(nodeId)) return leave(situation);
  if (resource === undefined) return bringUp(situation);
  if (mustStopWriting(situation, resource)) return tearDown(situation, resource);
  return (
    applyOverride(situation, resource) ??
    reportCopies(situation, resource) ??
    stepDown(situation, resource) ??
    separate(situation, resource) ??
    serve(situation, resource) ??
    resizeAlone(situation, resource) ??
    repair(situation, resource) ??
    reportSize(situation, resource) ??
    grow(situation, resource) ??
    wait(situation, resource)
  );
}

/** Reports whether a task can be started on the mounted volume. */
export function isUsable(situation: Situation): boolean {
  const { nodeId, record, claimed, observed } = situation;
  const { resource } = observed;
  if (!claimed || !observed.mounted || record.primary !== nodeId) return false;
  return resource?.role === 'Primary' && !mustStopWriting(situation, resource);
}

/** Rule 2. Every call commits its own proposal, because the new epoch invalidates a delayed `synced`. */
export function answerFence({ nodeId, record, observed }: Omit<Situation, 'claimed'>): FenceAnswer {
  const { resource } = observed;
  if (record.primary !== nodeId || resource === undefined) return { exitCode: 1 };
  const frozen = resource.role === 'Primary';
  const hasData = resource.disk === 'UpToDate' || record.forced === nodeId;
  if (isWriter(record, nodeId) && hasData) return { ask: 'fence', exitCode: frozen ? 4 : 7 };
  // The kernel does not call the handler again, so the call stays open for an operator's decision.
  return frozen && resource.suspended ? {} : { exitCode: 1 };
}

/**
 * Rule 12. A restored record can name a replaced copy. If the two connected, they would agree although the replacement has
 * newer data. The peer is also stored before the node's own report makes the record unverified, and when the node is
 * idle on a connection for which no peer is stored.
 */
function checkPeer({ nodeId, record, observed }: Situation, next: Action): Action | undefined {
  const { lastPeer, resource } = observed;
  const peer = peerOf(record, nodeId);
  const connects = next.command === 'connect' || next.command === 'connect-discarding';
  const distrusts = next.ask === 'stale' || next.ask === 'disk-failed';
  const isIdle = resource?.connection === 'Connected' && Object.keys(next).length === 0;
  if (!(connects || distrusts || isIdle)) return undefined;
  if (peer === undefined || peer === lastPeer?.nodeId) return undefined;
  if (!record.unverified && record.epoch > (lastPeer?.epoch ?? 0))
    return { command: 'remember-peer' };
  if (!connects || lastPeer === undefined) return undefined;
  return {
    problem: `the other copy was last on node ${lastPeer.nodeId}, which can have newer data, but the cluster's state names another node. Restore a newer cluster backup, or promote a copy`,
  };
}

/** Rule 10. The data is deleted only if the record names this node, never because the node is missing from it. */
function leave(situation: Situation): Action {
  const { nodeId, record, observed } = situation;
  if (observed.resource !== undefined) return tearDown(situation, observed.resource);
  if (record.obsolete.includes(nodeId))
    return { ask: 'confirm-deletion', command: 'delete', report: 'deleted' };
  return { waiting: 'this node has no copy of the volume' };
}

function bringUp({ nodeId, record, observed }: Situation): Action {
  if (observed.backingBytes > 0) return { command: 'attach' };
  if (isTrusted(record, nodeId)) return { ask: 'stale' };
  if (record.primary === nodeId && record.formatted) return { ask: 'release' };
  // DRBD declares any copy up to date that connects to an empty one.
  const hasSource = record.formatted
    ? isTrusted(record, peerOf(record, nodeId))
    : !record.unverified;
  if (hasSource) return { command: 'create' };
  return { waiting: 'this node has no data, and the other copy is not known to be current' };
}

function mustStopWriting({ nodeId, record, observed }: Situation, resource: Resource): boolean {
  if (resource.role !== 'Primary') return false;
  if (record.primary !== nodeId) return true;
  if (resource.suspended && observed.abandoned) return true;
  if (resource.disk === 'Diskless' && !record.formatted) return true;
  return resource.disk !== 'UpToDate' && resource.peerDisk !== 'UpToDate';
}

/** Rule 4. `resume-io` reports success for frozen writes, so no process may be left to receive that result. */
function tearDown({ nodeId, record, observed }: Situation, resource: Resource): Action {
  if (observed.inUse) return { command: 'kill' };
  if (resource.suspended && resource.disk !== 'Diskless') return { command: 'detach' };
  if (resource.suspended) return { command: 'resume-io' };
  if (observed.mounted) return { command: 'unmount' };
  if (resource.disk === 'Diskless' && isTrusted(record, nodeId)) return { ask: 'stale' };
  return { command: 'down' };
}

/** A promotion without the peer starts a new data generation, so that DRBD overwrites the other copy later. */
function applyOverride({ nodeId, record }: Situation, resource: Resource): Action | undefined {
  if (record.forced !== nodeId) return undefined;
  if (resource.disk === 'Diskless' || resource.disk === 'Inconsistent') return undefined;
  if (resource.role === 'Primary') return { ask: 'forced' };
  if (resource.connection !== 'StandAlone') return { command: 'disconnect' };
  return { ask: 'confirm', command: 'force-promote' };
}

/** Rules 5 and 6. Keeps `current` in step with the kernel, which does not call the handler for these changes. */
function reportCopies({ nodeId, record }: Situation, resource: Resource): Action | undefined {
  const { disk, peerDisk } = resource;
  const connected = resource.connection === 'Connected' && resource.secret === record.secret;
  const peer = peerOf(record, nodeId);
  if (disk !== 'UpToDate') {
    const writesToPeer = resource.role === 'Primary' && connected && peerDisk === 'UpToDate';
    if (writesToPeer && record.formatted && !isTrusted(record, peer)) return { ask: 'hand-over' };
    if (disk === 'Diskless' && !record.failed.includes(nodeId)) return { ask: 'disk-failed' };
    return isTrusted(record, nodeId) ? { ask: 'stale' } : undefined;
  }
  if (connected && peerDisk === 'UpToDate') {
    // A secondary can still report `Connected` after the primary has continued without it.
    const reports = [nodeId, ''].includes(record.primary) && resource.peerRole === 'Secondary';
    const isNews = record.formatted ? !isRedundant(record) : record.unverified;
    return reports && isNews ? { ask: 'synced' } : undefined;
  }
  const peerIsBehind = peerDisk !== 'DUnknown' && resource.role === 'Primary';
  if (peerIsBehind && isWriter(record, nodeId) && isTrusted(record, peer)) return { ask: 'fence' };
  return undefined;
}

/** Rule 9. */
function stepDown(
  { nodeId, record, claimed, observed }: Situation,
  resource: Resource,
): Action | undefined {
  if (record.primary !== nodeId || !record.formatted) return undefined;
  if (resource.role === 'Secondary') {
    return claimed && record.current.includes(nodeId) ? undefined : { ask: 'release' };
  }
  if (claimed || observed.inUse || resource.suspended) return undefined;
  return { command: observed.mounted ? 'unmount' : 'demote' };
}

/** Rules 3 and 10. The link is closed before the proposal, so that the observation still holds when it is committed. */
function separate({ nodeId, record }: Situation, resource: Resource): Action | undefined {
  const closed = resource.connection === 'StandAlone';
  if (!closed && resource.secret !== record.secret) return { command: 'disconnect' };
  if (!isTrusted(record, nodeId) || resource.disk !== 'UpToDate') return undefined;
  if (record.successor === nodeId && resource.connection !== 'Connected') {
    return closed ? { ask: 'take-over' } : { command: 'disconnect' };
  }
  if (record.leaving === peerOf(record, nodeId)) {
    return closed ? { ask: 'retire' } : { command: 'disconnect' };
  }
  return undefined;
}

/** Rule 1. The node asks before every promotion, because the kernel does not always call the handler. */
function serve(situation: Situation, resource: Resource): Action | undefined {
  const { nodeId, record, claimed, observed } = situation;
  if (!isWriter(record, nodeId) || resource.suspended) return undefined;
  if (!record.formatted) return initialize(resource);
  if (!claimed || resource.disk !== 'UpToDate' || resource.peerRole === 'Primary') return undefined;
  if (resource.role === 'Secondary') return { ask: 'confirm', command: 'promote' };
  return observed.mounted ? undefined : { command: 'mount' };
}

/** Rule 11. `confirm` fails if an earlier `formatted` was committed and only its reply was lost. */
function initialize({ connection, disk, peerDisk, role }: Resource): Action | undefined {
  if (connection !== 'Connected' || disk !== peerDisk) return undefined;
  if (disk === 'Inconsistent') return { ask: 'confirm', command: 'skip-initial-sync' };
  if (disk !== 'UpToDate') return undefined;
  if (role === 'Secondary') return { ask: 'confirm', command: 'promote' };
  return { ask: 'confirm', command: 'format', report: 'formatted' };
}

/**
 * Rule 11. DRBD refuses a resize during a resync, and a resize during its handshake would leave the peers with different
 * sizes, so the link is closed first.
 */
function resizeAlone({ record, observed }: Situation, resource: Resource): Action | undefined {
  const { connection, disk, peerDisk, peerRole, sizeBytes, suspended } = resource;
  if (disk === 'Diskless' || suspended || sizeBytes >= minimumSize(record)) return undefined;
  const isAhead = disk === 'UpToDate' && peerDisk !== 'UpToDate' && peerRole !== 'Primary';
  if (connection === 'Connected' && !isAhead) return undefined;
  if (observed.backingBytes < minimumSize(record)) return { command: 'extend' };
  return { command: connection === 'StandAlone' ? 'resize-alone' : 'disconnect' };
}

/** Rules 6 and 8. */
function repair({ nodeId, record, observed }: Situation, resource: Resource): Action | undefined {
  if (resource.disk === 'Diskless') {
    // If the peer's disk failed during the attach, a primary would serve the old data to its tasks.
    if (resource.role === 'Primary') return undefined;
    // DRBD declares any copy up to date that connects to a secondary without a disk.
    const canAttach = resource.connection === 'StandAlone' && observed.backingBytes > 0;
    return { command: canAttach ? 'attach' : 'down' };
  }
  const peer = peerOf(record, nodeId);
  if (resource.connection !== 'StandAlone' || peer === undefined) return undefined;
  const superseded = !record.current.includes(nodeId) && isTrusted(record, peer);
  return {
    command: superseded && resource.role === 'Secondary' ? 'connect-discarding' : 'connect',
  };
}

/** Rule 11. A device with data never shrinks, so the record and the other copy have to follow it. */
function reportSize({ record }: Situation, resource: Resource): Action | undefined {
  const { connection, disk, sizeBytes } = resource;
  if (!record.formatted || disk === 'Diskless' || disk === 'Inconsistent') return undefined;
  const knownBytes = connection === 'Connected' ? record.sizeBytes : minimumSize(record);
  return sizeBytes > knownBytes ? { ask: 'enlarged' } : undefined;
}

/** Rule 11. DRBD resizes connected devices only while one copy is primary, and ext4 grows while it is mounted. */
function grow({ nodeId, record, observed }: Situation, resource: Resource): Action | undefined {
  if (resource.disk === 'Diskless') return undefined;
  if (observed.backingBytes < record.sizeBytes) return { command: 'extend' };
  if (!record.extended.includes(nodeId)) return { ask: 'extended' };
  if (record.capacityBytes >= record.sizeBytes || !observed.mounted || resource.suspended)
    return undefined;
  if (resource.sizeBytes === record.sizeBytes) return { command: 'grow', report: 'grown' };
  const inSync = resource.disk === 'UpToDate' && resource.peerDisk === 'UpToDate';
  const allExtended = record.copies.every((id) => record.extended.includes(id));
  return inSync && allExtended ? { command: 'resize' } : undefined;
}

function wait({ nodeId, record, claimed, observed }: Situation, resource: Resource): Action {
  if (resource.suspended) {
    return { waiting: 'writes are frozen until the managers or the other copy can be reached' };
  }
  if (!claimed || observed.mounted) return {};
  if (record.unverified) {
    return { waiting: 'this copy might lack acknowledged writes, and waits for the other copy' };
  }
  if (record.primary !== nodeId || resource.peerRole === 'Primary') {
    return { waiting: 'the other node has not released the volume yet' };
  }
  return { waiting: `the local copy is ${resource.disk}` };
}
