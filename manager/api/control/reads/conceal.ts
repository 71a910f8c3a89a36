// Masks the credentials in driver options, and stored values. Unlike `redact.ts`, the result depends on the caller, because a client that
// updates an object sends back the spec that it has read.

import type { Caller } from '../../../../shared/access/caller.ts';
import type {
  Cluster,
  LogDriver,
  Mount,
  Service,
  ServiceSpec,
  StoreObject,
  Task,
  TaskSpec,
  Volume,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../../../shared/labels/names.ts';
import { REPLICATED_DRIVER } from '../../../../shared/model/volume/cluster-mounts.ts';
import { MASK, maskedOptions } from '../../../../shared/model/volume/option-credentials.ts';
import type { ReadView } from '../../../store/types.ts';
import { maskedConfig, maskedService, maskedSpec, maskedTask, masksFor } from './conceal-values.ts';

type Options = Record<string, string>;

/** Returns an object as a caller is allowed to see it. Returns the same object if it has nothing to mask. */
export function concealed(view: ReadView, caller: Caller, object: StoreObject): StoreObject {
  const { kind } = object;
  if (kind === undefined || caller.role === 'admin') return object;
  const withValue = (value: object) =>
    value === kind.value ? object : ({ kind: { ...kind, value } } as StoreObject);
  switch (kind.$case) {
    case 'cluster':
      return withValue(concealedCluster(kind.value));
    case 'task':
      return withValue(concealedTask(view, caller, kind.value));
    case 'service':
      return withValue(concealedService(view, caller, kind.value));
    case 'config': {
      const masks = masksFor(view, caller, kind.value.spec?.labels[STACK_LABEL]);
      return masks ? withValue(maskedConfig(kind.value, masks)) : object;
    }
    case 'volume':
      return caller.role === 'viewer' ? withValue(concealedVolume(kind.value)) : object;
    default:
      return object;
  }
}

export function concealedCluster(cluster: Cluster): Cluster {
  const { spec } = cluster;
  if (spec?.defaultLogDriver === undefined) return cluster;
  return { ...cluster, spec: { ...spec, defaultLogDriver: concealedLog(spec.defaultLogDriver) } };
}

/** A task's log options can be those of the cluster, which operators cannot read either. */
export function concealedTask(view: ReadView, caller: Caller, task: Task): Task {
  if (caller.role === 'admin') return task;
  const spec = withoutLogCredentials(
    caller.role === 'viewer' ? withoutMountCredentials(task.spec) : task.spec,
  );
  const shown = spec === task.spec ? task : { ...task, spec };
  const masks = masksFor(view, caller, task.serviceLabels[STACK_LABEL]);
  return masks ? maskedTask(shown, masks) : shown;
}

export function concealedSpec<Spec extends ServiceSpec | undefined>(
  view: ReadView,
  caller: Caller,
  spec: Spec,
): Spec {
  if (spec === undefined || caller.role !== 'viewer') return spec;
  const task = withoutLogCredentials(withoutMountCredentials(spec.task));
  const shown = task === spec.task ? spec : { ...spec, task };
  const masks = masksFor(view, caller, spec.labels[STACK_LABEL]);
  return masks ? { ...shown, ...maskedSpec(shown, masks) } : shown;
}

function concealedService(view: ReadView, caller: Caller, service: Service): Service {
  if (caller.role !== 'viewer') return service;
  const { workingVersion: known } = service;
  const masks = masksFor(view, caller, service.spec?.labels[STACK_LABEL]);
  return {
    ...(masks ? maskedService(service, masks) : service),
    spec: concealedSpec(view, caller, service.spec),
    previousSpec: concealedSpec(view, caller, service.previousSpec),
    workingVersion: known && { ...known, spec: concealedSpec(view, caller, known.spec) },
  };
}

/** A CSI driver usually copies the options into the volume's context. */
function concealedVolume(volume: Volume): Volume {
  const { spec, info } = volume;
  if (spec === undefined) return volume;
  return {
    ...volume,
    spec: { ...spec, driverOptions: volumeOptions(spec.driver, spec.driverOptions) },
    info: info && { ...info, context: volumeOptions(spec.driver, info.context) },
  };
}

function withoutLogCredentials(spec: TaskSpec | undefined): TaskSpec | undefined {
  if (spec?.logDriver === undefined || isEmpty(spec.logDriver.options)) return spec;
  return { ...spec, logDriver: concealedLog(spec.logDriver) };
}

function concealedLog(driver: LogDriver): LogDriver {
  return { ...driver, options: maskedOptions(driver.options) };
}

function withoutMountCredentials(spec: TaskSpec | undefined): TaskSpec | undefined {
  const container = spec?.container;
  if (spec === undefined || container === undefined) return spec;
  if (container.mounts.every(({ volume }) => isEmpty(volume?.driverOptions ?? {}))) return spec;
  return { ...spec, container: { ...container, mounts: container.mounts.map(concealedMount) } };
}

function concealedMount(mount: Mount): Mount {
  const { volume } = mount;
  if (volume === undefined) return mount;
  const driverOptions = volumeOptions(volume.driver, volume.driverOptions);
  return { ...mount, volume: { ...volume, driverOptions } };
}

/** Any option of a plugin or a CSI driver can be a credential, so only the keys are shown. */
function volumeOptions(driver: string, options: Options): Options {
  if (['', 'local', REPLICATED_DRIVER].includes(driver)) return maskedOptions(options);
  return Object.fromEntries(Object.keys(options).map((name) => [name, MASK]));
}

function isEmpty(options: Options): boolean {
  return Object.keys(options).length === 0;
}
