# PostgreSQL, and a web server with an HTTPS route that reports its rows. Both are tied to nodes that will be lost.
services:
  db:
    image: shoal-databases:1
    command: [start-postgres]
    user: postgres
    volumes: [pgdata:/pgdata]
    deploy:
      placement: {constraints: [node.hostname==h2]}
      update_config: {monitor: 100ms}
  web:
    build: web
    init: true
    x-http: {host: shop.example.com, port: 80}
    deploy:
      placement: {constraints: [node.labels.tier==front]}
      update_config: {monitor: 100ms}
volumes:
  pgdata:
