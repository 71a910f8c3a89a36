name: shop

# The first deployment generates the password, and the cluster stores it.
x-generate: {DB_PASSWORD: password}

services:
  # Serves the static page, and forwards /api and /uploads.
  web:
    build: web
    x-http: {host: "${SHOP_HOST:-shop.example.com}", port: 80}
    depends_on: [api, uploads]
    deploy:
      replicas: 2

  # Keeps no state, so it can run on any node and in any number.
  api:
    build: app
    command: node api.js
    pre_start:
      - command: node migrate.js
    environment: &connections
      PGHOST: db
      PGUSER: postgres
      REDIS_HOST: cache
    secrets: [db_password]
    depends_on:
      db: {condition: service_healthy}
      cache: {condition: service_started}
    deploy:
      resources: {reservations: {cpus: "0.25"}}
    x-autoscale: {min: 2, max: 6, cpu: 70%}

  worker:
    build: app
    command: node worker.js
    environment: *connections
    secrets: [db_password]
    depends_on: [api]

  # The files have their own service, so that their volume does not tie the API to one node.
  uploads:
    build: app
    command: node uploads.js
    volumes: [uploads:/uploads]

  db:
    image: postgres:15
    environment:
      POSTGRES_PASSWORD_FILE: /run/secrets/db_password
    secrets: [db_password]
    volumes: [pgdata:/var/lib/postgresql/data]
    healthcheck: {test: pg_isready -h 127.0.0.1 -U postgres, interval: 5s}

  # Holds the cache and the queue. Both are rebuilt from the database, so Redis saves nothing.
  cache:
    image: redis:7
    command: [redis-server, --save, ""]
    tmpfs: [/data]

volumes:
  pgdata:
  uploads:

secrets:
  db_password:
    environment: DB_PASSWORD
