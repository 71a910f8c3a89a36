import { MIGRATE_SOURCE_LABEL, MIGRATE_STARTS_LABEL } from '../../shared/labels/names.ts';
import { nameOf } from './convert-container.ts';
import { originalPolicy, previousStateOf, type RestartPolicy, restarts } from './labels.ts';
import { containerKey, serviceKey, wasStoppedForCopy, writersOf } from './members.ts';
import type { DockerSnapshot, ShoalSnapshot } from './snapshots.ts';
import { dataOfContainer, dataOfService, overlapping, type WrittenData } from './written-data.ts';

/** A Docker service or container to restart in a rollback. Its Shoal replacement is stopped first. */
export type RollbackItem = Readonly<{
  kind: 'service' | 'container';
  name: string;
  old: string;
  /** The ID of the Shoal replacement, or undefined if there is none. */
  here: string | undefined;
  /** The restart policy to restore on the Docker container. */
  restartPolicy?: RestartPolicy;
  /** False for a container that ran neither in Docker nor in Shoal. Only its restart policy is restored. */
  starts: boolean;
}>;

type Candidate = Readonly<{
  item: RollbackItem;
  /** The key of the Shoal replacement. */
  successor: string | undefined;
  writes: readonly WrittenData[];
}>;

/**
 * Plans a rollback of everything that the migration stopped in Docker. A non-empty `only` limits it to those names. Throws
 * if a workload that stays in Shoal can write the same data as an original.
 */
export function rollback(
  old: DockerSnapshot,
  now: ShoalSnapshot,
  only: readonly string[],
): RollbackItem[] {
  const chosen = [...serviceCandidates(old, now), ...containerCandidates(old, now)].filter(
    ({ item }) => only.length === 0 || only.includes(item.name),
  );
  if (now.isWorker && chosen.some(({ item }) => item.kind === 'service')) {
    throw new Error(
      'cannot roll back services, because this host is not a Shoal manager and cannot stop their replacements: run this command on a manager of both clusters',
    );
  }
  const staying = writersOf(now, old.volumes).filter(
    ({ name }) => !chosen.some(({ successor }) => successor === name),
  );
  const conflicts = chosen.flatMap(({ item, writes }) =>
    staying.flatMap((writer) =>
      overlapping(writer.writes, writes)
        .slice(0, 1)
        .map(
          ({ description }) =>
            `${item.kind} ${item.name} uses ${description}, which ${writer.name} can write to in Shoal`,
        ),
    ),
  );
  if (conflicts.length === 0) return chosen.map(({ item }) => item);
  throw new Error(
    [
      'cannot roll back, because Docker and Shoal would write the same data: roll back these workloads together, or remove them from Shoal first',
      ...new Set(conflicts),
    ].join('\n  '),
  );
}

function serviceCandidates(old: DockerSnapshot, now: ShoalSnapshot): Candidate[] {
  return old.services
    .filter(({ Spec }) => previousStateOf(Spec) !== undefined)
    .map(({ ID, Spec }) => {
      const here = now.services.find(
        (one) =>
          one.Spec.Name === Spec.Name && one.Spec.Labels?.[MIGRATE_SOURCE_LABEL] !== undefined,
      );
      return {
        item: { kind: 'service', name: Spec.Name, old: ID, here: here?.ID, starts: true },
        successor: here && serviceKey(Spec.Name),
        writes: dataOfService(Spec, old.volumes),
      };
    });
}

function containerCandidates(old: DockerSnapshot, now: ShoalSnapshot): Candidate[] {
  return old.containers.flatMap((source): Candidate[] => {
    const here = now.containers.find(
      ({ Config }) => Config.Labels?.[MIGRATE_SOURCE_LABEL] === source.Id,
    );
    const writes = dataOfContainer(source, old.volumes);
    const item = {
      kind: 'container',
      name: nameOf(source),
      old: source.Id,
      here: here?.Id,
    } as const;
    if (here === undefined) {
      const isStopped = !source.State.Running && wasStoppedForCopy(source, now.volumes);
      return isStopped ? [{ item: { ...item, starts: true }, successor: undefined, writes }] : [];
    }
    // A container without data can run in both engines, after --no-stop-old.
    if (source.State.Running && here.State.Running && writes.length === 0) return [];
    // Also roll back a Shoal container that was meant to run, but failed or never started.
    const starts = here.State.Running || here.Config.Labels?.[MIGRATE_STARTS_LABEL] !== undefined;
    const restartPolicy = originalPolicy(source, here);
    const wasDisabled = restarts(restartPolicy) && !restarts(source.HostConfig.RestartPolicy);
    if (!starts && !wasDisabled) return [];
    const successor = containerKey(nameOf(here));
    return [{ item: { ...item, restartPolicy, starts }, successor, writes }];
  });
}
