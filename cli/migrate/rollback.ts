import { MIGRATE_SOURCE_LABEL, MIGRATE_STARTS_LABEL } from '../../shared/labels/names.ts';
import { nameOf } from './convert-container.ts';
import { previousStateOf } from './labels.ts';
import { wasStoppedForCopy } from './members.ts';
import type { DockerSnapshot, ShoalSnapshot } from './snapshots.ts';

/** A Docker service or container to restart in a rollback. Its Shoal replacement is stopped first. */
export type RollbackItem = Readonly<{
  kind: 'service' | 'container';
  name: string;
  old: string;
  /** The ID of the Shoal replacement, or undefined if there is none. */
  here: string | undefined;
  /** The restart policy to restore on the Docker container. */
  restartPolicy?: Readonly<{ Name?: string; MaximumRetryCount?: number }>;
}>;

/** Plans a rollback of everything that the migration stopped in Docker. A non-empty `only` limits it to those names. */
export function rollback(
  old: DockerSnapshot,
  now: ShoalSnapshot,
  only: readonly string[],
): RollbackItem[] {
  const services = old.services
    .filter(({ Spec }) => previousStateOf(Spec) !== undefined)
    .map(({ ID, Spec }): RollbackItem => {
      const here = now.services.find((one) => one.Spec.Name === Spec.Name);
      const isOurs = here?.Spec.Labels?.[MIGRATE_SOURCE_LABEL] !== undefined;
      return { kind: 'service', name: Spec.Name, old: ID, here: isOurs ? here.ID : undefined };
    });
  const containers = old.containers.flatMap((source): RollbackItem[] => {
    if (source.State.Running) return [];
    const item = { kind: 'container', name: nameOf(source), old: source.Id } as const;
    const here = now.containers.find(
      ({ Config }) => Config.Labels?.[MIGRATE_SOURCE_LABEL] === source.Id,
    );
    if (here === undefined) {
      return wasStoppedForCopy(source, now.volumes) ? [{ ...item, here: undefined }] : [];
    }
    // Also roll back a Shoal container that was meant to run, but failed or never started.
    const isMeantToRun =
      here.State.Running || here.Config.Labels?.[MIGRATE_STARTS_LABEL] !== undefined;
    const { RestartPolicy: restartPolicy = {} } = here.HostConfig;
    return isMeantToRun ? [{ ...item, here: here.Id, restartPolicy }] : [];
  });
  return [...services, ...containers].filter(
    ({ name }) => only.length === 0 || only.includes(name),
  );
}
