import { MIGRATE_COPY_LABEL } from '../../shared/labels/names.ts';
import { volumesMatching } from './convert-service.ts';
import { replicasOf, restartedSpec, verificationOf } from './labels.ts';
import type { ServiceMember } from './members.ts';
import { acceptsVolumes } from './plan-types.ts';
import type { Context } from './plan-volumes.ts';
import type { NodeVolume } from './snapshots.ts';

/**
 * Returns a message for each volume of a stopped service that lacks a current copy on one of the Docker hosts `hosts`. A
 * copy is current if a migration has compared it with Docker's volume since the service was last updated.
 */
export function missingCopies(
  member: ServiceMember,
  hosts: readonly string[],
  { old, now, options }: Pick<Context, 'old' | 'now' | 'options'>,
): string[] {
  const stoppedAtMs = Date.parse(member.old.UpdatedAt ?? '');
  const spec = restartedSpec(member.old.Spec);
  const isCurrent = ({ labels, isExternal }: NodeVolume) => {
    if (isExternal) return true;
    const copy = labels[MIGRATE_COPY_LABEL];
    if (copy === undefined) return acceptsVolumes(options);
    return copy === 'whole' && (verificationOf(labels)?.atMs ?? 0) >= stoppedAtMs;
  };
  return member.sources.flatMap((source) => {
    const matching = (names: readonly string[]) => volumesMatching(source, spec.Name, names);
    const copies = now.nodeVolumes.filter(({ name }) => matching([name]).length > 0);
    const messages = hosts.flatMap((host) => {
      const own = copies.filter(
        (one) => (verificationOf(one.labels)?.host ?? one.hostname) === host,
      );
      const remedy = `run this command on ${host}`;
      if (own.length === 0) return [`the volume ${source} has no copy from ${host}: ${remedy}`];
      return own
        .filter((one) => !isCurrent(one))
        .map(
          ({ name }) =>
            `the volume ${name} on ${host} is not a verified copy of the stopped service's data: ${remedy}`,
        );
    });
    if (messages.length > 0 || !/\.Task\.Slot\b/.test(source)) return messages;
    const local = matching(old.volumes.map(({ Name }) => Name));
    const count = new Set([...local, ...copies.map(({ name }) => name)]).size;
    const wanted = replicasOf(spec);
    return count < wanted
      ? [
          `only ${count} of the ${wanted} volumes ${source} were found: run this command on ${hosts.join(', ')}`,
        ]
      : [];
  });
}
