// Generates random nodes and services. Few nodes have an SSD and many services require one, so tasks compete for
// capacity.
import {
  Node,
  NodeRole,
  NodeState,
  Resources,
  ServiceSpec,
  TaskSpec,
  UpdateConfig,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type { RaftMember } from '../../../shared/gen/shoal/v1/peer.ts';
import { FEATURES } from '../../../shared/version-gates/table.ts';
import type { SeededRandom } from '../random.ts';

const GIB = 1024 ** 3;
const SECOND_NS = 1e9;
const SSD = 'node.labels.disk==ssd';
export const ZONES = ['a', 'a', 'b', 'c'];
export const DEADLINE_MS = 20_000;
export const NETWORK = 'back';

/** Each run starts by creating services of these kinds, in this order. */
export const KINDS = ['web', 'cron', 'job', 'global', 'db', 'even', 'web', 'web'] as const;
type Kind = (typeof KINDS)[number];
type Labels = Record<string, string>;

/** Returns a node's hostname, which is also its id. */
export function hostName(index: number): string {
  return `h${index + 1}`;
}

/** Returns one of `count` nodes, of which about ten have an SSD. */
export function randomNode(
  random: SeededRandom,
  index: number,
  count: number,
  member?: RaftMember,
): Node {
  const id = hostName(index);
  const role = member === undefined ? NodeRole.WORKER : NodeRole.MANAGER;
  const labels = {
    zone: random.pick(ZONES),
    disk: index % Math.ceil(count / 10) === 0 ? 'ssd' : 'hdd',
  };
  const gpus = index % 15 === 0 ? ['gpu0', 'gpu1'] : [];
  return Node.fromPartial({
    id,
    spec: { role, labels },
    certificateRole: role,
    status: { state: NodeState.UNKNOWN },
    ...(member && { managerStatus: member }),
    description: {
      hostname: id,
      platform: { architecture: 'x86_64', os: 'linux' },
      resources: {
        nanoCpus: random.pick([2, 4]) * 1e9,
        memoryBytes: random.pick([4, 8]) * GIB,
        generic: gpus.map((value) => ({ kind: 'gpu', value: { $case: 'named', value } })),
      },
      dataPathAddress: `192.0.2.${index + 1}`,
      overlayMtu: 1450,
      features: [...FEATURES],
    },
  });
}

/** `others` lists the services to which the new service can have an affinity or anti-affinity. */
export function randomService(
  random: SeededRandom,
  kind: Kind,
  name: string,
  others: readonly string[],
): ServiceSpec {
  const mode = randomMode(random, kind);
  const isRolled = kind !== 'job' && kind !== 'cron';
  const update = randomUpdate(random, kind, 'rollback');
  const rollback = {
    ...randomUpdate(random, kind, 'pause'),
    ...(random.chance(0.6) && { order: update.order }),
  };
  const hostPort = { publishMode: 'host', publishedPort: random.pick([8080, 8081]) };
  const port = { targetPort: 80, protocol: 'tcp', ...(random.chance(0.8) && hostPort) };
  return ServiceSpec.fromPartial({
    name,
    mode,
    labels: randomLabels(random, kind, [name, ...others]),
    task: randomTask(random, kind, mode.$case.startsWith('global')),
    ...(isRolled && { update, rollback }),
    ...(isRolled && kind !== 'even' && random.chance(0.25) && { endpoint: { ports: [port] } }),
  });
}

export function randomReplicas(random: SeededRandom): number {
  return random.between(0, random.pick([4, 12, 30]));
}

export function randomConstraints(random: SeededRandom): string[] {
  return random.pick([[], [SSD], [SSD], [SSD, 'node.labels.zone!=c'], ['node.labels.zone==b']]);
}

function randomMode(random: SeededRandom, kind: Kind): NonNullable<ServiceSpec['mode']> {
  if (kind === 'global') return { $case: 'global', value: {} };
  if (kind !== 'job' && kind !== 'cron') {
    const replicas = kind === 'even' ? random.between(12, 24) : 1 + randomReplicas(random);
    return { $case: 'replicated', value: { replicas } };
  }
  if (random.chance(0.25)) return { $case: 'globalJob', value: {} };
  const maxConcurrent = random.between(1, 5);
  const totalCompletions = random.between(maxConcurrent, 4 * maxConcurrent);
  return { $case: 'replicatedJob', value: { maxConcurrent, totalCompletions } };
}

export function randomResources(random: SeededRandom): { reservations: Resources } {
  const reservations = {
    nanoCpus: random.pick([0, 0.25, 0.5, 1]) * 1e9,
    memoryBytes: random.pick([0, 0.5, 1, 3]) * GIB,
    generic: random.chance(0.1)
      ? [{ kind: 'gpu', value: { $case: 'discrete' as const, value: 1 } }]
      : [],
  };
  return { reservations: Resources.fromPartial(reservations) };
}

function randomTask(random: SeededRandom, kind: Kind, isGlobal: boolean): TaskSpec {
  return TaskSpec.fromPartial({
    container: { image: 'good:0' },
    ...(random.chance(kind === 'even' ? 0.2 : 0.7) && { resources: randomResources(random) }),
    ...(random.chance(0.3) && { restart: { delayNs: 5 * SECOND_NS } }),
    networks: !isGlobal && random.chance(0.2) ? [{ target: NETWORK }] : [],
    placement: {
      constraints: kind === 'even' ? [SSD] : randomConstraints(random),
      spreadOver: !isGlobal && random.chance(0.3) ? ['node.labels.zone'] : [],
      maxReplicasPerNode: kind === 'web' ? random.pick([0, 0, 0, 1, 2]) : 0,
    },
  });
}

function randomUpdate(random: SeededRandom, kind: Kind, onFailure: string): UpdateConfig {
  return UpdateConfig.fromPartial({
    parallelism: random.pick(kind === 'global' ? [0, 10, 25] : [0, 1, 2, 5]),
    delayNs: random.pick([0, 0, 1]) * SECOND_NS,
    failureAction: random.pick(['pause', 'continue', onFailure]),
    order: kind === 'db' ? 'stop-first' : random.pick(['stop-first', 'start-first']),
  });
}

function randomLabels(random: SeededRandom, kind: Kind, names: readonly string[]): Labels {
  const labels: Labels = {};
  const maybe = (ratio: number, key: string, ...values: string[]) => {
    if (random.chance(ratio)) labels[key] = random.pick(values);
  };
  maybe(0.35, 'shoal.place-priority', '-5', '5', '10');
  maybe(0.15, 'shoal.partition', 'replace-after 20s');
  if (kind === 'cron') {
    maybe(1, 'cron.schedule', '* * * * *');
    maybe(1, 'cron.concurrency', 'allow', 'forbid', 'replace');
  }
  if (kind === 'cron' || kind === 'job') {
    maybe(0.2, 'shoal.partition', 'stop-after 10s');
    return labels;
  }
  maybe(0.25, 'shoal.update-canary', '1', '2');
  maybe(0.25, 'shoal.update-deadline', `${DEADLINE_MS}ms`);
  if (kind === 'global') return labels;
  if (kind === 'db') maybe(1, 'shoal.partition', 'stop-after 10s');
  if (kind === 'even' || random.chance(0.3)) {
    maybe(1, 'shoal.rebalance-after', '5s', '10s');
    maybe(1, 'shoal.rebalance-budget', '3', '1000', '1000');
  } else maybe(0.15, 'shoal.place-order', 'pack');
  if (kind === 'even') return labels;
  const neighbours = names.flatMap((name) => [name, name, `${name} by node.labels.zone`]);
  maybe(0.15, 'shoal.place-near', ...neighbours);
  maybe(0.15, 'shoal.place-apart', ...neighbours);
  return labels;
}
