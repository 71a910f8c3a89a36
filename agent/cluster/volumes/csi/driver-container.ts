import type { DriverService } from '../../../../shared/csi/driver-labels.ts';
import type { ContainerConfig, ContainerMount } from '../../../containers/runtime/types.ts';
import type { DriverEndpoint } from './types.ts';

/**
 * Adds to a task's container what its CSI driver needs. Only a node service is privileged and sees the host's devices
 * and the mounted volumes.
 */
export function asDriverContainer(
  config: ContainerConfig,
  service: DriverService,
  endpoint: DriverEndpoint,
): ContainerConfig {
  const added = [bind(parentOf(endpoint.socket), parentOf(service.socket), 'rprivate')];
  if (service.node) {
    added.push(bind(endpoint.hostDir, endpoint.driverDir, 'rshared'));
    // Devices that are attached after the container has started appear only in the host's /dev.
    if (!config.mounts.some(({ target }) => target === '/dev'))
      added.push(bind('/dev', '/dev', 'rprivate'));
  }
  const kept = config.mounts.filter(({ target }) => !added.some((own) => own.target === target));
  const hasEndpoint = config.env.some((entry) => entry.startsWith('CSI_ENDPOINT='));
  return {
    ...config,
    env: hasEndpoint ? config.env : [...config.env, `CSI_ENDPOINT=unix://${service.socket}`],
    mounts: [...kept, ...added],
    ...(service.node && { security: { ...config.security, privileged: true } }),
  };
}

function bind(source: string, target: string, propagation: string): ContainerMount {
  return { type: 'bind', source, target, propagation, readOnly: false, recursive: true };
}

function parentOf(path: string): string {
  return path.slice(0, path.lastIndexOf('/'));
}
