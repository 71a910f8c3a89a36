# The keys that the projects do not use. This file is validated, but never deployed.
x-single-node: true
x-replicate: true

services:
  # Shoal warns that these keys have no effect in a cluster.
  ignored:
    image: example.test/app:1
    annotations: {com.example.note: text}
    attach: false
    blkio_config: {weight: 300}
    cgroup_parent: apps
    cgroupns_mode: private
    cpu_count: 2
    cpu_percent: 50
    cpu_rt_period: 1000000
    cpu_rt_runtime: 950000
    cpuset: "0"
    credential_spec: {file: account.json}
    depends_on:
      gpu: {condition: service_started, restart: true}
    develop: {watch: [{path: ., action: rebuild}]}
    domainname: example.test
    external_links: [legacy]
    isolation: default
    mac_address: "02:00:00:00:00:01"
    models: [assistant]
    networks:
      default:
        gw_priority: 1
        ipv4_address: 172.29.0.5
        ipv6_address: "fd00::5"
        link_local_ips: [169.254.0.5]
        mac_address: "02:00:00:00:00:02"
        priority: 1
    oom_kill_disable: true
    ports: [{target: 80, name: web, app_protocol: http}]
    post_start: [{command: warm-up}]
    pre_stop: [{command: flush, user: root, privileged: true}]
    provider: {type: cloud}
    pull_refresh_after: 1d
    runtime: runc
    storage_opt: {size: 1g}
    use_api_socket: true
    userns_mode: host
    uts: host
    volumes:
      - {type: bind, source: /srv, target: /srv, bind: {selinux: z}}
      - {type: volume, source: legacy, target: /data, volume: {labels: {com.example.kind: data}}}
      - {type: image, source: example.test/app:1, target: /image, image: {subpath: bin}}

  gpu:
    image: example.test/app:1
    gpus: &gpus
      - {driver: nvidia, count: 1, capabilities: [gpu], options: {mode: shared}}
      - {driver: cdi, device_ids: [vendor.example/gpu=0], capabilities: [gpu]}
    deploy:
      resources:
        reservations:
          devices: *gpus
          generic_resources: [{discrete_resource_spec: {kind: fpga, value: 1}}]

  extensions:
    image: example.test/app:1
    deploy:
      x-autoscale: {max: 3, cpu: 60%}
      x-availability-group: db
      x-canary: {replicas: 1}
      x-cron: "0 3 * * *"
      x-http: {host: shop.example.test, port: 80}

  extensions-of-service:
    image: example.test/app:1
    x-autoscale: {max: 3, cpu: 60%}
    volumes: [{type: bind, source: /srv/uploads, target: /uploads, x-shared: true, x-replicate: {size: 1G, limit: 2G}}]
    x-availability-group: db
    x-canary: {replicas: 1}
    x-cron: "0 3 * * *"
    x-http: {host: shop.example.test, port: 80}

  hooked:
    image: example.test/app:1
    pre_stop: [{command: flush, working_dir: /tmp, environment: {MODE: fast}}]
    pre_start:
      - {command: migrate, environment: {MODE: fast}, user: root, working_dir: /tmp, x-timeout: 1m}
      - {image: example.test/tool:1, entrypoint: prepare, per_replica: false, privileged: true}

  built:
    build:
      additional_contexts: {extra: ../extra}
      cache_from: [example.test/cache:1]
      cache_to: [type=inline]
      dockerfile_inline: FROM scratch
      entitlements: [network.host]
      extra_hosts: ["printer=192.0.2.7"]
      isolation: default
      network: none
      no_cache_filter: [release]
      platforms: [linux/arm64]
      privileged: true
      provenance: mode=max
      sbom: "true"
      secrets: [{source: inline, target: token, uid: "1", gid: "1", mode: 0o400}]
      shm_size: 8m
      ssh: [default]
      tags: ["example.test/built:1"]
      ulimits: {nofile: {soft: 1024, hard: 2048}}

models:
  assistant: {model: example.test/model:1}

networks:
  default: {enable_ipv4: true}
  legacy: {external: {name: old-network}}

volumes:
  legacy: {external: {name: old-volume}}
  uploads: {x-shared: true, x-copies: one, x-replicate: {size: 1G, limit: 2G}}
  cluster:
    driver: csi.example.test
    x-cluster-spec:
      group: databases
      access_mode: {scope: single, sharing: none, mount_volume: {fs_type: ext4, mount_flags: [noatime]}}
      accessibility_requirements: {requisite: [{segments: {zone: a}}], preferred: [{segments: {zone: a}}]}
      capacity_range: {required_bytes: 1g, limit_bytes: 2g}
      secrets: [{key: password, secret: inline}]
      availability: active
  block:
    driver: csi.example.test
    x-cluster-spec: {access_mode: {block_volume: {}}}

secrets:
  legacy: {external: {name: old-secret}}
  inline: {content: text, template_driver: golang}
  from-driver: {driver: vault, driver_opts: {path: shop}}

configs:
  legacy: {external: {name: old-config}}
  template: {content: text, template_driver: golang}
