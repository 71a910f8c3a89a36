// Decides for each bind source whether it is a path on the nodes, files that are shipped, or a volume.

import type { NodeSourcesJson } from '../../docker/api/bind-sources.ts';
import { ShoalError } from '../../errors.ts';
import { isWithin } from '../../model/volume/bind-paths.ts';
import { isSystemPath } from '../../model/volume/classify.ts';
import { bindVolumeName } from '../../model/volume/derived-volumes.ts';
import { absolutePath } from '../compose/paths.ts';
import type { BindRecord } from './bind-records.ts';

/** A source that at least one service of the file mounts. */
export type BindSource = Readonly<{
  /** The name in records and messages, which is relative for a path of the project. */
  source: string;
  path: string;
  isWritable: boolean;
  /** Whether a service that runs on one node writes to it, which must not move to another node's copy. */
  holdsData: boolean;
  /** Whether services write only logs, caches or temporary files to it. */
  isScratch: boolean;
  /** Whether a mount allows creating it, as the short syntax does. */
  canCreate: boolean;
  /** Whether a mount has `create_host_path: true`. */
  asksForHostPath: boolean;
  /** Whether a deployed service already mounts it from its node. */
  isDeployed: boolean;
  existsLocally: boolean;
  /** Whether it is a relative path that exists on a client which does not share its files with the nodes. */
  isOnClient: boolean;
}>;

export type BindDecision = BindRecord &
  Readonly<{
    /** Set for a host path that the node creates. */
    creates?: true;
  }>;

export type BindFacts = Readonly<{
  stack: string;
  /** The project's directory. */
  directory: string;
  records: readonly BindRecord[];
  /** Undefined if the user lacks the hosts permission. */
  nodes: readonly NodeSourcesJson[] | undefined;
}>;

export const isOfProject = ({ source }: Pick<BindRecord, 'source'>) => !source.startsWith('/');

/**
 * Returns the directories around a source, whose volumes can hold its data from an earlier deployment. Files of the
 * project that services only read are not data.
 */
export function enclosingSources({ source, isWritable, existsLocally }: BindSource): string[] {
  if (!isWritable && existsLocally) return [];
  const parts = source.split('/');
  return parts.map((_, length) => parts.slice(0, length).join('/')).filter(Boolean);
}

/**
 * Returns the decision for each source, by source. A source inside a volume's source gets the decision of that source.
 * Throws ShoalError `invalid-argument` if a source cannot be decided.
 */
export function decideBinds(
  sources: readonly BindSource[],
  facts: BindFacts,
): ReadonlyMap<string, BindDecision> {
  const decisions = new Map<string, BindDecision>();
  const remaining = sources
    .filter(({ source }) => !facts.records.some((record) => record.source === source))
    .flatMap(enclosingSources)
    .filter((source) => hasVolume(facts, source))
    .map((source): BindRecord => ({ source, kind: 'volume' }));
  const volumes = [...facts.records.filter(({ kind }) => kind === 'volume'), ...remaining];
  // Directories come before the sources in them.
  for (const each of sources.toSorted((a, b) => a.path.length - b.path.length)) {
    // A node can have the client's path by coincidence. Its copy is used only if it can contain data.
    const isWritten = sources.some(
      ({ path, isWritable }) =>
        isWritable && (isWithin(path, each.path) || isWithin(each.path, path)),
    );
    const prefersProject = each.isOnClient && !isWritten;
    const decision = decide(each, facts, volumes, [...decisions.values()], prefersProject);
    decisions.set(each.source, decision);
    if (decision.kind === 'volume') volumes.push(decision);
  }
  return decisions;
}

function decide(
  bind: BindSource,
  facts: BindFacts,
  volumes: readonly BindRecord[],
  earlier: readonly BindDecision[],
  prefersProject: boolean,
): BindDecision {
  const { source, path } = bind;
  const { directory, records, nodes } = facts;
  const recorded = records.find((record) => record.source === source);
  if (recorded?.kind === 'host') return recordedHost(bind, recorded, nodes);
  if (recorded?.kind === 'volume') return { source, kind: 'volume' };

  const having = idsWith(nodes, path, 'present');
  const isMissing = nodes?.every(({ Sources }) => Sources[path] === 'missing') ?? false;
  if (bind.isDeployed && !isMissing) return onHost(bind, path, having, nodes);
  if (hasVolume(facts, source)) return { source, kind: 'volume' };
  const around = volumes
    .filter((root) => isOfProject(root) === isOfProject(bind))
    .map((root) => ({ root, path: absolutePath(directory, root.source) }))
    .filter((root) => isWithin(root.path, path))
    .sort((a, b) => b.path.length - a.path.length)[0];
  if (around !== undefined) return { source: around.root.source, kind: 'volume' };

  // An empty directory that stands in for a missing host path holds nothing, so the path replaces it once it exists.
  if (recorded === undefined || !isOfProject(bind)) {
    if (having.length > 0 && !prefersProject) return onHost(bind, path, having, nodes);
    if (recorded === undefined && having.length === 0) checkMissing(bind, nodes);
  }
  const isShipped = isOfProject(bind) && bind.existsLocally;
  if (!isShipped && !bind.canCreate) {
    throw invalid(
      `the bind source ${path} does not exist on any node${isOfProject(bind) ? ' or in the project' : ''}: create it, or set bind.create_host_path`,
    );
  }
  const parent = earlier.findLast(
    (other) => other.path !== undefined && !isSystemPath(other.path) && isWithin(other.path, path),
  );
  if (!isShipped && recorded === undefined && parent !== undefined)
    return { ...parent, source, path, creates: true };
  if (bind.asksForHostPath && !isOfProject(bind)) return { source, kind: 'host', path };
  return { source, kind: bind.isWritable ? 'volume' : 'shipped' };
}

/** Reports whether a node has the volume of a source. A volume outlives its stack, and the records do not. */
export const hasVolume = ({ stack, nodes }: BindFacts, source: string) =>
  idsWith(nodes, bindVolumeName(stack, source), 'present', 'written').length > 0;

/**
 * Throws unless the source can be treated as missing on all nodes. A path of the project is rarely a path on a node, so a
 * node that is down does not hold it up.
 */
function checkMissing(bind: BindSource, nodes: BindFacts['nodes']): void {
  if (nodes === undefined && !isOfProject(bind)) {
    throw invalid(
      `the bind source ${bind.path} is outside of the project, so it requires the admin role or the "hosts" permission: use a relative path or a named volume`,
    );
  }
  const silent = (nodes ?? [])
    .filter(({ Sources, Down }) => Sources[bind.path] !== 'missing' && !(Down && isOfProject(bind)))
    .map(({ Hostname, Problem = 'the lookup failed or timed out' }) => `${Hostname} (${Problem})`);
  if (silent.length === 0) return;
  throw invalid(
    `cannot determine whether the bind source ${bind.path} exists on these nodes: ${silent.join(', ')}. Deploy again when they respond, or remove them with "shoal node rm --force"`,
  );
}

function recordedHost(
  bind: BindSource,
  record: BindRecord,
  nodes: BindFacts['nodes'],
): BindDecision {
  // Follow the project to another directory only if nodes have that directory. A second checkout does not contain what
  // the services wrote, so a writable source follows only after its old path is gone.
  const leavesData =
    bind.isWritable &&
    nodes?.some(
      ({ ID, Sources }) =>
        (record.nodes?.includes(ID) ?? true) && Sources[record.path ?? ''] !== 'missing',
    );
  const isMoved =
    record.path !== bind.path && !leavesData && idsWith(nodes, bind.path, 'present').length > 0;
  const path = isMoved ? bind.path : (record.path ?? bind.path);
  const having = idsWith(nodes, path, 'present');
  if (nodes === undefined || having.length === 0) return record;
  if (isMoved || record.nodes === undefined) return onHost(bind, path, having, nodes);
  const kept = record.nodes.filter((id) =>
    nodes.some(({ ID, Sources }) => ID === id && Sources[path] !== 'missing'),
  );
  const isTied = bind.holdsData && !isOnFileServer(nodes, path);
  const ids = isTied && kept.length > 0 ? kept : [...new Set([...kept, ...having])];
  return { ...record, nodes: ids.toSorted() };
}

function onHost(
  { source, isDeployed }: BindSource,
  path: string,
  having: readonly string[],
  nodes: BindFacts['nodes'] = [],
): BindDecision {
  const lacking = idsWith(nodes, path, 'missing');
  // A deployed task can have its data on a node that does not respond.
  const ids = isDeployed ? nodes.map(({ ID }) => ID).filter((id) => !lacking.includes(id)) : having;
  const isEverywhere = lacking.length === 0 && (isSystemPath(path) || having.length === 0);
  return { source, kind: 'host', path, ...(!isEverywhere && { nodes: ids.toSorted() }) };
}

/** Reports whether a path is on a file server on every node that has it. */
export function isOnFileServer(nodes: BindFacts['nodes'] = [], path: string): boolean {
  const having = nodes.filter(({ Sources }) => Sources[path] === 'present');
  return (
    having.length > 0 && having.every(({ FileServerPaths }) => FileServerPaths?.includes(path))
  );
}

function idsWith(nodes: BindFacts['nodes'], source: string, ...states: string[]): string[] {
  return (nodes ?? []).flatMap(({ ID, Sources }) =>
    states.includes(Sources[source] ?? '') ? ID : [],
  );
}

const invalid = (message: string) => new ShoalError('invalid-argument', message);
