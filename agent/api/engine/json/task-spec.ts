import type {
  BindOptions,
  ConfigReference,
  ContainerSpec,
  DnsConfig,
  FileTarget,
  GenericResource,
  Mount,
  NetworkAttachmentConfig,
  Placement,
  Platform,
  Privileges,
  ResourceRequirements,
  Resources,
  RestartPolicy,
  SecretReference,
  SelinuxContext,
  TaskSpec,
  TmpfsOptions,
  VolumeOptions,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import {
  base64,
  type Codec,
  flag,
  int64,
  list,
  maybe,
  sparse,
  struct,
  text,
  textMap,
  texts,
  uint32,
  uint64,
  via,
} from '../../../../shared/json/codec.ts';
import { driverConfig, healthcheck, ulimit } from '../../../containers/common/docker-json.ts';
import { withLargeIntegers } from '../../../containers/common/large-integers.ts';

/** Codecs for Docker's `TaskTemplate`. The managers validate the values. */

/** An enum value, which Docker accepts in any case. */
export const anyCase: Codec<string> = via(
  text,
  (value) => value.toLowerCase(),
  (value) => value,
);

const bindOptions = struct<BindOptions>({
  propagation: ['Propagation', sparse(anyCase)],
  nonRecursive: ['NonRecursive', sparse(flag)],
  createMountpoint: ['CreateMountpoint', sparse(flag)],
  readOnlyNonRecursive: ['ReadOnlyNonRecursive', sparse(flag)],
  readOnlyForceRecursive: ['ReadOnlyForceRecursive', sparse(flag)],
});

type WireVolume = Pick<VolumeOptions, 'noCopy' | 'labels' | 'subpath'> & {
  driver: { name: string; options: { [key: string]: string } } | undefined;
};
const volumeOptions: Codec<VolumeOptions> = via(
  struct<WireVolume>({
    noCopy: ['NoCopy', sparse(flag)],
    labels: ['Labels', sparse(textMap)],
    subpath: ['Subpath', sparse(text)],
    driver: ['DriverConfig', maybe(driverConfig)],
  }),
  ({ driver, ...rest }) => ({
    ...rest,
    driver: driver?.name ?? '',
    driverOptions: driver?.options ?? {},
  }),
  ({ driver, driverOptions, ...rest }) => ({
    ...rest,
    driver:
      driver === '' && Object.keys(driverOptions).length === 0
        ? undefined
        : { name: driver, options: driverOptions },
  }),
);

/** Converts between `["uid", "1000"]` and `uid=1000`. */
const tmpfsOption: Codec<string> = via(
  texts,
  (words) => words.join('='),
  (option) => option.split('='),
);

const tmpfsOptions = struct<TmpfsOptions>({
  sizeBytes: ['SizeBytes', sparse(int64)],
  mode: ['Mode', sparse(uint32)],
  options: ['Options', sparse(list(tmpfsOption))],
});

/** In Swarm, unlike in `docker run --mount`, the default type is bind. */
const mountType: Codec<string> = via(
  anyCase,
  (type) => type || 'bind',
  (type) => type,
);

const mount = struct<Mount>(
  {
    type: ['Type', sparse(mountType)],
    source: ['Source', sparse(text)],
    target: ['Target', sparse(text)],
    readOnly: ['ReadOnly', sparse(flag)],
    consistency: ['Consistency', sparse(text)],
    bind: ['BindOptions', maybe(bindOptions)],
    volume: ['VolumeOptions', maybe(volumeOptions)],
    tmpfs: ['TmpfsOptions', maybe(tmpfsOptions)],
  },
  ['ImageOptions', 'ClusterOptions'],
);

const fileTarget = struct<FileTarget>({
  name: ['Name', text],
  uid: ['UID', text],
  gid: ['GID', text],
  mode: ['Mode', uint32],
});

const secretReference = struct<SecretReference>({
  file: ['File', maybe(fileTarget)],
  secretId: ['SecretID', text],
  secretName: ['SecretName', text],
});

const configReference = struct<ConfigReference>(
  {
    file: ['File', maybe(fileTarget)],
    configId: ['ConfigID', text],
    configName: ['ConfigName', text],
  },
  ['Runtime'],
);

const dnsConfig = struct<DnsConfig>({
  nameservers: ['Nameservers', sparse(texts)],
  search: ['Search', sparse(texts)],
  options: ['Options', sparse(texts)],
});

type WirePrivileges = Pick<Privileges, 'noNewPrivileges' | 'selinux'> & {
  seccomp: { mode: string; profile: Buffer } | undefined;
  apparmor: { mode: string } | undefined;
};
const givenPrivileges: Codec<Privileges> = via(
  struct<WirePrivileges>(
    {
      selinux: [
        'SELinuxContext',
        maybe(
          struct<SelinuxContext>({
            disable: ['Disable', flag],
            user: ['User', text],
            role: ['Role', text],
            type: ['Type', text],
            level: ['Level', text],
          }),
        ),
      ],
      seccomp: [
        'Seccomp',
        maybe(
          struct<{ mode: string; profile: Buffer }>({
            mode: ['Mode', sparse(text)],
            profile: ['Profile', sparse(base64)],
          }),
        ),
      ],
      apparmor: ['AppArmor', maybe(struct<{ mode: string }>({ mode: ['Mode', sparse(text)] }))],
      noNewPrivileges: ['NoNewPrivileges', flag],
    },
    ['CredentialSpec'],
  ),
  ({ seccomp, apparmor, ...rest }) => ({
    ...rest,
    seccompMode: seccomp?.mode ?? '',
    seccompProfile: seccomp?.profile ?? Buffer.alloc(0),
    apparmorMode: apparmor?.mode ?? '',
  }),
  ({ seccompMode: mode, seccompProfile: profile, apparmorMode, ...rest }) => ({
    ...rest,
    seccomp: mode === '' ? undefined : { mode, profile },
    apparmor: apparmorMode === '' ? undefined : { mode: apparmorMode },
  }),
);

const privileges: Codec<Privileges> = {
  decode: givenPrivileges.decode,
  encode: (value) => ({
    CredentialSpec: null,
    SELinuxContext: null,
    ...(givenPrivileges.encode(value) as object),
  }),
};

const shownContainerSpec = struct<Omit<ContainerSpec, 'registryAuth'>>({
  image: ['Image', sparse(text)],
  labels: ['Labels', sparse(textMap)],
  command: ['Command', sparse(texts)],
  args: ['Args', sparse(texts)],
  hostname: ['Hostname', sparse(text)],
  env: ['Env', sparse(texts)],
  dir: ['Dir', sparse(text)],
  user: ['User', sparse(text)],
  groups: ['Groups', sparse(texts)],
  stopSignal: ['StopSignal', sparse(text)],
  tty: ['TTY', sparse(flag)],
  openStdin: ['OpenStdin', sparse(flag)],
  readOnly: ['ReadOnly', sparse(flag)],
  init: ['Init', maybe(flag)],
  mounts: ['Mounts', sparse(list(mount))],
  stopGracePeriodNs: ['StopGracePeriod', maybe(int64)],
  healthcheck: ['Healthcheck', maybe(healthcheck)],
  hosts: ['Hosts', sparse(texts)],
  dns: ['DNSConfig', maybe(dnsConfig)],
  secrets: ['Secrets', sparse(list(secretReference))],
  configs: ['Configs', sparse(list(configReference))],
  isolation: ['Isolation', sparse(anyCase)],
  sysctls: ['Sysctls', sparse(textMap)],
  capabilityAdd: ['CapabilityAdd', sparse(texts)],
  capabilityDrop: ['CapabilityDrop', sparse(texts)],
  ulimits: ['Ulimits', sparse(list(ulimit))],
  oomScoreAdj: ['OomScoreAdj', sparse(int64)],
  privileges: ['Privileges', maybe(privileges)],
});

/** Registry credentials have no JSON field, because they arrive in a header and are never returned. */
const containerSpec: Codec<ContainerSpec> = via(
  shownContainerSpec,
  (shown) => ({ ...shown, registryAuth: '' }),
  ({ registryAuth: _, ...shown }) => shown,
);

type WireGeneric = {
  named: { kind: string; value: string } | undefined;
  discrete: { kind: string; value: number } | undefined;
};
export const genericResource: Codec<GenericResource> = via(
  struct<WireGeneric>({
    named: [
      'NamedResourceSpec',
      maybe(
        struct<{ kind: string; value: string }>({
          kind: ['Kind', sparse(text)],
          value: ['Value', sparse(text)],
        }),
      ),
    ],
    discrete: [
      'DiscreteResourceSpec',
      maybe(
        struct<{ kind: string; value: number }>({
          kind: ['Kind', sparse(text)],
          value: ['Value', sparse(int64)],
        }),
      ),
    ],
  }),
  ({ named, discrete }) => {
    if (discrete !== undefined) {
      return { kind: discrete.kind, value: { $case: 'discrete', value: discrete.value } };
    }
    return {
      kind: named?.kind ?? '',
      value: named === undefined ? undefined : { $case: 'named', value: named.value },
    };
  },
  ({ kind, value }) => ({
    named: value?.$case === 'named' ? { kind, value: value.value } : undefined,
    discrete: value?.$case === 'discrete' ? { kind, value: value.value } : undefined,
  }),
);

/**
 * Limits and reservations share one codec. In Docker, only limits have pids and only reservations have generic
 * resources.
 */
export const resources = struct<Resources>({
  nanoCpus: ['NanoCPUs', sparse(int64)],
  memoryBytes: ['MemoryBytes', sparse(int64)],
  pids: ['Pids', sparse(int64)],
  generic: ['GenericResources', sparse(list(genericResource))],
});

const resourceRequirements = struct<ResourceRequirements>({
  limits: ['Limits', maybe(resources)],
  reservations: ['Reservations', maybe(resources)],
  swapBytes: ['SwapBytes', maybe(int64)],
  memorySwappiness: ['MemorySwappiness', maybe(int64)],
});

export const restartPolicy = struct<RestartPolicy>({
  condition: ['Condition', sparse(text)],
  delayNs: ['Delay', maybe(int64)],
  maxAttempts: ['MaxAttempts', maybe(uint64)],
  windowNs: ['Window', maybe(int64)],
});

export const platform = struct<Platform>({
  architecture: ['Architecture', sparse(text)],
  os: ['OS', sparse(text)],
});

type WirePreference = { spread: { descriptor: string } | undefined };
const preference: Codec<string> = via(
  struct<WirePreference>({
    spread: [
      'Spread',
      maybe(struct<{ descriptor: string }>({ descriptor: ['SpreadDescriptor', text] })),
    ],
  }),
  ({ spread }) => spread?.descriptor ?? '',
  (descriptor) => ({ spread: { descriptor } }),
);

const placement = struct<Placement>({
  constraints: ['Constraints', sparse(texts)],
  spreadOver: ['Preferences', sparse(list(preference))],
  maxReplicasPerNode: ['MaxReplicas', sparse(uint64)],
  platforms: ['Platforms', sparse(list(platform))],
});

export const networkAttachmentConfig = struct<NetworkAttachmentConfig>({
  target: ['Target', sparse(text)],
  aliases: ['Aliases', sparse(texts)],
  driverOptions: ['DriverOpts', sparse(textMap)],
});

export const taskSpec: Codec<TaskSpec> = withLargeIntegers(
  struct<Omit<TaskSpec, 'largeIntegers'>>(
    {
      // ContainerSpec and Resources must be present, because the CLI dereferences them without a nil check.
      container: ['ContainerSpec', containerSpec as Codec<ContainerSpec | undefined>],
      resources: ['Resources', maybe(resourceRequirements)],
      restart: ['RestartPolicy', maybe(restartPolicy)],
      placement: ['Placement', maybe(placement)],
      networks: ['Networks', sparse(list(networkAttachmentConfig))],
      logDriver: ['LogDriver', maybe(driverConfig)],
      forceUpdate: ['ForceUpdate', uint64],
      runtime: ['Runtime', sparse(text)],
    },
    ['PluginSpec', 'NetworkAttachmentSpec'],
  ),
);
