/** Create requests in which one field is null or empty. SDKs and OpenTofu send such fields where the docker CLI omits them. */

import { IMAGE } from '../../e2e/support/cluster.ts';

type Body = Readonly<Record<string, unknown>>;

const under = (prefix: string, names: string) =>
  names
    .split(/\s+/)
    .map((name) => `${prefix}.${name}`)
    .join(' ');
const CONTAINER_SPEC = 'TaskTemplate.ContainerSpec';

const KINDS = [
  {
    kind: 'container',
    base: { Image: IMAGE, Cmd: ['true'] },
    lists: `Env Cmd Entrypoint OnBuild Shell Healthcheck.Test ${under(
      'HostConfig',
      `Binds VolumesFrom CapAdd CapDrop Dns DnsOptions DnsSearch ExtraHosts GroupAdd Links SecurityOpt Devices DeviceCgroupRules
      DeviceRequests Ulimits Mounts MaskedPaths ReadonlyPaths BlkioWeightDevice BlkioDeviceReadBps`,
    )}`,
    maps: `Labels Volumes ExposedPorts Healthcheck HostConfig NetworkingConfig NetworkingConfig.EndpointsConfig ${under(
      'HostConfig',
      'PortBindings Tmpfs Sysctls StorageOpt Annotations RestartPolicy LogConfig LogConfig.Config',
    )}`,
  },
  {
    kind: 'service',
    base: {
      Name: 'row',
      TaskTemplate: { ContainerSpec: { Image: IMAGE } },
      Mode: { Replicated: { Replicas: 0 } },
    },
    lists: `EndpointSpec.Ports ${under('TaskTemplate', 'Networks Placement.Constraints Placement.Preferences Placement.Platforms')} ${under(
      CONTAINER_SPEC,
      'Command Args Env Groups Mounts Hosts Secrets Configs CapabilityAdd CapabilityDrop Ulimits Healthcheck.Test DNSConfig.Nameservers',
    )}`,
    maps: `Labels UpdateConfig RollbackConfig EndpointSpec ${under(
      'TaskTemplate',
      'Resources Resources.Limits Resources.Reservations RestartPolicy Placement LogDriver',
    )} ${under(CONTAINER_SPEC, 'Labels Sysctls Healthcheck DNSConfig Privileges')}`,
  },
  {
    kind: 'network',
    base: { Name: 'row' },
    lists: 'IPAM.Config',
    maps: 'Labels Options IPAM IPAM.Options ConfigFrom',
  },
  { kind: 'volume', base: { Name: 'row' }, lists: '', maps: 'Labels DriverOpts' },
  {
    kind: 'secret',
    base: { Name: 'row', Data: 'eA==' },
    lists: '',
    maps: 'Labels Driver Templating',
  },
  { kind: 'config', base: { Name: 'row', Data: 'eA==' }, lists: '', maps: 'Labels Templating' },
];

export const EMPTY_FIELDS = KINDS.flatMap(({ kind, base, lists, maps }) => {
  const rows = (fields: string, empty: unknown) =>
    (fields.match(/\S+/g) ?? []).flatMap((field) =>
      [null, empty].map((value) => ({ kind, base, field, value })),
    );
  return [...rows(lists, []), ...rows(maps, {})];
});

/** Returns `body` with a value at a path such as `HostConfig.Dns`. */
export function withField(body: Body, path: string, value: unknown): Body {
  const [name = '', ...rest] = path.split('.');
  const inner = (body[name] ?? {}) as Body;
  return { ...body, [name]: rest.length === 0 ? value : withField(inner, rest.join('.'), value) };
}
