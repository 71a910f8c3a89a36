import type { MountJson, ServiceSpecJson, UpdateConfigJson } from '../docker/api/service-spec.ts';

/**
 * Returns the spec without the default values that the API reports whether or not a file set them. Two specs that
 * differ only in those values describe the same service.
 */
export function withoutDefaults(spec: ServiceSpecJson): ServiceSpecJson {
  const { ContainerSpec: container, RestartPolicy: restart } = spec.TaskTemplate;
  const mounts = container?.Mounts?.map(mountWithoutDefaults);
  const task = {
    ...spec.TaskTemplate,
    ...(mounts && { ContainerSpec: { ...container, Mounts: mounts } }),
  };
  const { UpdateConfig: update, RollbackConfig: rollback } = spec;
  return {
    ...spec,
    TaskTemplate: replaced(task, 'RestartPolicy', without(restart, RESTART)),
    ...(update && { UpdateConfig: without(update, UPDATE) }),
    ...(rollback && { RollbackConfig: without(rollback, UPDATE) }),
  };
}

const RESTART = { Condition: 'any', MaxAttempts: 0 };
const UPDATE: UpdateConfigJson = { FailureAction: 'pause', Order: 'stop-first' };

function mountWithoutDefaults(mount: MountJson): MountJson {
  return replaced(mount, 'BindOptions', without(mount.BindOptions, { Propagation: 'rprivate' }));
}

function without<T extends object>(fields: T | undefined, defaults: Partial<T>): T {
  const given = Object.entries(fields ?? {});
  return Object.fromEntries(
    given.filter(([name, value]) => value !== undefined && value !== defaults[name as keyof T]),
  ) as T;
}

/** Returns a copy of `owner` with one field replaced, or with the field removed if the value is empty. */
function replaced<T extends object>(owner: T, name: keyof T, value: object): T {
  const { [name]: _, ...others } = owner;
  return (Object.keys(value).length > 0 ? { ...owner, [name]: value } : others) as T;
}
