# An application with four data stores and uploads, written for `docker compose up`. Redis and RabbitMQ keep their data in
# their images' volumes, RabbitMQ has no hostname, and no bind is read-only.
services:
  mariadb:
    image: shoal-mariadb:1
    restart: always
    environment: {MARIADB_DATABASE: notes, MARIADB_USER: notes, MARIADB_PASSWORD: example}
    volumes: [mariadb:/var/lib/mysql, ./initdb:/docker-entrypoint-initdb.d]
    healthcheck:
      test: [CMD, mariadb, --host=mariadb, --user=notes, --password=example, -e, SELECT 1]
      interval: 3s
      retries: 2
  postgres:
    image: shoal-postgres:1
    restart: always
    shm_size: 128mb
    environment: {POSTGRES_PASSWORD: example}
    volumes: [./postgres:/var/lib/postgresql/data]
    # Without -h, the check also passes during the import, and `schema` could not connect.
    healthcheck: {test: [CMD-SHELL, pg_isready -h 127.0.0.1 -U postgres], interval: 10s}
  redis:
    image: shoal-redis:1
    restart: always
    command: redis-server --appendonly yes --appendfsync always
  rabbitmq:
    image: shoal-rabbitmq:1
    restart: unless-stopped
  schema:
    image: shoal-notes:1
    command: psql postgres://postgres:example@postgres -c "CREATE TABLE IF NOT EXISTS notes (value text)"
    depends_on:
      postgres: {condition: service_healthy}
  web:
    image: shoal-notes:1
    init: true
    ports: ["8080:80"]
    volumes: [./app:/app, ./uploads:/uploads]
    depends_on:
      mariadb: {condition: service_healthy}
      postgres: {condition: service_healthy}
      redis: {condition: service_started}
      rabbitmq: {condition: service_started}
volumes:
  mariadb:
