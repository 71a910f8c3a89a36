import type { RecommendationJson, TaskResourcesJson } from '../../../shared/docker/api/advice.ts';
import { NANO_CPUS_PER_CPU } from '../../../shared/docker/units.ts';
import type { ServiceUsageNodes } from '../../../shared/gen/shoal/v1/advice.ts';
import type { Service } from '../../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { rfc3339 } from '../engine/json/meta.ts';
import type { NodeUsage } from './collect.ts';
import { type Evidence, evidenceOf } from './evidence.ts';
import { type Capacity, currentSizing, recommend, type Sizing } from './recommend.ts';

/** Returns the recommendation for one service from the responses of all queried nodes. */
export function recommendationJson(
  { id, spec }: Pick<Service, 'id' | 'spec'>,
  { nodeIds, skippedNodes, oomKills }: ServiceUsageNodes,
  responses: readonly NodeUsage[],
): RecommendationJson {
  const reporting = responses.filter(({ profiles }) => profiles[id] !== undefined);
  const withTasks = responses.filter(({ node }) => nodeIds.includes(node.nodeId));
  const current = currentSizing(spec);
  const evidence = evidenceOf(
    reporting.flatMap(({ profiles }) => profiles[id] ?? []),
    current.cpu.limit,
    oomKills.filter(({ nodeId }) => !reporting.some(({ node }) => node.nodeId === nodeId)),
  );
  const { confidence, cpu, memory, notes } = recommend(
    spec,
    evidence,
    capacityOf([...reporting, ...withTasks]),
  );
  const missing = withTasks.flatMap(({ node, problem }) =>
    problem === undefined ? [] : { NodeID: node.nodeId, Hostname: node.nodeName, Reason: problem },
  );
  const { name = '', labels = {} } = spec ?? {};
  const prefix = labels[STACK_LABEL] === undefined ? '' : `${labels[STACK_LABEL]}_`;
  return {
    ServiceID: id,
    ServiceName: name,
    ComposeService: name.startsWith(prefix) ? name.slice(prefix.length) : name,
    Confidence: confidence === 'high' && missing.length > 0 ? 'medium' : confidence,
    Current: resourcesJson(current.cpu, current.memory),
    Recommended: resourcesJson(cpu, memory),
    Evidence: evidenceJson(evidence),
    Nodes: { Reporting: reporting.length, Skipped: skippedNodes, Missing: missing },
    Notes: notes,
  };
}

function capacityOf(responses: readonly NodeUsage[]): Capacity {
  const nodes = responses.map(({ node }) => node).filter(({ nanoCpus }) => nanoCpus > 0);
  return {
    smallestCores: Math.min(...nodes.map(({ nanoCpus }) => nanoCpus / NANO_CPUS_PER_CPU)),
    largestBytes: Math.max(0, ...nodes.map((node) => node.memoryBytes)) || Number.POSITIVE_INFINITY,
  };
}

function resourcesJson(cpu: Sizing | undefined, memory: Sizing | undefined): TaskResourcesJson {
  const amounts = (cores = 0, bytes = 0) => ({
    ...(cores > 0 && { NanoCPUs: Math.round(cores * NANO_CPUS_PER_CPU) }),
    ...(bytes > 0 && { MemoryBytes: bytes }),
  });
  return {
    Reservations: amounts(cpu?.reservation, memory?.reservation),
    Limits: amounts(cpu?.limit, memory?.limit),
  };
}

function evidenceJson(evidence: Evidence): RecommendationJson['Evidence'] {
  const { period, cpu, memory, throttled, oomBytes } = evidence;
  return {
    ...(period && { From: rfc3339(Math.round(period.fromMs)), To: rfc3339(period.toMs) }),
    Samples: evidence.samples,
    ...(cpu && { CPU: cpu }),
    ...(memory && { Memory: memory }),
    ...(throttled !== undefined && { Throttled: throttled }),
    OOMKills: evidence.oomKills,
    ...(oomBytes > 0 && { OOMKillBytes: oomBytes }),
  };
}
