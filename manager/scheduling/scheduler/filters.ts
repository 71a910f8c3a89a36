import { MIB, NANO_CPUS_PER_CPU } from '../../../shared/docker/units.ts';
import {
  NodeAvailability,
  NodeState,
  type Platform,
  type Task,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { isCordoned } from '../../../shared/maintenance/plan.ts';
import {
  missingCapability,
  type NetworkCapability,
} from '../../../shared/model/network/capabilities.ts';
import { CONFIG_NETWORK_PREFIX } from '../../../shared/model/network/node-local.ts';
import { memoryBytesOf, nanoCpusOf } from '../../../shared/model/node/size.ts';
import {
  type Constraint,
  meetsConstraint,
  meetsConstraints,
  parseConstraints,
} from '../../../shared/model/service/constraint.ts';
import { clusterMounts } from '../../../shared/model/volume/cluster-mounts.ts';
import { other, type Reason } from '../../../shared/reasons/codes.ts';
import { supports, unsupportedMessage } from '../../../shared/version-gates/support.ts';
import { type Feature, gatedFeatures, VERSION_GATES } from '../../../shared/version-gates/table.ts';
import { isJoining, takesNewTasks } from '../../model/nodes/node-state.ts';
import { isOutwardOnly } from '../../model/nodes/outward-only.ts';
import { hasPlatform, normalArchitecture } from '../../model/nodes/platform.ts';
import type { StorageView } from '../../model/volumes/claims.ts';
import { type AffinityRule, affinityFilter } from './affinity.ts';
import { type DeletingNodes, deletionFilter } from './deletion-filter.ts';
import { type Filter, type NodeInfo, unmet } from './filter.ts';
import { reservedNames } from './generic.ts';
import { inventoryFilters } from './inventory-filters.ts';
import { startsUnderPressure } from './pressure-exemptions.ts';
import { roomFilter, type SettledTasks } from './room.ts';
import { type Claim, claimOf, genericUnits, isPortTaken, nameKey } from './usage.ts';
import { volumeFilter } from './volume-filter.ts';
import { VolumeLedger } from './volume-ledger.ts';

/** The inputs to `filtersOf` that are not part of the task itself. */
export type FilterOptions = Readonly<{
  /** Required plugins, in the `Type/name` format of node descriptions. */
  plugins?: readonly string[];
  neighbours?: readonly AffinityRule[];
  /** Returns at least the nodes that have tasks of the service, for rules that span several nodes. */
  seen?: (serviceId: string) => Iterable<NodeInfo>;
  networkNeeds?: readonly NetworkCapability[];
  /** True if other nodes must reach the task. */
  needsInbound?: boolean;
  /** The node that has the task's data. The task can run there even if other nodes cannot reach it. */
  homeNodeId?: string | undefined;
  storage?: StorageView | undefined;
  /** The volumes that earlier placements have taken. By default, there are none. */
  ledger?: VolumeLedger | undefined;
  /** The reason why the task cannot run in a drill. */
  drillObstacle?: string | undefined;
  /** True if the task can start on its node although the node is drained. */
  ignoresDrain?: boolean;
  /** The nodes on which the task can start despite disk pressure. */
  ignoresPressureOn?: readonly string[];
  /** True if the task needs room for its expected size. Only hypothetical tasks do, because an estimate refuses no real one. */
  needsRoom?: boolean;
  /** True if the task needs a node whose CPUs are not saturated. Only hypothetical tasks do. */
  needsIdleCpu?: boolean;
  /** If set, the service's other tasks count with the peak of their start until they have finished it. */
  settledTasks?: SettledTasks | undefined;
  /** Why a recovery keeps the task from starting on any node. */
  hold?: string | undefined;
  /** The nodes that still have a deleted copy of one of the task's volumes. */
  deleting?: DeletingNodes | undefined;
  /** Returns the filters that follow from the task's local volumes and placement group. */
  setFilters?: (options: FilterOptions) => Filter[];
}>;

/** Returns the filters that apply to the task, in Swarm's order, which puts cheap filters first. */
export function filtersOf(task: Task, options: FilterOptions = {}): Filter[] {
  const claim = claimOf(task);
  const { constraints = [], platforms = [], maxReplicasPerNode = 0 } = task.spec?.placement ?? {};
  const { plugins = [], networkNeeds = [] } = options;
  const filters: Filter[] = options.ignoresDrain
    ? [upFilter]
    : [readyFilter, diskFilter(startsUnderPressure(task), options.ignoresPressureOn)];
  const { drillObstacle: obstacle, hold } = options;
  if (obstacle !== undefined)
    filters.unshift(rejectAll(`drill ${obstacle}`, { code: 'not-in-drill', obstacle }));
  if (hold !== undefined)
    filters.unshift(
      rejectAll('hold', hold === '' ? holdReason(hold) : { code: 'held-for-recovery' }),
    );
  if (claim.nanoCpus > 0 || claim.memoryBytes > 0) filters.push(resourceFilter(claim));
  for (const [kind, needed] of claim.generic) filters.push(genericFilter(kind, needed));
  for (const name of reservedNames(task)) filters.push(namedFilter(name));
  const drivers = plugins.filter((one) => !one.startsWith(CONFIG_NETWORK_PREFIX));
  if (drivers.length > 0) filters.push(pluginFilter(drivers));
  for (const one of plugins) if (!drivers.includes(one)) filters.push(configNetworkFilter(one));
  if (networkNeeds.length > 0) filters.push(networkFilter(networkNeeds));
  for (const feature of gatedFeatures()) {
    if (VERSION_GATES[feature].restrictsTask?.(task)) filters.push(featureFilter(feature));
  }
  if (constraints.length > 0) filters.push(constraintFilter(constraints));
  if (options.needsInbound) filters.push(inboundFilter(options.homeNodeId));
  filters.push(...inventoryFilters(task));
  if (platforms.length > 0) filters.push(platformFilter(platforms));
  for (const rule of options.neighbours ?? []) {
    filters.push(affinityFilter(rule, task.serviceId, options.seen ?? (() => [])));
  }
  if (claim.hostPorts.length > 0) filters.push(hostPortFilter(claim.hostPorts));
  if (maxReplicasPerNode > 0) filters.push(maxReplicasFilter(task.serviceId, maxReplicasPerNode));
  const ledger = options.ledger ?? (options.storage && new VolumeLedger(options.storage));
  if (ledger && clusterMounts(task.spec).length > 0) filters.push(volumeFilter(task, ledger));
  if (options.deleting !== undefined) filters.push(deletionFilter(options.deleting));
  if (options.needsRoom) filters.push(roomFilter(task, options.settledTasks));
  if (options.needsIdleCpu) filters.push(idleCpuFilter);
  if (options.setFilters !== undefined) filters.push(...options.setFilters(options));
  return filters;
}

function rejectAll(key: string, reason: Reason): Filter {
  return {
    key,
    isStatic: true,
    changes: false,
    passes: () => false,
    explain: () => reason,
    detail: () => reason,
  };
}

const readyFilter: Filter = {
  key: 'ready',
  isStatic: true,
  changes: false,
  passes: ({ node }) => takesNewTasks(node),
  explain: unmet('availability'),
  detail: ({ node }) => {
    if (node.status?.state !== NodeState.READY) return { code: 'node-unavailable', state: 'down' };
    if (isJoining(node))
      return { code: 'node-joining', problem: node.description?.joinProblem ?? '' };
    if (isCordoned(node)) return { code: 'node-unavailable', state: 'rebooting' };
    const isDrained = node.spec?.availability === NodeAvailability.DRAIN;
    return { code: 'node-unavailable', state: isDrained ? 'drained' : 'paused' };
  },
};

/**
 * Ignores the node's availability. A drained node needs its CSI node plugin to unmount volumes, and restarts a task whose
 * local volumes have not moved yet.
 */
const upFilter: Filter = {
  ...readyFilter,
  key: 'up',
  passes: ({ node }) => node.status?.state === NodeState.READY && !isJoining(node),
};

const idleCpuFilter: Filter = {
  key: 'idle cpu',
  isStatic: true,
  changes: false,
  passes: ({ node }) => !node.description?.isCpuSaturated,
  explain: unmet('resources'),
  detail: () => other('its CPUs are saturated'),
};

function diskFilter(yieldsToLocalData: boolean, exempt: readonly string[] = []): Filter {
  return {
    key: ['disk', ...exempt].join(' '),
    isStatic: true,
    changes: false,
    yieldsToLocalData,
    passes: ({ node }) => !node.description?.diskPressure || exempt.includes(node.id),
    explain: unmet('disk'),
    detail: ({ node }) => ({
      code: 'disk-pressure',
      pressure: node.description?.diskPressure ?? '',
    }),
  };
}

export function resourceFilter(claim: Pick<Claim, 'nanoCpus' | 'memoryBytes'>): Filter {
  const lacksCpu = ({ node, usage }: NodeInfo) =>
    claim.nanoCpus > nanoCpusOf(node.description) - usage.reservedNanoCpus;
  const lacksMemory = ({ node, usage }: NodeInfo) =>
    claim.memoryBytes > memoryBytesOf(node.description) - usage.reservedMemoryBytes;
  return {
    key: `resources ${claim.nanoCpus} ${claim.memoryBytes}`,
    isStatic: false,
    changes: true,
    passes: (seen) => !lacksCpu(seen) && !lacksMemory(seen),
    explain: unmet('resources'),
    detail: (seen) =>
      lacksCpu(seen)
        ? { code: 'insufficient-cpu', cpus: claim.nanoCpus / NANO_CPUS_PER_CPU }
        : { code: 'insufficient-memory', mebibytes: Math.ceil(claim.memoryBytes / MIB) },
  };
}

/** Each kind of generic resource has its own filter, so that the failure reason can name it. */
function genericFilter(kind: string, needed: number): Filter {
  const free = ({ node, usage }: NodeInfo) => {
    const has = new Map(genericUnits(node.description?.resources)).get(kind) ?? 0;
    return has - (usage.generic.get(kind) ?? 0);
  };
  return {
    key: `generic ${needed} ${kind}`,
    isStatic: false,
    changes: true,
    passes: (seen) => needed <= free(seen),
    explain: unmet('resources', kind),
    detail: (seen) => ({
      code: 'insufficient-generic',
      kind,
      needed,
      free: Math.max(0, free(seen)),
    }),
  };
}

/** Passes nodes that have the named resource (`kind=name`) and have not assigned it to another task. */
function namedFilter(name: string): Filter {
  const has = ({ node }: NodeInfo) =>
    node.description?.resources?.generic.some((resource) => nameKey(resource) === name) ?? false;
  return {
    key: `named ${name}`,
    isStatic: false,
    changes: true,
    passes: (seen) => has(seen) && !seen.usage.names.has(name),
    explain: unmet('resources', name),
    detail: (seen) => ({ code: 'resource-unavailable', name, isInUse: has(seen) }),
  };
}

/**
 * Passes nodes that have the plugins. A node that lists no plugin of a type also passes, because its plugins are
 * unknown.
 */
function pluginFilter(plugins: readonly string[]): Filter {
  const missing = ({ node }: NodeInfo): string | undefined => {
    const has = node.description?.plugins ?? [];
    return plugins.find((plugin) => {
      const type = plugin.slice(0, plugin.indexOf('/') + 1);
      // Nodes list a managed plugin with its tag, which a service can omit if it is `latest`.
      const isListed = has.includes(plugin) || has.includes(`${plugin}:latest`);
      return has.some((listed) => listed.startsWith(type)) && !isListed;
    });
  };
  return {
    key: `plugins ${JSON.stringify(plugins)}`,
    isStatic: true,
    changes: false,
    passes: (seen) => missing(seen) === undefined,
    explain: unmet('plugin'),
    detail: (seen) => ({ code: 'plugin-missing', plugin: missing(seen) ?? '' }),
  };
}

function configNetworkFilter(entry: string): Filter {
  const item = `config-only network ${entry.slice(CONFIG_NETWORK_PREFIX.length)}`;
  return {
    ...pluginFilter([entry]),
    explain: unmet('inventory', item),
    detail: () => ({ code: 'inventory-missing', item }),
  };
}

function networkFilter(needs: readonly NetworkCapability[]): Filter {
  return {
    key: `network ${needs.join()}`,
    isStatic: true,
    changes: false,
    passes: ({ node }) => needs.every((need) => node.description?.networkFeatures.includes(need)),
    explain: unmet('network'),
    detail: ({ node }) => other(missingCapability(node, needs) ?? ''),
  };
}

function inboundFilter(homeNodeId = ''): Filter {
  return {
    key: `inbound ${homeNodeId}`,
    isStatic: true,
    changes: false,
    yieldsToData: true,
    passes: ({ node }) => !isOutwardOnly(node) || node.id === homeNodeId,
    explain: unmet('inbound'),
    detail: () => ({ code: 'inbound-needed' }),
  };
}

function featureFilter(feature: Feature): Filter {
  return {
    key: `feature ${feature}`,
    isStatic: true,
    changes: false,
    passes: ({ node }) => supports(node.description?.features, feature),
    explain: unmet('version', VERSION_GATES[feature].since),
    detail: ({ node }) => other(unsupportedMessage(node, feature)),
  };
}

function constraintFilter(expressions: readonly string[]): Filter {
  const constraints = parsed(expressions);
  const failed = ({ node }: NodeInfo) =>
    constraints?.findIndex((constraint) => !meetsConstraint(constraint, node)) ?? 0;
  return {
    key: `constraints ${JSON.stringify(expressions)}`,
    isStatic: true,
    changes: false,
    passes: ({ node }) => constraints !== undefined && meetsConstraints(constraints, node),
    explain: unmet('constraint'),
    detail: (seen) => ({ code: 'constraint-unmet', constraint: expressions[failed(seen)] ?? '' }),
  };
}

/**
 * Returns undefined if a constraint is invalid, in which case no node matches. The control API normally rejects such
 * specs.
 */
function parsed(expressions: readonly string[]): Constraint[] | undefined {
  try {
    return parseConstraints(expressions);
  } catch {
    return undefined;
  }
}

function platformFilter(platforms: readonly Platform[]): Filter {
  const wanted = platforms.map(({ os, architecture }) => ({
    os: os.toLowerCase(),
    architecture: normalArchitecture(architecture),
  }));
  const list = wanted.map(({ os, architecture }) => `${os || 'any'}/${architecture || 'any'}`);
  return {
    key: `platforms ${JSON.stringify(wanted)}`,
    isStatic: true,
    changes: false,
    passes: ({ node }) => hasPlatform(node, platforms),
    explain: unmet('platform'),
    detail: () => ({ code: 'platform-unmet', platforms: list.join(' or ') }),
  };
}

/** Converts the kernel's name for an architecture to Go's name. */
function hostPortFilter(ports: readonly string[]): Filter {
  return {
    key: `ports ${ports.join()}`,
    isStatic: false,
    changes: true,
    passes: ({ usage }) => !ports.some((port) => isPortTaken(usage, port)),
    explain: unmet('host-port'),
    detail: ({ usage }) => ({
      code: 'port-in-use',
      port: ports.find((port) => isPortTaken(usage, port)) ?? '',
    }),
  };
}

function maxReplicasFilter(serviceId: string, limit: number): Filter {
  return {
    key: `replicas ${limit} ${serviceId}`,
    isStatic: false,
    changes: true,
    passes: ({ usage }) => (usage.tasksOfService.get(serviceId) ?? 0) < limit,
    explain: unmet('max-replicas'),
    detail: () => ({ code: 'max-replicas', limit }),
  };
}

/** Returns why the tasks of a held service wait. `hold` is `Service.hold.reason`. */
export function holdReason(hold: string): Reason {
  return hold === '' ? { code: 'held-after-restore' } : { code: 'held-for-recovery', hold };
}
