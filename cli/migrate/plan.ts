import type { ImageJson, NetworkJson } from '../../shared/docker/api/engine.ts';
import { isTask } from './convert-container.ts';
import { isBuiltIn } from './convert-network.ts';
import { isLocal, matchesReference, namesOf } from './image-names.ts';
import { containerMember, type Member, serviceMember } from './members.ts';
import { planGroups } from './plan-groups.ts';
import { planFile, planImage, planNetwork, planNode } from './plan-objects.ts';
import type { Item, Options, Plan } from './plan-types.ts';
import type { DockerSnapshot, ShoalSnapshot } from './snapshots.ts';
import { overlapping } from './written-data.ts';

/**
 * Decides which objects to migrate now, which must wait, and which cannot be migrated. Throws if `only` names a service
 * or container that Docker does not have.
 */
export function plan(old: DockerSnapshot, now: ShoalSnapshot, options: Options): Plan {
  const sharesHost = old.hostname === now.hostname;
  const sharesAnyHost = sharesHost || sharesNodes(old, now);
  const isAll = options.only.length === 0;
  const members = chosenMembers(old, now, options, sharesHost);
  const networks = chosenNetworks(old, now, members, isAll).map((one) =>
    planNetwork(one, old, now, sharesHost),
  );
  const files = (
    kind: 'config' | 'secret',
    theirs: DockerSnapshot['configs'],
    ours: DockerSnapshot['configs'],
  ) =>
    theirs
      .filter(({ Spec }) => isAll || members.some((one) => filesOf(one, kind).includes(Spec.Name)))
      .map((one) => planFile(kind, one, ours));
  const configs = now.isManager ? files('config', old.configs, now.configs) : [];
  const secrets = now.isManager ? files('secret', old.secrets, now.secrets) : [];
  const refused = [...networks, ...configs, ...secrets].filter(({ verdict }) => verdict === 'no');
  const needsNodes = now.isManager && (isAll || members.some(isPlacedByLabel));
  return {
    notes: notesOf(old, now, sharesAnyHost),
    nodes: needsNodes ? old.nodes.flatMap((one) => planNode(one, now) ?? []) : [],
    images: chosenImages(old, members, isAll).map((image) => planImage(image, now)),
    networks,
    configs,
    secrets,
    groups: planGroups(isAll, {
      members: members.map((one) => withCauses(one, refused)),
      old,
      now,
      options,
      sharesHost,
      sharesAnyHost,
    }),
  };
}

function chosenMembers(
  old: DockerSnapshot,
  now: ShoalSnapshot,
  options: Options,
  sharesHost: boolean,
): readonly Member[] {
  const services = now.isManager ? old.services : [];
  const containers = old.containers.filter((one) => !isTask(one));
  const all: Member[] = [
    ...services.map((one) => serviceMember(one, old, now, options)),
    ...containers.map((one) => containerMember(one, old, now, sharesHost)),
  ].map((one) => withLans(one, old));
  const { only } = options;
  const missing = only.filter((name) => !all.some(({ title }) => title === name));
  if (missing.length > 0) {
    throw new Error(`no such service or container in Docker: ${missing.join(', ')}`);
  }
  const chosen = only.length === 0 ? all : all.filter(({ title }) => only.includes(title));
  const written = chosen.flatMap(({ writes }) => writes);
  // Workloads that write the same data form one group.
  return chosen.map((one) => ({
    ...one,
    shares: [...one.shares, ...overlapping(one.writes, written).map(({ location }) => location)],
  }));
}

/**
 * Puts all services and containers on a macvlan or ipvlan network into one group. If both Docker and Shoal used the
 * network, they would assign the same addresses on one LAN.
 */
function withLans(member: Member, { networks }: DockerSnapshot): Member {
  const lans = networks
    .filter(
      ({ Name, Driver }) =>
        ['macvlan', 'ipvlan'].includes(Driver) && member.networks.includes(Name),
    )
    .map(({ Name }) => `network ${Name}`);
  return {
    ...member,
    shares: [...member.shares, ...lans],
    exclusive: [...member.exclusive, ...lans.map((lan) => `addresses on ${lan}`)],
    notes: [
      ...member.notes,
      ...lans.map((lan) => `migrate everything on ${lan} together to avoid address conflicts`),
    ],
  };
}

function chosenNetworks(
  old: DockerSnapshot,
  now: ShoalSnapshot,
  members: readonly Member[],
  isAll: boolean,
): readonly NetworkJson[] {
  const seesCluster = old.role === 'manager' && now.isManager;
  const chosen = old.networks.filter(
    (one) =>
      !one.ConfigOnly &&
      !isBuiltIn(one) &&
      (one.Scope === 'local' || seesCluster) &&
      (isAll || members.some(({ networks }) => networks.includes(one.Name))),
  );
  const isNeeded = (name: string) => chosen.some(({ ConfigFrom }) => ConfigFrom?.Network === name);
  const configs = old.networks.filter(
    ({ ConfigOnly, Name }) => ConfigOnly && (isAll || isNeeded(Name)),
  );
  return [...configs, ...chosen];
}

/**
 * Selects the images to copy: those that containers use, and those that no registry has. Other service images are
 * pulled on demand.
 */
function chosenImages(
  { images }: DockerSnapshot,
  members: readonly Member[],
  isAll: boolean,
): readonly ImageJson[] {
  return images.filter((image) => {
    const users = members.filter((one) => one.images.some((name) => matchesReference(image, name)));
    if (users.some(({ kind }) => kind === 'container')) return true;
    return isLocal(image) && (users.length > 0 || (isAll && namesOf(image).length > 0));
  });
}

/** Adds a problem to the service or container for each of its dependencies that cannot be migrated. */
function withCauses(member: Member, refused: readonly Item[]): Member {
  const needed = {
    network: member.networks,
    config: filesOf(member, 'config'),
    secret: filesOf(member, 'secret'),
  };
  const causes = refused.filter(({ kind, name }) =>
    needed[kind as keyof typeof needed].includes(name),
  );
  const reasons = causes.map(({ kind, name }) => `the required ${kind} ${name} cannot be migrated`);
  return { ...member, problems: [...member.problems, ...reasons] };
}

function isPlacedByLabel(member: Member): boolean {
  if (member.kind === 'container') return false;
  const { Placement } = member.old.Spec.TaskTemplate;
  return (Placement?.Constraints ?? []).some((constraint) => /^\s*node\.labels\./.test(constraint));
}

function filesOf(member: Member, kind: 'config' | 'secret'): string[] {
  if (member.kind === 'container') return [];
  const { Secrets, Configs } = member.old.Spec.TaskTemplate.ContainerSpec ?? {};
  return kind === 'secret'
    ? (Secrets ?? []).map(({ SecretName = '' }) => SecretName)
    : (Configs ?? []).map(({ ConfigName = '' }) => ConfigName);
}

function sharesNodes(old: DockerSnapshot, now: ShoalSnapshot): boolean {
  const addressesOf = (snapshot: Pick<DockerSnapshot, 'nodes'>) =>
    snapshot.nodes.flatMap(({ Description, Status, ManagerStatus }) => [
      Description.Hostname ?? '',
      Status.Addr ?? '',
      (ManagerStatus?.Addr ?? '').replace(/:\d+$/, ''),
    ]);
  const ours = new Set(addressesOf(now));
  return addressesOf(old).some(
    (address) => !['', '0.0.0.0'].includes(address) && ours.has(address),
  );
}

function notesOf(
  { role }: DockerSnapshot,
  { isManager }: ShoalSnapshot,
  sharesAnyHost: boolean,
): string[] {
  return [
    ...(role === 'worker'
      ? [
          'This host is a Docker Swarm worker. To migrate services, networks, configs, secrets and node labels, run this command on a manager.',
        ]
      : []),
    ...(role === 'manager' && !isManager
      ? [
          'This host is not a Shoal manager, so services, networks, configs, secrets and node labels are not migrated yet.',
        ]
      : []),
    ...(role === 'manager' && isManager && sharesAnyHost
      ? [
          'Docker Swarm and Shoal share hosts. Only one of them can serve a published port at a time.',
        ]
      : []),
  ];
}
