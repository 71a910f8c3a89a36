# Builds, dependencies, health checks, restart policies and shutdown.
services:
  database:
    image: example.test/app:1
    healthcheck:
      test: [CMD, is-ready, --user, two words]
      interval: 20s
      timeout: 20s
      retries: 3
      start_period: 30s
      start_interval: 500ms
    volumes: ["in-memory:/in-memory"]
    stop_signal: SIGINT
    stop_grace_period: 30s
    pre_stop:
      - {command: [flush, --all]}

  migrate:
    image: example.test/app:1
    command: migrate
    volumes: ["state:/state"]
    depends_on:
      database: {condition: service_healthy}

  app:
    build:
      context: app
      dockerfile: App.dockerfile
      target: release
      args: {EDITION: community}
      labels: {com.example.built: "yes"}
      no_cache: true
      pull: false
    pull_policy: build
    volumes: ["state:/state"]
    healthcheck: {disable: true}
    depends_on:
      migrate: {condition: service_completed_successfully}
      debug: {condition: service_started, required: false}
    restart: on-failure

  once:
    image: example.test/app:1
    # The image exists, so the service is not built.
    build: {context: app, dockerfile: App.dockerfile}
    restart: "no"

  retried:
    image: example.test/app:1
    deploy:
      mode: replicated
      replicas: 1
      labels: {com.example.tier: worker}
      restart_policy: {condition: on-failure, delay: 1s, max_attempts: 3, window: 1m}
      update_config: &update
        {parallelism: 1, delay: 1s, failure_action: pause, monitor: 1s, max_failure_ratio: 0, order: stop-first}
      rollback_config: *update
      placement:
        constraints: [node.platform.os == linux]
        preferences: [{spread: node.labels.zone}]
        max_replicas_per_node: 1

  published:
    image: example.test/app:1
    ports: ["8099:80"]

  scaled:
    image: example.test/app:1
    scale: 2

  debug:
    image: example.test/app:1
    profiles: [debug]

volumes:
  state:
  in-memory: {driver_opts: {type: tmpfs, device: tmpfs, o: size=1m}}
