// Labels the services of a stack that must run on one node for the scheduler.

import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';
import type { NodeJson } from '../../docker/api/swarm.ts';
import { NANO_CPUS_PER_CPU } from '../../docker/units.ts';
import { PLACE_GROUP_LABEL, PLACE_GROUP_RESERVE_LABEL } from '../../labels/names.ts';
import { meetsConstraints, NODE_ROLES, parseConstraints } from '../../model/service/constraint.ts';
import { printable } from '../../text/text.ts';
import { canRunOnOneNode } from '../compose/one-task.ts';
import { PlaceError } from '../compose/reader.ts';
import { ANY_NODE, SINGLE_NODE_KEY, singleNodeOf } from '../compose/single-node.ts';
import { constraintsOf, withConstraints } from './replace-binds.ts';
import { isDeployedApart, isSingleGroup, type Sharing, type SharingInputs } from './sharing.ts';
import type { SummaryLine } from './summary-line.ts';

export type GroupInputs = SharingInputs &
  Readonly<{
    stack: string;
    /** Reports whether a service keeps the Swarm meaning, and therefore its placement. */
    isHeld: (service: string) => boolean;
  }>;

export type Separate = Sharing & Readonly<{ obstacle: string }>;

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
  for (const set of sets) {
    const { members, shared } = set;
    const obstacle = obstacleTo(set, inputs, nodes);
    if (obstacle !== undefined) {
      if (isSingleGroup(members)) throw new PlaceError(SINGLE_NODE_KEY, obstacle);
      if (nodes.length === 1 || isOnOneNode(members, nodes)) continue;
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
  const services = inputs.services.map((spec) => grouped.get(spec.Name) ?? spec);
  return { services, summary: [...summary, ...leavingLines(services, inputs)], separate };
}

/** Names the services that leave their placement group. */
function leavingLines(services: readonly ServiceSpecJson[], { live }: GroupInputs): SummaryLine[] {
  const isMember = ({ Labels = {} }: ServiceSpecJson) => PLACE_GROUP_LABEL in Labels;
  const leaving = services.filter(
    (spec) => !isMember(spec) && live.some((one) => one.Name === spec.Name && isMember(one)),
  );
  if (leaving.length === 0) return [];
  const text = `${namesOf(leaving)} ${leaving.length === 1 ? 'leaves its' : 'leave their'} placement group, and can run on any node that has ${leaving.length === 1 ? 'its' : 'their'} data`;
  return [{ text }];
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
const textOf = (shared: Sharing['shared']) => shared.map(({ text }) => text).join(', ');

function obstacleTo(
  set: Sharing,
  inputs: GroupInputs,
  nodes: readonly NodeJson[],
): string | undefined {
  const [{ members }, { isHeld }] = [set, inputs];
  const spread = members.find((spec) => !canRunOnOneNode(spec));
  if (spread !== undefined) return `${spread.Name} can have tasks on several nodes`;
  const held = members.find(({ Name }) => isHeld(Name));
  if (held !== undefined && !isSingleGroup(members))
    return `${held.Name} keeps its placement until you use --accept-changes`;
  if (isDeployedApart(set, inputs))
    return 'they were deployed that way. To continue with one copy, add "x-copies: one" to a volume that they share';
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
