import {
  ANONYMOUS_VOLUME_LABEL,
  MIGRATE_POLICY_LABEL,
  MIGRATE_STARTS_LABEL,
} from '../../shared/labels/names.ts';
import { groupsOf } from './groups.ts';
import { restarts } from './labels.ts';
import {
  type ContainerMember,
  type Member,
  type ServiceMember,
  targetState,
  type Writer,
  writersOf,
} from './members.ts';
import {
  acceptsVolumes,
  type ContainerJob,
  type Group,
  type Item,
  type ServiceJob,
} from './plan-types.ts';
import {
  type Block,
  blockedVolumes,
  type Context,
  planVolume,
  stopAdvice,
} from './plan-volumes.ts';
import { missingCopies } from './remote-copies.ts';
import { overlapping, runsOrRestarts } from './written-data.ts';

export type MemberContext = Context &
  Readonly<{
    /** Whether this host runs both Docker and Shoal. */
    sharesHost: boolean;
    /** Whether at least one host runs both Docker and Shoal. */
    sharesAnyHost: boolean;
    /** The workloads that can still write data in Docker after this run. */
    staying: readonly Writer[];
  }>;

/**
 * Plans the migration of volumes and of the services and containers that use them, in groups that must move together.
 */
export function planGroups(
  isAll: boolean,
  shared: Omit<MemberContext, 'stopping' | 'staying'>,
): Group[] {
  const { old, options, now, members } = shared;
  const writers = [
    ...writersOf(old, old.volumes),
    // This adds the jobs that are migrated.
    ...members.filter((one) => one.runs && one.problems.length === 0),
  ];
  const contextOf = (leaving: readonly Member[]): MemberContext => ({
    ...shared,
    stopping: new Set(leaving.filter(({ runs }) => runs).map(({ name }) => name)),
    staying: writers.filter(({ name }) => !leaving.some((one) => one.name === name)),
  });
  /** The members whose originals do not run after this migration. */
  let leaving = members
    .filter((one) => (options.stopOld || !one.runs) && one.problems.length === 0)
    .filter((one) => !isNameTaken(one, now) && !waitsForHosts(one, shared));
  // A service or container that stays in Docker still uses its data, which can block the migration of others. Iterate
  // until the set of blocked members is stable.
  const blocked = new Map<string, Block>();
  for (let before = -1; before !== leaving.length; ) {
    before = leaving.length;
    const current = contextOf(leaving);
    for (const [name, block] of blockedVolumes(current)) {
      if (!blocked.has(name)) blocked.set(name, block);
    }
    leaving = leaving.filter(
      (one) =>
        !one.volumes.some((name) => blocked.has(name)) && otherWriters(one, current).length === 0,
    );
  }
  const context = contextOf(leaving);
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

/** Reports whether Shoal has an object with the member's name that the migration must not change. */
function isNameTaken(member: Member, now: Context['now']): boolean {
  const state = targetState(member, now);
  return state === 'foreign' || (state === 'changed' && member.kind === 'container');
}

/** Describes the Docker workloads that would write the same data as the member's replacement. */
function otherWriters(member: Member, { staying, options }: MemberContext): string[] {
  if (!member.starts) return [];
  const conflicts = staying.flatMap(({ name, writes }) => {
    const [data] = overlapping(writes, member.writes);
    // An original that could be stopped stays only because of another reason, which the plan names.
    if (data === undefined || (name === member.name && (options.stopOld || !member.runs)))
      return [];
    return [`${name} can write to ${data.description} in Docker: ${stopAdvice(options)}`];
  });
  return [...new Set(conflicts)];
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
    ...(conflicts.length > 0 ? [`uses ${conflicts.join(', ')} in Docker: omit --no-stop-old`] : []),
    ...(waitsForHosts(member, context)
      ? [
          `has no tasks, so the host of its volumes is unknown: add the constraint node.hostname==HOST in Docker, or run this command on every host and then use --service ${member.title} --volumes-copied`,
        ]
      : []),
    ...member.volumes
      .filter((name) => waiting.has(name))
      .map((name) => `the volume ${name} cannot be copied yet`),
    ...(member.volumes.some((name) => waiting.has(name)) ? [] : otherWriters(member, context)),
  ];
}

/** Reports whether the original of a member that exists in Shoal is still writing data in Docker. */
const isDuplicate = ({ runs, writes }: Member) => runs && writes.length > 0;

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
  const existing = now.services.find(({ Spec }) => Spec.Name === member.title);
  const stopped = member.runs ? undefined : member.old.ID;
  const common = { existing: existing?.ID, stops, stopped, hosts };
  if (here === 'same') {
    if (stops === undefined && !isDuplicate(member))
      return { ...item, verdict: 'there', notes: [] };
    if (stops === undefined) {
      const notes = deferralReasons(member, waiting, sharesAnyHost, context);
      return { ...item, verdict: 'wait', notes };
    }
    const job = { make: undefined, ...common };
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
  if (otherHosts.length > 0 && (member.runs || !options.volumesCopied)) {
    const next = `run this command on ${otherHosts.join(', ')} to copy its volumes, then on this host with --volumes-copied`;
    if (stops === undefined && member.runs) {
      return { ...item, verdict: 'wait', notes: [`omit --no-stop-old; then ${next}`] };
    }
    if (stops === undefined) return { ...item, verdict: 'wait', notes: [next] };
    return { ...item, verdict: 'stop', notes: [next], job: { make: undefined, ...common } };
  }
  const missing = otherHosts.length > 0 ? missingCopies(member, otherHosts, context) : [];
  if (missing.length > 0) return { ...item, verdict: 'wait', notes: missing, isRefused: true };
  const make = { body: member.converted.body };
  const notes = [
    ...member.notes,
    ...(member.hasUnknownHosts
      ? ['can start with empty volumes unless a constraint pins it to the hosts with its data']
      : []),
    ...(stops === undefined ? [] : ['will be stopped in Docker first']),
    ...(stops === undefined && member.runs ? ['also keeps running in Docker'] : []),
  ];
  return { ...item, verdict: 'make', notes, job: { make, ...common } };
}

function planContainer(
  member: ContainerMember,
  waiting: ReadonlySet<string>,
  context: MemberContext,
): Item<ContainerJob> {
  const { now, sharesHost, stopping } = context;
  const item = { kind: 'container', name: member.title } as const;
  const here = targetState(member, now);
  if (isNameTaken(member, now)) {
    return {
      ...item,
      verdict: 'there',
      notes: ['a different container with this name exists in Shoal: skipped'],
    };
  }
  if (member.problems.length > 0) return { ...item, verdict: 'no', notes: member.problems };
  const { runs, starts, policy } = member;
  const isStopping = stopping.has(member.name);
  const isDormant = !runs && runsOrRestarts(member.old);
  const stops = isStopping || isDormant || (!runs && starts) ? member.old.Id : undefined;
  const isDone =
    here === 'same' && !isStopping && !member.wasStopped && !isDormant && !isDuplicate(member);
  if (isDone) return { ...item, verdict: 'there', notes: [] };
  const reasons = deferralReasons(member, waiting, sharesHost, context);
  if (reasons.length > 0) return { ...item, verdict: 'wait', notes: reasons };
  const notes = [
    ...member.notes,
    ...(isStopping ? ['will be stopped in Docker first'] : []),
    ...(runs && !isStopping ? ['also keeps running in Docker'] : []),
    ...(isDormant ? ['its restart policy in Docker will be disabled'] : []),
    ...(starts ? [] : ['will not be started, because it is not running in Docker']),
  ];
  const { body } = member.converted;
  const Labels = {
    ...body.Labels,
    ...(starts && { [MIGRATE_STARTS_LABEL]: '' }),
    ...(restarts(policy) && { [MIGRATE_POLICY_LABEL]: JSON.stringify(policy) }),
  };
  return {
    ...item,
    verdict: 'make',
    notes,
    job: { body: here === 'same' ? undefined : { ...body, Labels }, stops, policy, starts },
  };
}
