import type { Options } from '../../../cli/migrate/plan-types.ts';
import type { DockerSnapshot, ShoalSnapshot } from '../../../cli/migrate/snapshots.ts';
import type { ContainerInspectJson } from '../../../shared/docker/api/container.ts';
import type { ImageJson, NetworkJson, VolumeJson } from '../../../shared/docker/api/engine.ts';
import type { ServiceSpecJson } from '../../../shared/docker/api/service-spec.ts';
import type { NodeJson, ServiceJson } from '../../../shared/docker/api/swarm.ts';

/** Fixtures for the old and new state of a migration. Fields that a test omits have Docker's defaults. */
export const OPTIONS: Options = {
  only: [],
  stopOld: false,
  live: false,
  volumesCopied: false,
  digest: (text) => `digest-${text.length}`,
};

export const OLD: DockerSnapshot = {
  hostname: 'h1',
  nodeId: 'n1',
  role: 'manager',
  nodes: [node('n1', 'h1')],
  services: [],
  hostsOf: new Map(),
  networkNames: new Map([['net1', 'front']]),
  networks: [],
  pools: { pools: ['10.0.0.0/8'], subnetSize: 24 },
  configs: [],
  secrets: [],
  containers: [],
  volumes: [],
  images: [],
};

export const NEW: ShoalSnapshot = {
  hostname: 'h1',
  isManager: true,
  isWorker: false,
  nodes: [node('x1', 'h1')],
  services: [],
  networks: [],
  configs: [],
  secrets: [],
  containers: [],
  volumes: new Map(),
  nodeVolumes: [],
  images: new Set(),
};

export function node(id: string, hostname: string, spec: Partial<NodeJson['Spec']> = {}): NodeJson {
  return {
    ID: id,
    Version: { Index: 1 },
    Spec: { Role: 'worker', Availability: 'active', Labels: {}, ...spec },
    Description: { Hostname: hostname },
    Status: { State: 'ready', Addr: '0.0.0.0' },
  };
}

type ContainerSpec = NonNullable<ServiceSpecJson['TaskTemplate']['ContainerSpec']>;

export function service(
  name: string,
  container: Partial<ContainerSpec> = {},
  spec: Partial<ServiceSpecJson> = {},
): ServiceJson {
  return {
    ID: `id-${name}`,
    Version: { Index: 1 },
    Spec: {
      Name: name,
      Labels: {},
      Mode: { Replicated: { Replicas: 2 } },
      ...spec,
      TaskTemplate: { ContainerSpec: { Image: 'web:1', ...container }, ...spec.TaskTemplate },
    },
  };
}

export const port = (published: number) => ({
  EndpointSpec: { Ports: [{ Protocol: 'tcp', TargetPort: 80, PublishedPort: published }] },
});

export const volumeMount = (name: string) => ({
  Mounts: [{ Type: 'volume', Source: name, Target: '/data' }],
});

export function volume(name: string, more: Partial<VolumeJson> = {}): VolumeJson {
  return { Name: name, Driver: 'local', Labels: null, Options: null, ...more };
}

export function network(name: string, more: Partial<NetworkJson> = {}): NetworkJson {
  return {
    Id: `id-${name}`,
    Name: name,
    Scope: 'swarm',
    Driver: 'overlay',
    IPAM: { Driver: 'default', Config: [{ Subnet: '10.0.1.0/24' }] },
    Options: { 'com.docker.network.driver.overlay.vxlanid_list': '4097' },
    ...more,
  };
}

export function container(
  name: string,
  more: Partial<ContainerInspectJson> = {},
  hostConfig: ContainerInspectJson['HostConfig'] = {},
): ContainerInspectJson {
  const id = `${name}-`.padEnd(64, '0');
  return {
    Id: id,
    Name: `/${name}`,
    Image: 'sha256:web',
    State: { Running: true },
    Config: { Image: 'web:1', Hostname: id.slice(0, 12), Labels: {} },
    HostConfig: { NetworkMode: 'default', ...hostConfig },
    Mounts: [],
    NetworkSettings: { Networks: { bridge: { Aliases: null } } },
    ...more,
  };
}

export const mounted = (name: string) => ({
  Mounts: [{ Type: 'volume', Name: name, Destination: '/data', RW: true }],
});

export const WEB: ImageJson = { Id: 'sha256:web', RepoTags: ['web:1'], RepoDigests: [], Size: 5e6 };
