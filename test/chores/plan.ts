// Draws everything that a seed does. The result does not depend on what happens on the hosts.

import { SeededRandom } from '../sim/random.ts';
import { HOST_CHORES, type HostChoreName } from './host-chores.ts';
import { APPLICATIONS, DATABASES, type Image } from './images.ts';
import { PLACES, type PlaceName, ROW_FILES } from './places.ts';
import {
  CONTAINER_FILES,
  exampleProject,
  type Mount,
  type Project,
  type Service,
} from './project.ts';
import { drawProjectChore, MAX_REPLICAS, type ProjectChore } from './project-chores.ts';
import { drawRestart, type Restart } from './restarts.ts';

/** The number of consecutive seeds that have the same host chores, and can therefore share a cluster at the same time. */
export const GROUP_SIZE = 10;

/** The places of a database's data directory, besides its image's volume. A repeated entry is more likely. */
const DATABASE_PLACES: readonly PlaceName[] = [
  'named',
  'named',
  'hostPath',
  'hostPath',
  'missingBind',
  'emptyBind',
  'anonymous',
];
const APPLICATION_PLACES: readonly PlaceName[] = [
  ...DATABASE_PLACES,
  'named',
  'filledBind',
  'filledBind',
];

/** The step that follows the project's chore in a round. It is the same for all seeds, because those of a group wait for each other. */
const RESTARTS: Readonly<Record<number, Restart['kind']>> = {
  2: 'crash',
  4: 'restart',
  6: 'crash',
};
/** Selects the second random stream, which draws restarts, planned reboots and writes outside of mounts. */
const SECOND_STREAM = 42_000_000;

/** One row that a replica appends to a file. `replica` is the index among the service's replicas, ordered by their numbers. */
export type Write = Readonly<{ service: string; replica: number; mount: Mount; file: string }>;

/** The hosts in `planned` are rebooted by `shoal cluster reboot`. */
export type HostRound = Readonly<{
  chore: HostChoreName;
  hosts: readonly string[];
  planned: readonly string[];
}>;

/** A crash or a restart, with the writes just before it. */
export type RestartStep = Readonly<{ writes: readonly Write[]; restart: Restart }>;

/** A host chore, or a chore of the project. The writes come just before the chore, and again while a host is away. */
export type Round = Readonly<{ writes: readonly Write[] }> &
  (HostRound | Readonly<{ chore?: never; own: ProjectChore; next?: RestartStep }>);

export type Plan = Readonly<{ seed: number; project: Project; rounds: readonly Round[] }>;

export const groupOf = (seed: number): number => Math.floor(seed / GROUP_SIZE);

export function drawPlan(seed: number): Plan {
  const random = new SeededRandom(seed);
  const stack = `seed${seed}`;
  // The example publishes a port, so a group can run it only once.
  const isExample = seed % GROUP_SIZE === GROUP_SIZE - 1;
  const first = isExample ? exampleProject(stack) : drawProject(random, stack);
  let project = first;
  const second = new SeededRandom(seed + SECOND_STREAM);
  // Files in a container change how a task moves, so some services must have none.
  const writers = first.services.filter(() => second.chance(0.5)).map(({ name }) => name);
  const writesOf = (stream: SeededRandom) => [
    ...drawWrites(stream, project),
    ...drawContainerWrites(second, project, writers),
  ];
  const rounds = scheduleOf(groupOf(seed)).map((hostRound, index): Round => {
    const writes = writesOf(random);
    if (hostRound !== undefined) return { writes, ...hostRound };
    const own = drawProjectChore(random, project);
    project = own.project;
    const kind = RESTARTS[index];
    if (kind === undefined) return { writes, own };
    return {
      writes,
      own,
      next: { writes: writesOf(second), restart: drawRestart(second, project, kind) },
    };
  });
  return { seed, project: first, rounds };
}

/** Returns every host chore once, in random order. In the rounds before, between and after them, each seed has its own chore. */
export function scheduleOf(group: number): (HostRound | undefined)[] {
  const random = new SeededRandom(~group);
  const chores = random.shuffled(Object.keys(HOST_CHORES) as HostChoreName[]);
  const second = new SeededRandom(~(group + SECOND_STREAM));
  const rounds = chores.map((chore) => {
    const hosts = random.shuffled(['h1', 'h2', 'h3']);
    return { chore, hosts, planned: hosts.filter(() => chore === 'reboot' && second.chance(0.5)) };
  });
  return [undefined, ...rounds.flatMap((round) => [round, undefined])];
}

function drawProject(random: SeededRandom, stack: string): Project {
  const services: Service[] = [];
  if (random.chance(0.7)) services.push(drawDatabase(random));
  services.push(drawApplication(random, 'web', services));
  if (random.chance(0.6)) services.push(drawApplication(random, 'worker', services));
  return { stack, isExample: false, restart: random.pick(['always', 'unless-stopped']), services };
}

function drawDatabase(random: SeededRandom): Service {
  const service = serviceOf('db', random.pick(DATABASES));
  if (random.chance(0.3)) return service;
  const place = random.pick(DATABASE_PLACES);
  return {
    ...service,
    mounts: service.mounts.map(({ target }) => ({ place, storage: 'dbdata', target })),
  };
}

function drawApplication(random: SeededRandom, name: string, others: readonly Service[]): Service {
  const service = serviceOf(name, random.pick(APPLICATIONS));
  const own = Array.from({ length: random.pick([0, 1, 1, 1, 2]) }, (_, index): Mount => {
    const storage = `${name}-files${index + 1}`;
    return { place: random.pick(APPLICATION_PLACES), storage, target: `/app/${storage}` };
  });
  const shared = others.flatMap((other) =>
    other.mounts.flatMap(({ place, storage, isReadOnly }): Mount[] => {
      // Only a backup tool would mount a database's files.
      const isDatabase = !other.isScalable;
      if (!PLACES[place].isShared || isReadOnly || !random.chance(isDatabase ? 0.1 : 0.6))
        return [];
      const mount = { place, storage, target: `/app/${storage}` };
      return [isDatabase || random.chance(0.35) ? { ...mount, isReadOnly: true } : mount];
    }),
  );
  const mounts = [...service.mounts, ...own, ...shared].map(
    (mount): Mount => (random.chance(0.15) ? { ...mount, isUnused: true } : mount),
  );
  const replicas = random.chance(0.6) ? 1 : random.between(2, MAX_REPLICAS);
  return { ...service, mounts, replicas, isScalable: true, declaresReplicas: replicas > 1 };
}

function serviceOf(name: string, image: Image): Service {
  const mounts = image.volume ? [{ ...image.volume, storage: `${name}-image` }] : [];
  const version = { of: image, tag: image.tags[0] };
  return { name, image: version, replicas: 1, isScalable: false, revision: 1, mounts };
}

function drawWrites(random: SeededRandom, { services }: Project): Write[] {
  const possible = services.flatMap(({ name: service, replicas, mounts }) =>
    mounts
      .filter(({ isReadOnly, isUnused }) => !isReadOnly && !isUnused)
      .flatMap((mount) =>
        Array.from({ length: replicas }, (_, replica) => ({ service, replica, mount })),
      ),
  );
  const writes = random
    .shuffled(possible)
    .filter(({ service }) => service === 'db' || random.chance(0.7))
    .map((write) => ({ ...write, file: random.pick(ROW_FILES) }));
  // Shoal cannot merge two copies that get their first write at the same time.
  return writes.filter(
    ({ mount }, index) =>
      !PLACES[mount.place].isSharedLate ||
      index === writes.findIndex((other) => other.mount.storage === mount.storage),
  );
}

function drawContainerWrites(
  random: SeededRandom,
  { services }: Project,
  writers: readonly string[],
): Write[] {
  return services
    .filter(({ name }) => writers.includes(name))
    .flatMap(({ name: service, replicas }) =>
      Array.from({ length: replicas }, (_, replica) => ({ service, replica })),
    )
    .filter(() => random.chance(0.7))
    .map((write) => ({ ...write, mount: CONTAINER_FILES, file: random.pick(ROW_FILES) }));
}
