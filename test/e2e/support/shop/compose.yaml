# PostgreSQL, three Redis members with Sentinel, and a web server that shares a volume with a worker.
x-defaults: &defaults
  image: shoal-databases:1
  restart: unless-stopped
  stop_grace_period: 20s
x-redis: &redis
  <<: *defaults
  command: [sh, /scripts/redis.sh]
  deploy: {update_config: {monitor: 100ms}}
services:
  db:
    <<: *defaults
    command: [start-postgres]
    user: postgres
    stop_signal: SIGINT
    volumes: [pgdata:/pgdata]
    deploy: {update_config: {monitor: 100ms}}
  redis1: {<<: *redis, hostname: member1, volumes: [redis1:/data, "./scripts:/scripts:ro"]}
  redis2: {<<: *redis, hostname: member2, volumes: [redis2:/data, "./scripts:/scripts:ro"]}
  redis3: {<<: *redis, hostname: member3, volumes: [redis3:/data, "./scripts:/scripts:ro"]}
  web:
    <<: *defaults
    command: [httpd, -f, -p, "80", -h, /acknowledged]
    init: true
    ports: ["8080:80"]
    volumes: [./acknowledged:/acknowledged]
    deploy: {update_config: {monitor: 100ms}}
  worker:
    <<: *defaults
    command: [sh, /scripts/worker.sh]
    volumes: [./acknowledged:/acknowledged, "./scripts:/scripts:ro"]
    deploy: {update_config: {monitor: 100ms}}
volumes:
  pgdata:
  redis1:
  redis2:
  redis3:
