import { ANONYMOUS_VOLUME_LABEL, MIGRATE_STARTS_LABEL } from '../../shared/labels/names.ts';
import { keepingVolumePolicy, withVolumePolicy } from '../../shared/project/steps/volume-policy.ts';
import { groupsOf } from './groups.ts';
import { type ContainerMember, type Member, type ServiceMember, targetState } from './members.ts';
import {
  acceptsVolumes,
  type ContainerJob,
  type Group,
  type Item,
  type ServiceJob,
} from './plan-types.ts';
import { type Block, blockedVolumes, type Context, planVolume } from './plan-volumes.ts';

export type MemberContext = Context &
  Readonly<{
    /** Whether this host runs both Docker and Shoal. */
    sharesHost: boolean;
    /** Whether at least one host runs both Docker and Shoal. */
    sharesAnyHost: boolean;
  }>;

/**
 * Plans the migration of volumes and of the services and containers that use them, in groups that must move together.
 */
export function planGroups(isAll: boolean, shared: Omit<MemberContext, 'stopping'>): Group[] {
  const { old, options, now, members } = shared;
  let stopping: ReadonlySet<string> = new Set(
    members
      .filter((one) => options.stopOld && one.runs && one.problems.length === 0)
      .filter((one) => targetState(one, now) !== 'foreign' && !waitsForHosts(one, shared))
      .map(({ name }) => name),
  );
  // A service or container that keeps running in Docker still uses its volumes, which can block the migration of
  // others. Iterate until the set of blocked volumes is stable.
  const blocked = new Map<string, Block>();
  for (let before = -1; before !== stopping.size; ) {
    before = stopping.size;
    for (const [name, block] of blockedVolumes({ ...shared, stopping })) {
      if (!blocked.has(name)) blocked.set(name, block);
    }
    const held = members.filter((one) => one.volumes.some((name) => blocked.has(name)));
    stopping = new Set([...stopping].filter((name) => !held.some((one) => one.name === name)));
  }
  const context: MemberContext = { ...shared, stopping };
  const volumes = old.volumes
    .filter(({ Name, Labels }) => {
      const isAnonymous = /^[0-9a-f]{64}$/.test(Name) || Labels?.[ANONYMOUS_VOLUME_LABEL] === '';
      return (isAll && !isAnonymous) || members.some((one) => one.volumes.includes(Name));
    })
    .map((volume) => planVolume(volume, context, blocked.get(volume.Name)));
  const groups = groupsOf(members).map((group): Group => {
    const names = new Set(group.flatMap((one) => one.volumes));
    const own = volumes.filter(({ name }) => names.has(name));
    const waiting = new Set(
      own.filter(({ verdict }) => verdict === 'wait').map(({ name }) => name),
    );
    return {
      volumes: own,
      services: group.flatMap((one) =>
        one.kind === 'service' ? [planService(one, waiting, context)] : [],
      ),
      containers: group.flatMap((one) =>
        one.kind === 'container' ? [planContainer(one, waiting, context)] : [],
      ),
    };
  });
  const used = new Set(members.flatMap((one) => one.volumes));
  const others = volumes.filter(({ name }) => !used.has(name));
  return [...others.map((one) => ({ volumes: [one], services: [], containers: [] })), ...groups];
}

/** Reports whether a service must wait because it could later start on a host without its data. */
function waitsForHosts(
  member: Member,
  { now, options }: Pick<Context, 'now' | 'options'>,
): boolean {
  return (
    member.kind === 'service' &&
    member.hasUnknownHosts &&
    targetState(member, now) !== 'same' &&
    !acceptsVolumes(options)
  );
}

/** Returns the reasons why a service or container that could otherwise be migrated must wait for a later run. */
function deferralReasons(
  member: Member,
  waiting: ReadonlySet<string>,
  sharesHost: boolean,
  context: MemberContext,
) {
  const { options } = context;
  const conflicts = sharesHost && member.runs && !options.stopOld ? member.exclusive : [];
  return [
    ...(conflicts.length > 0
      ? [`uses ${conflicts.join(', ')} in Docker: use --stop-old to stop the Docker original first`]
      : []),
    ...(waitsForHosts(member, context)
      ? [
          `has no tasks, so the host of its volumes is unknown: add the constraint node.hostname==HOST in Docker, or run this command on every host and then use --service ${member.title} --volumes-copied`,
        ]
      : []),
    ...member.volumes
      .filter((name) => waiting.has(name))
      .map((name) => `the volume ${name} cannot be copied yet`),
  ];
}

function planService(
  member: ServiceMember,
  waiting: ReadonlySet<string>,
  context: MemberContext,
): Item<ServiceJob> {
  const { old, now, options, sharesAnyHost, stopping } = context;
  const item = { kind: 'service', name: member.title } as const;
  const here = targetState(member, now);
  if (here === 'foreign') {
    return {
      ...item,
      verdict: 'there',
      notes: ['already exists in Shoal and was not created by a migration: skipped'],
    };
  }
  if (member.problems.length > 0) return { ...item, verdict: 'no', notes: member.problems };
  const stops = stopping.has(member.name) ? member.old.ID : undefined;
  const { hosts } = member;
  if (here === 'same') {
    if (stops === undefined) return { ...item, verdict: 'there', notes: [] };
    const job = { make: undefined, stops, hosts };
    return {
      ...item,
      verdict: 'stop',
      notes: ['already runs in Shoal, and will be stopped in Docker'],
      job,
    };
  }
  const reasons = deferralReasons(member, waiting, sharesAnyHost, context);
  if (reasons.length > 0) return { ...item, verdict: 'wait', notes: reasons };
  const otherHosts = member.volumes.length > 0 ? hosts.filter((one) => one !== old.hostname) : [];
  if (otherHosts.length > 0 && !options.volumesCopied) {
    const next = `run this command on ${otherHosts.join(', ')} to copy its volumes, then on this host with --volumes-copied`;
    if (stops === undefined && member.runs) {
      return { ...item, verdict: 'wait', notes: [`use --stop-old; then ${next}`] };
    }
    if (stops === undefined) return { ...item, verdict: 'wait', notes: [next] };
    return { ...item, verdict: 'stop', notes: [next], job: { make: undefined, stops, hosts } };
  }
  const existing = now.services.find(({ Spec }) => Spec.Name === member.title);
  const body = existing
    ? keepingVolumePolicy(member.converted.body, existing.Spec)
    : withVolumePolicy(member.converted.body, options.features ?? new Set());
  const make = { body, update: existing?.ID };
  const notes = [
    ...member.notes,
    ...(member.hasUnknownHosts
      ? ['can start with empty volumes unless a constraint pins it to the hosts with its data']
      : []),
    ...(stops === undefined ? [] : ['will be stopped in Docker first']),
    ...(stops === undefined && member.runs ? ['also keeps running in Docker'] : []),
  ];
  return { ...item, verdict: 'make', notes, job: { make, stops, hosts } };
}

function planContainer(
  member: ContainerMember,
  waiting: ReadonlySet<string>,
  context: MemberContext,
): Item<ContainerJob> {
  const { now, sharesHost, stopping } = context;
  const item = { kind: 'container', name: member.title } as const;
  const here = targetState(member, now);
  if (here === 'foreign' || here === 'changed') {
    return {
      ...item,
      verdict: 'there',
      notes: ['a different container with this name exists in Shoal: skipped'],
    };
  }
  if (member.problems.length > 0) return { ...item, verdict: 'no', notes: member.problems };
  const stops = stopping.has(member.name) ? member.old.Id : undefined;
  const isDone = here === 'same' && stops === undefined && !member.wasStopped;
  if (isDone) return { ...item, verdict: 'there', notes: [] };
  const reasons = deferralReasons(member, waiting, sharesHost, context);
  if (reasons.length > 0) return { ...item, verdict: 'wait', notes: reasons };
  const starts = member.runs || member.wasStopped;
  const notes = [
    ...member.notes,
    ...(stops === undefined ? [] : ['will be stopped in Docker first']),
    ...(stops === undefined && member.runs ? ['also keeps running in Docker'] : []),
    ...(starts ? [] : ['will not be started, because it is not running in Docker']),
  ];
  const { body } = member.converted;
  const marked = starts
    ? { ...body, Labels: { ...body.Labels, [MIGRATE_STARTS_LABEL]: '' } }
    : body;
  return {
    ...item,
    verdict: 'make',
    notes,
    job: { body: here === 'same' ? undefined : marked, stops, starts },
  };
}
