import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import {
  containerOptions,
  usesContainerOptions,
} from '../../../shared/model/container/container-options.ts';
import type { ContainerConfig } from '../../containers/runtime/types.ts';
import { secretPath } from './container-config.ts';

/**
 * Returns the configuration with the options from the service's container labels, such as `shoal.devices`. The labels of
 * the image are never read, because no permission check applies to them.
 */
export function withContainerOptions(config: ContainerConfig, { spec }: Task): ContainerConfig {
  if (!usesContainerOptions(spec)) return config;
  const options = containerOptions(spec?.container?.labels);
  const { privileged, pid, ipc, cgroup, gpus, secretEnv } = options;
  const hasAllGpus = gpus.includes('all');
  const gpuRequest = {
    count: hasAllGpus ? -1 : 0,
    ids: hasAllGpus ? [] : gpus,
    capabilities: [['gpu']],
  };
  return {
    ...config,
    ...(privileged && { security: { ...config.security, privileged } }),
    namespaces: { ...(pid && { pid }), ...(ipc && { ipc }), ...(cgroup && { cgroup }) },
    devices: {
      ...config.devices,
      mappings: [...(config.devices?.mappings ?? []), ...options.devices],
      rules: options.deviceRules,
      cdi: options.cdiDevices,
      gpus: gpus.length > 0 ? [gpuRequest] : [],
    },
    ...(secretEnv.length > 0 && {
      secretEnv: secretEnv.map(({ name, file }) => ({ name, file: secretPath(file) })),
    }),
  };
}
