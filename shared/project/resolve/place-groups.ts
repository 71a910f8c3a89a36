// Finds the services of a stack that must run on one node, and labels them for the scheduler.

import type { MountJson, ServiceSpecJson } from '../../docker/api/service-spec.ts';
import type { NodeJson } from '../../docker/api/swarm.ts';
import { NANO_CPUS_PER_CPU } from '../../docker/units.ts';
import { PLACE_GROUP_LABEL, PLACE_GROUP_RESERVE_LABEL } from '../../labels/names.ts';
import { meetsConstraints, NODE_ROLES, parseConstraints } from '../../model/service/constraint.ts';
import { isWithin } from '../../model/volume/bind-paths.ts';
import { isSystemPath } from '../../model/volume/classify.ts';
import { printable } from '../../text/text.ts';
import { hasOneNode } from '../compose/one-task.ts';
import { PlaceError } from '../compose/reader.ts';
import { ANY_NODE, SINGLE_NODE_KEY, singleNodeOf } from '../compose/single-node.ts';
import { mountsOf } from './bind-records.ts';
import { constraintsOf, withConstraints } from './replace-binds.ts';
import type { SummaryLine } from './summary-line.ts';

export type GroupInputs = Readonly<{
  stack: string;
  services: readonly ServiceSpecJson[];
  live: readonly ServiceSpecJson[];
  /** Maps a service to the service whose network namespace it joins. */
  joins: ReadonlyMap<string, string>;
  /** Reports whether a service keeps the Swarm meaning, and therefore its placement. */
  isHeld: (service: string) => boolean;
  /** Returns the name of a volume in messages. */
  describe: (volume: string) => string;
}>;

/** Services that are connected by the things that they share. */
export type Sharing = Readonly<{ members: readonly ServiceSpecJson[]; shared: readonly Shared[] }>;
/** `volume` is set if the shared thing is a volume. */
type Shared = Readonly<{ text: string; volume?: string }>;
export type Separate = Sharing & Readonly<{ obstacle: string }>;

/**
 * Returns the sets of services that share storage or a network namespace, directly or through other services. A set has
 * a single member only if the tasks of that service share storage with each other.
 */
export function sharingOf({ services, joins, describe }: GroupInputs): Sharing[] {
  if (isSingleGroup(services)) return [{ members: services, shared: [] }];
  const sharedBy = (a: ServiceSpecJson, b: ServiceSpecJson): Shared[] => [
    ...mountsOf(a).flatMap((one) => mountsOf(b).flatMap((other) => storage(one, other, describe))),
    ...(joins.get(a.Name) === b.Name || joins.get(b.Name) === a.Name
      ? [{ text: 'a network namespace' }]
      : []),
  ];
  const open = new Set(services);
  const result: Sharing[] = [];
  for (const first of open) {
    const members = new Set([first]);
    const shared = new Map<string, Shared>();
    for (const member of members) {
      open.delete(member);
      for (const other of open) {
        const things = sharedBy(member, other);
        if (things.length > 0) members.add(other);
        for (const thing of things) shared.set(thing.text, thing);
      }
      if (hasOneNode(member)) continue;
      for (const mount of mountsOf(member).filter(({ ReadOnly }) => !ReadOnly))
        for (const thing of storage(mount, mount, describe)) shared.set(thing.text, thing);
    }
    if (shared.size > 0)
      result.push({
        members: services.filter((each) => members.has(each)),
        shared: [...shared.values()],
      });
  }
  return result;
}

const isSingleGroup = (services: readonly ServiceSpecJson[]): boolean =>
  services.every((spec) => singleNodeOf(spec) === ANY_NODE);

/** Returns the host name that `x-single-node` specifies, if any. */
export function namedNodeOf(services: readonly ServiceSpecJson[]): string | undefined {
  return services.map(singleNodeOf).find((node) => node !== undefined && node !== ANY_NODE);
}

/** Throws PlaceError if a service cannot run on the node that `x-single-node` names. Its tasks would stop, and not start again. */
export function checkNamedNode(
  services: readonly ServiceSpecJson[],
  nodes: readonly NodeJson[],
): void {
  const name = namedNodeOf(services);
  if (name === undefined) return;
  const named = eligible([`node.hostname==${name}`], nodes);
  if (named.length !== 1) {
    const text = `expected true or the host name of exactly one node, not "${name}": see "shoal node ls"`;
    throw new PlaceError(SINGLE_NODE_KEY, text);
  }
  const unfit = services.find((spec) => eligible(constraintsOf(spec), named).length === 0);
  if (unfit === undefined) return;
  const text = `${name} does not satisfy the constraints or lacks the bind sources of ${unfit.Name}`;
  throw new PlaceError(SINGLE_NODE_KEY, text);
}

function storage(a: MountJson, b: MountJson, describe: GroupInputs['describe']): Shared[] {
  const [one = '', other = ''] = [a.Source, b.Source];
  if (a.Type !== b.Type || one === '' || `${one}${other}`.includes('{{')) return [];
  if (a.Type === 'volume')
    return one === other && isNodeLocal(a) ? [{ text: describe(one), volume: one }] : [];
  if (a.Type !== 'bind' || (a.ReadOnly && b.ReadOnly) || [one, other].some(isSystemPath)) return [];
  return isWithin(one, other) ? [{ text: one }] : isWithin(other, one) ? [{ text: other }] : [];
}

function isNodeLocal({ VolumeOptions }: MountJson): boolean {
  const { Name = 'local', Options = {} } = VolumeOptions?.DriverConfig ?? {};
  const isNetworked = !['', 'none', 'bind', 'tmpfs'].includes(Options.type ?? '');
  return Name === 'local' && !isNetworked;
}

/**
 * Returns the services with the labels and constraints of their groups. `summary` describes the groups, and `separate`
 * has the sets that cannot be a group.
 */
export function withGroups(
  inputs: GroupInputs,
  sets: readonly Sharing[],
  nodes: readonly NodeJson[],
) {
  const grouped = new Map<string, ServiceSpecJson>();
  const names = new Set<string>();
  const [summary, separate]: [SummaryLine[], Separate[]] = [[], []];
  for (const { members, shared } of sets) {
    const obstacle = obstacleTo(members, inputs, nodes);
    if (obstacle !== undefined) {
      if (isSingleGroup(members)) throw new PlaceError(SINGLE_NODE_KEY, obstacle);
      if (isOnOneNode(members, nodes)) continue;
      separate.push({ members, shared, obstacle });
      continue;
    }
    const name = groupName(members, inputs, names);
    names.add(name);
    const reserve = reservationOf(members);
    for (const spec of members) {
      const Labels = {
        ...(reserve !== '' && { [PLACE_GROUP_RESERVE_LABEL]: reserve }),
        ...spec.Labels,
        [PLACE_GROUP_LABEL]: name,
      };
      grouped.set(spec.Name, withConstraints({ ...spec, Labels }, members.flatMap(constraintsOf)));
    }
    const reason = isSingleGroup(members)
      ? `the file sets ${SINGLE_NODE_KEY}`
      : `they share ${textOf(shared)}`;
    const isDeployed = members.every((member) =>
      inputs.live.some(
        ({ Name, Labels }) => Name === member.Name && Labels?.[PLACE_GROUP_LABEL] === name,
      ),
    );
    const text = `services ${namesOf(members)} run on one node, because ${reason}`;
    summary.push({ text, isDeployed });
  }
  return {
    services: inputs.services.map((spec) => grouped.get(spec.Name) ?? spec),
    summary,
    separate,
  };
}

/** Describes the storage of which each node has its own copy. All users of a `replicated` volume run on its primary. */
export function separateCopyNotes(
  separate: readonly Separate[],
  replicated: ReadonlySet<string>,
): string[] {
  return separate.flatMap(({ members, shared, obstacle }) => {
    const local = shared.filter(({ volume = '' }) => !replicated.has(volume));
    if (local.length === 0) return [];
    return printable(
      `${namesOf(members)}: each node has its own copy of ${textOf(local)}, because ${obstacle}`,
    );
  });
}

const namesOf = (specs: readonly ServiceSpecJson[]) => specs.map(({ Name }) => Name).join(', ');
const textOf = (shared: readonly Shared[]) => shared.map(({ text }) => text).join(', ');

function obstacleTo(
  members: readonly ServiceSpecJson[],
  { isHeld }: GroupInputs,
  nodes: readonly NodeJson[],
): string | undefined {
  const spread = members.find((spec) => !hasOneNode(spec));
  if (spread !== undefined) return `${spread.Name} can have tasks on several nodes`;
  const held = members.find(({ Name }) => isHeld(Name));
  if (held !== undefined && !isSingleGroup(members))
    return `${held.Name} keeps its placement until you use --accept-changes`;
  if (new Set(members.flatMap(({ Labels }) => Labels?.[PLACE_GROUP_LABEL] ?? [])).size > 1)
    return `they have different values of ${PLACE_GROUP_LABEL}`;
  const all = new Set(members.flatMap(constraintsOf));
  const isOwnOfOne = members.some((spec) => new Set(constraintsOf(spec)).size === all.size);
  return isOwnOfOne || eligible([...all], nodes).length > 0
    ? undefined
    : 'no node satisfies the constraints and has the bind sources of all these services';
}

/** Reports whether the constraints of the services restrict all of their tasks to the same node. */
function isOnOneNode(members: readonly ServiceSpecJson[], nodes: readonly NodeJson[]): boolean {
  if (members.some((spec) => constraintsOf(spec).length === 0)) return false;
  const candidates = members.map((spec) => eligible(constraintsOf(spec), nodes));
  return candidates.every((found) => found.length === 1 && found[0] === candidates[0]?.[0]);
}

export function eligible(expressions: readonly string[], nodes: readonly NodeJson[]): NodeJson[] {
  const constraints = parseConstraints(expressions);
  return nodes.filter(({ ID, Spec, Description, Status }) => {
    const { Hostname: hostname = '', Platform, Engine } = Description;
    const node = {
      id: ID,
      spec: { labels: { ...Spec.Labels } },
      description: {
        hostname,
        platform: { os: Platform?.OS ?? '', architecture: Platform?.Architecture ?? '' },
        engineLabels: { ...Engine?.Labels },
      },
      status: { address: Status.Addr ?? '' },
      certificateRole: NODE_ROLES[Spec.Role === 'manager' ? 'manager' : 'worker'],
    };
    return meetsConstraints(constraints, node);
  });
}

/** Prefers the name in the file, and then the deployed name, so that a new member joins the existing group. */
function groupName(
  members: readonly ServiceSpecJson[],
  { stack, live }: GroupInputs,
  taken: ReadonlySet<string>,
): string {
  const labelsOf = (specs: readonly ServiceSpecJson[]) =>
    specs.flatMap(({ Labels }) => Labels?.[PLACE_GROUP_LABEL] ?? []);
  const names = members.map(({ Name }) => Name);
  const deployed = labelsOf(live.filter(({ Name }) => names.includes(Name))).sort();
  const derived = names.map((name) => name.slice(stack.length + 1)).sort();
  const free = [...deployed, ...derived].find((name) => !taken.has(name));
  return labelsOf(members)[0] ?? free ?? `${derived[0]}-${taken.size}`;
}

function reservationOf(members: readonly ServiceSpecJson[]): string {
  const total = (key: 'NanoCPUs' | 'MemoryBytes') =>
    members.reduce(
      (sum, { TaskTemplate }) => sum + (TaskTemplate.Resources?.Reservations?.[key] ?? 0),
      0,
    );
  const [cpus, memory] = [total('NanoCPUs') / NANO_CPUS_PER_CPU, total('MemoryBytes')];
  return [...(cpus > 0 ? [`cpus=${cpus}`] : []), ...(memory > 0 ? [`memory=${memory}`] : [])].join(
    ',',
  );
}
