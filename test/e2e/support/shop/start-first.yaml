# Replaces the task of PostgreSQL, with the order that files for updates without downtime often give to every service.
services:
  db:
    environment: {VERSION: "2"}
    deploy:
      update_config: {order: start-first}
