# Environment, command, user, privileges and limits.
version: "3.9"
name: ignored-because-the-client-names-the-project
include:
  - path: included/compose.yaml
    env_file: included/variables.env
    project_directory: included

services:
  variables:
    extends: {file: shared/base.yaml, service: base}
    command: serve --title "two words" '$$HOME' ${FROM_DOTENV}
    env_file:
      - plain.env
      - {path: raw.env, format: raw}
      - {path: absent.env, required: false}
    environment:
      EMPTY: ""
      UNSET:
      FROM_DOTENV:
      NUMBER: 1.50
      BOOLEAN: true
      DEFAULT: ${UNSET:-fallback}
      EMPTY_DEFAULT: ${EMPTY_IN_DOTENV-fallback}
      ALTERNATIVE: ${FROM_DOTENV:+${UNSET:-nested}}
      PROJECT: ${COMPOSE_PROJECT_NAME}
      TEMPLATE: "{{.Name}}"
      OVERRIDDEN: environment
      LINES: "first\nsecond"
    labels: {com.example.team: shop, com.example.empty: ""}
    label_file: labels.env
    hostname: app.example.test
    working_dir: /srv/app
    stdin_open: true
    tty: true
    init: true
    platform: linux
    logging: {driver: json-file, options: {max-size: 1m}}
    restart: always

  confined:
    image: example.test/app:1
    entrypoint: [/usr/local/bin/start, --flag]
    user: app:staff
    group_add: [audio, "4000"]
    cap_add: [NET_ADMIN]
    cap_drop: [CHOWN, MKNOD]
    security_opt: ["no-new-privileges:true"]
    read_only: true
    sysctls: {net.core.somaxconn: 512}
    ulimits: {nproc: 500, nofile: {soft: 1000, hard: 2000}}
    oom_score_adj: 200
    cpus: 0.5
    cpu_shares: 512
    mem_limit: 128m
    mem_reservation: 32m
    memswap_limit: 192m
    mem_swappiness: 10
    pids_limit: 200
    devices:
      - /dev/zero:/dev/source:r
      - {source: /dev/full, target: /dev/sink, permissions: rw}
    device_cgroup_rules: ["c 1:11 r"]
    restart: unless-stopped

  privileged:
    image: example.test/app:1
    entrypoint: []
    command: [monitor, ""]
    privileged: true
    pid: host
    ipc: host
    cgroup: host
    cpu_period: 100000
    cpu_quota: 80000
    restart: always
