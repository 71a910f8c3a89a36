import { COPY_MODES } from '../../model/volume/copies.ts';
import { isSupportedNetworkMode } from './network-mode.ts';
import { shortPorts } from './ports.ts';
import { securityRemark } from './privileges.ts';
import { parsePullPolicy } from './pull-policy.ts';
import {
  anything,
  byMeaning,
  bytes,
  choice,
  count,
  duration,
  either,
  fileMode,
  flag,
  ignored,
  keys,
  list,
  map,
  number,
  pairs,
  remarked,
  type Shape,
  text,
  texts,
} from './shape.ts';
import { SINGLE_NODE_KEY } from './single-node.ts';
import { CLUSTER_SPEC, CLUSTER_SPEC_KEY } from './x-cluster-spec.ts';
import { COPIES_KEY } from './x-copies.ts';
import { REPLICATE_KEY, VOLUME_REPLICATE } from './x-replicate.ts';
import { SHARED_KEY } from './x-shared.ts';

const RESOURCES = 'set deploy.resources';

const ACCEPT_CHANGES = 'to apply it to this existing service, deploy with --accept-changes';
const OPEN = `the port is open on all addresses of all hosts; ${ACCEPT_CHANGES}`;
const EVERYWHERE = `specifies a host address, which has no effect in a cluster: ${OPEN}`;

/** The shape of a key that gives access to the host. An existing service keeps its privileges until the user accepts the change. */
const hostAccess = (shape: Shape) => byMeaning(shape, ignored(ACCEPT_CHANGES));

const hostNamespace = remarked((mode) =>
  ['host', 'private', ''].includes(mode)
    ? undefined
    : 'has no effect in a cluster: only "host" is supported',
);

const deviceRequests = list(
  keys({
    capabilities: list(text),
    count: text,
    device_ids: list(text),
    driver: text,
    options: ignored(),
  }),
);

const health = keys({
  disable: flag,
  interval: duration,
  retries: count,
  test: texts,
  timeout: duration,
  start_period: duration,
  start_interval: duration,
});

const update = keys({
  parallelism: count,
  delay: duration,
  failure_action: choice('pause', 'continue', 'rollback'),
  monitor: duration,
  max_failure_ratio: number,
  order: choice('stop-first', 'start-first'),
});

/** The extensions that a service and its `deploy` section can have. Their readers validate them. */
export const EXTENSIONS = {
  'x-autoscale': anything,
  'x-availability-group': anything,
  'x-canary': anything,
  'x-cron': anything,
  'x-http': anything,
};

const deploy = keys({
  mode: choice('replicated', 'global', 'replicated-job', 'global-job'),
  endpoint_mode: choice('vip', 'dnsrr'),
  replicas: count,
  labels: pairs,
  rollback_config: update,
  update_config: update,
  resources: keys({
    limits: keys({ cpus: number, memory: bytes, pids: count }),
    reservations: keys({
      cpus: number,
      memory: bytes,
      generic_resources: list(keys({ discrete_resource_spec: keys({ kind: text, value: count }) })),
      devices: hostAccess(deviceRequests),
    }),
  }),
  restart_policy: keys({
    condition: choice('none', 'on-failure', 'any'),
    delay: duration,
    max_attempts: count,
    window: duration,
  }),
  placement: keys({
    constraints: list(text),
    preferences: list(keys({ spread: text })),
    max_replicas_per_node: count,
  }),
  ...EXTENSIONS,
});

const files = list(
  either(text, keys({ source: text, target: text, uid: text, gid: text, mode: fileMode })),
);

const extraHosts = either(list(text), map(texts));
const ulimits = map(either(number, keys({ soft: number, hard: number })));

const ATTESTATIONS = 'for attestations, build and push the image with "docker compose build"';

const build = keys({
  context: text,
  dockerfile: text,
  dockerfile_inline: text,
  entitlements: list(text),
  args: pairs,
  ssh: pairs,
  labels: pairs,
  cache_from: list(text),
  cache_to: list(text),
  no_cache: flag,
  no_cache_filter: texts,
  additional_contexts: pairs,
  network: text,
  provenance: ignored(ATTESTATIONS),
  sbom: ignored(ATTESTATIONS),
  pull: flag,
  target: text,
  shm_size: bytes,
  extra_hosts: extraHosts,
  isolation: ignored('the option applies only to Windows'),
  privileged: flag,
  secrets: files,
  tags: list(text),
  ulimits,
  platforms: list(text),
});

const service = keys({
  annotations: ignored('use labels'),
  attach: ignored(),
  blkio_config: ignored(),
  build: either(text, build),
  cap_add: list(text),
  cap_drop: list(text),
  cgroup: hostAccess(text),
  cgroup_parent: ignored(),
  cgroupns_mode: ignored(),
  command: texts,
  configs: files,
  container_name: text,
  cpu_count: ignored(RESOURCES),
  cpu_percent: ignored(RESOURCES),
  cpu_period: number,
  cpu_quota: number,
  cpu_rt_period: ignored(),
  cpu_rt_runtime: ignored(),
  cpu_shares: count,
  cpus: number,
  cpuset: ignored(RESOURCES),
  credential_spec: ignored('the option applies only to Windows'),
  depends_on: either(
    list(text),
    map(
      keys({
        condition: choice('service_started', 'service_healthy', 'service_completed_successfully'),
        required: flag,
        restart: ignored('failed tasks are replaced automatically'),
      }),
    ),
  ),
  deploy,
  ...EXTENSIONS,
  develop: ignored(),
  device_cgroup_rules: hostAccess(list(text)),
  devices: hostAccess(list(either(text, keys({ source: text, target: text, permissions: text })))),
  dns: texts,
  dns_opt: list(text),
  dns_search: texts,
  domainname: ignored('include the domain in hostname'),
  entrypoint: texts,
  env_file: either(
    text,
    list(either(text, keys({ path: text, format: choice('raw'), required: flag }))),
  ),
  environment: pairs,
  expose: list(text),
  extends: either(text, keys({ service: text, file: text })),
  external_links: ignored('attach both services to one network'),
  extra_hosts: extraHosts,
  gpus: hostAccess(either(choice('all'), deviceRequests)),
  group_add: list(text),
  healthcheck: health,
  hostname: text,
  image: text,
  init: flag,
  ipc: hostAccess(hostNamespace),
  isolation: ignored('the option applies only to Windows'),
  label_file: texts,
  labels: pairs,
  links: list(text),
  logging: keys({ driver: text, options: map(text) }),
  mac_address: ignored(),
  mem_limit: bytes,
  mem_reservation: bytes,
  mem_swappiness: number,
  memswap_limit: text,
  models: ignored(),
  network_mode: hostAccess(
    remarked((mode) =>
      mode === '' || mode.startsWith('container:') || isSupportedNetworkMode(mode)
        ? undefined
        : 'has no effect in a cluster: use host, none, bridge or service:NAME',
    ),
  ),
  networks: either(
    list(text),
    map(
      keys({
        aliases: list(text),
        driver_opts: map(text),
        gw_priority: ignored(),
        interface_name: text,
        ipv4_address: ignored(
          'task addresses are assigned automatically: connect by the service name',
        ),
        ipv6_address: ignored(),
        link_local_ips: ignored(),
        mac_address: ignored(),
        priority: ignored(),
      }),
    ),
  ),
  oom_kill_disable: ignored(),
  oom_score_adj: number,
  pid: hostAccess(hostNamespace),
  pids_limit: number,
  platform: text,
  ports: list(
    either(
      byMeaning(
        text,
        remarked((port) =>
          /^(0\.0\.0\.0|\[::\])?$/.test(shortPorts(port)?.address ?? '') ? undefined : EVERYWHERE,
        ),
      ),
      keys({
        app_protocol: ignored(),
        host_ip: byMeaning(text, ignored(OPEN)),
        mode: choice('ingress', 'host'),
        name: ignored(),
        protocol: choice('tcp', 'udp', 'sctp'),
        published: text,
        target: count,
      }),
    ),
  ),
  post_start: ignored("run the command from the service's entrypoint"),
  pre_start: byMeaning(
    list(
      keys({
        command: texts,
        entrypoint: texts,
        environment: pairs,
        image: text,
        per_replica: flag,
        privileged: flag,
        user: text,
        working_dir: text,
        'x-timeout': duration,
      }),
    ),
    ignored(ACCEPT_CHANGES),
  ),
  pre_stop: list(
    keys({
      command: texts,
      environment: pairs,
      privileged: ignored('the command has the privileges of the service'),
      user: ignored('the command runs as the user of the service'),
      working_dir: text,
    }),
  ),
  privileged: hostAccess(flag),
  profiles: list(text),
  provider: ignored(),
  pull_policy: remarked((policy) =>
    parsePullPolicy(policy) === undefined
      ? 'is ignored: expected always, missing, never, build, daily, weekly or every_DURATION'
      : undefined,
  ),
  pull_refresh_after: ignored('use pull_policy: every_DURATION'),
  read_only: flag,
  restart: text,
  runtime: ignored(),
  scale: count,
  secrets: files,
  security_opt: list(remarked(securityRemark)),
  shm_size: bytes,
  stdin_open: flag,
  stop_grace_period: duration,
  stop_signal: text,
  storage_opt: ignored(),
  sysctls: pairs,
  tmpfs: texts,
  tty: flag,
  ulimits,
  use_api_socket: ignored('bind-mount /var/run/docker.sock with volumes'),
  user: text,
  userns_mode: ignored(),
  uts: ignored(),
  volumes: list(
    either(
      text,
      keys({
        bind: keys({
          create_host_path: flag,
          propagation: text,
          recursive: choice('enabled', 'disabled', 'writable', 'readonly'),
          selinux: ignored(),
        }),
        consistency: text,
        image: ignored(),
        read_only: flag,
        source: text,
        target: text,
        tmpfs: keys({ size: bytes, mode: fileMode }),
        type: choice('volume', 'bind', 'tmpfs', 'cluster', 'npipe', 'image'),
        volume: keys({
          labels: ignored('set the labels in the top-level "volumes" section'),
          nocopy: flag,
          subpath: text,
        }),
        [SHARED_KEY]: flag,
        [REPLICATE_KEY]: VOLUME_REPLICATE,
      }),
    ),
  ),
  volumes_from: list(text),
  working_dir: text,
});

const external = either(flag, keys({ name: text }));

const content = {
  name: text,
  file: text,
  environment: text,
  content: text,
  external,
  labels: pairs,
  template_driver: text,
};

/** The schema of the Compose Specification. Keys that have no effect in a cluster are marked with `ignored`. */
export const COMPOSE: Shape = keys({
  version: text,
  name: text,
  include: list(either(text, keys({ path: texts, env_file: texts, project_directory: text }))),
  services: map(service),
  [SINGLE_NODE_KEY]: text,
  [REPLICATE_KEY]: flag,
  models: ignored(),
  networks: map(
    keys({
      attachable: flag,
      driver: remarked((driver) =>
        driver === 'bridge'
          ? 'is a single-host driver: an overlay network is created instead'
          : undefined,
      ),
      driver_opts: map(text),
      enable_ipv4: ignored(),
      enable_ipv6: flag,
      external,
      internal: flag,
      ipam: keys({
        driver: text,
        options: map(text),
        config: list(
          keys({ subnet: text, ip_range: text, gateway: text, aux_addresses: map(text) }),
        ),
      }),
      labels: pairs,
      name: text,
    }),
  ),
  volumes: map(
    keys({
      driver: text,
      driver_opts: map(text),
      external,
      labels: pairs,
      name: text,
      [CLUSTER_SPEC_KEY]: CLUSTER_SPEC,
      [COPIES_KEY]: choice(...COPY_MODES),
      [REPLICATE_KEY]: VOLUME_REPLICATE,
      [SHARED_KEY]: flag,
    }),
  ),
  secrets: map(keys({ ...content, driver: text, driver_opts: map(text) })),
  configs: map(keys(content)),
});
