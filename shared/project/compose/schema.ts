import { COPY_MODES } from '../../model/volume/copies.ts';
import { shortPorts } from './ports.ts';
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
  unapplied,
} from './shape.ts';
import { SINGLE_NODE_KEY } from './single-node.ts';
import { CLUSTER_SPEC, CLUSTER_SPEC_KEY } from './x-cluster-spec.ts';
import { COPIES_KEY } from './x-copies.ts';
import { REPLICATE_KEY, VOLUME_REPLICATE } from './x-replicate.ts';
import { SHARED_KEY } from './x-shared.ts';

const ACCEPT_CHANGES = 'to apply it to this existing service, deploy with --accept-changes';
const OPEN = `the port is open on all addresses of all hosts; ${ACCEPT_CHANGES}`;
const EVERYWHERE = `specifies a host address, which has no effect in a cluster: ${OPEN}`;

/** The shape of a key that gives access to the host. An existing service keeps its privileges until the user accepts the change. */
const hostAccess = (shape: Shape) => byMeaning(shape, ignored(ACCEPT_CHANGES));

const deviceRequests = list(
  keys({
    capabilities: list(text),
    count: text,
    device_ids: list(text),
    driver: text,
    options: unapplied,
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
  provenance: unapplied,
  sbom: unapplied,
  pull: flag,
  target: text,
  shm_size: bytes,
  extra_hosts: extraHosts,
  isolation: unapplied,
  privileged: flag,
  secrets: files,
  tags: list(text),
  ulimits,
  platforms: list(text),
});

const service = keys({
  annotations: unapplied,
  attach: unapplied,
  blkio_config: unapplied,
  build: either(text, build),
  cap_add: list(text),
  cap_drop: list(text),
  cgroup: hostAccess(text),
  cgroup_parent: unapplied,
  cgroupns_mode: unapplied,
  command: texts,
  configs: files,
  container_name: text,
  cpu_count: unapplied,
  cpu_percent: unapplied,
  cpu_period: number,
  cpu_quota: number,
  cpu_rt_period: unapplied,
  cpu_rt_runtime: unapplied,
  cpu_shares: count,
  cpus: number,
  cpuset: unapplied,
  credential_spec: unapplied,
  depends_on: either(
    list(text),
    map(
      keys({
        condition: choice('service_started', 'service_healthy', 'service_completed_successfully'),
        required: flag,
        restart: unapplied,
      }),
    ),
  ),
  deploy,
  ...EXTENSIONS,
  develop: unapplied,
  device_cgroup_rules: hostAccess(list(text)),
  devices: hostAccess(list(either(text, keys({ source: text, target: text, permissions: text })))),
  dns: texts,
  dns_opt: list(text),
  dns_search: texts,
  domainname: unapplied,
  entrypoint: texts,
  env_file: either(
    text,
    list(either(text, keys({ path: text, format: choice('raw'), required: flag }))),
  ),
  environment: pairs,
  expose: list(text),
  extends: either(text, keys({ service: text, file: text })),
  external_links: unapplied,
  extra_hosts: extraHosts,
  gpus: hostAccess(either(choice('all'), deviceRequests)),
  group_add: list(text),
  healthcheck: health,
  hostname: text,
  image: text,
  init: flag,
  ipc: hostAccess(text),
  isolation: unapplied,
  label_file: texts,
  labels: pairs,
  links: list(text),
  logging: keys({ driver: text, options: map(text) }),
  mac_address: unapplied,
  mem_limit: bytes,
  mem_reservation: bytes,
  mem_swappiness: number,
  memswap_limit: text,
  models: unapplied,
  network_mode: hostAccess(text),
  networks: either(
    list(text),
    map(
      keys({
        aliases: list(text),
        driver_opts: map(text),
        gw_priority: unapplied,
        interface_name: text,
        ipv4_address: unapplied,
        ipv6_address: unapplied,
        link_local_ips: unapplied,
        mac_address: unapplied,
        priority: unapplied,
      }),
    ),
  ),
  oom_kill_disable: unapplied,
  oom_score_adj: number,
  pid: hostAccess(text),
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
        app_protocol: unapplied,
        host_ip: byMeaning(text, ignored(OPEN)),
        mode: choice('ingress', 'host'),
        name: unapplied,
        protocol: choice('tcp', 'udp', 'sctp'),
        published: text,
        target: count,
      }),
    ),
  ),
  post_start: unapplied,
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
      privileged: unapplied,
      user: unapplied,
      working_dir: text,
    }),
  ),
  privileged: hostAccess(flag),
  profiles: list(text),
  provider: unapplied,
  pull_policy: text,
  pull_refresh_after: unapplied,
  read_only: flag,
  restart: text,
  runtime: unapplied,
  scale: count,
  secrets: files,
  security_opt: list(text),
  shm_size: bytes,
  stdin_open: flag,
  stop_grace_period: duration,
  stop_signal: text,
  storage_opt: unapplied,
  sysctls: pairs,
  tmpfs: texts,
  tty: flag,
  ulimits,
  use_api_socket: unapplied,
  user: text,
  userns_mode: unapplied,
  uts: unapplied,
  volumes: list(
    either(
      text,
      keys({
        bind: keys({
          create_host_path: flag,
          propagation: text,
          recursive: choice('enabled', 'disabled', 'writable', 'readonly'),
          selinux: unapplied,
        }),
        consistency: text,
        image: unapplied,
        read_only: flag,
        source: text,
        target: text,
        tmpfs: keys({ size: bytes, mode: fileMode }),
        type: choice('volume', 'bind', 'tmpfs', 'cluster', 'npipe', 'image'),
        volume: keys({
          labels: unapplied,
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

/** The schema of the Compose Specification. `unapplied-keys.ts` classifies the keys that are marked with `unapplied`. */
export const COMPOSE: Shape = keys({
  version: text,
  name: text,
  include: list(either(text, keys({ path: texts, env_file: texts, project_directory: text }))),
  services: map(service),
  [SINGLE_NODE_KEY]: text,
  [REPLICATE_KEY]: flag,
  models: unapplied,
  networks: map(
    keys({
      attachable: flag,
      driver: remarked((driver) =>
        driver === 'bridge'
          ? 'is a single-host driver: an overlay network is created instead'
          : undefined,
      ),
      driver_opts: map(text),
      enable_ipv4: unapplied,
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
