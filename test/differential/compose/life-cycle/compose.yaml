# The project of life-cycle.ts. Both services run on one host, which the comparison restarts.
x-placement: &placement
  placement: {constraints: [node.role == manager]}
  update_config: {monitor: 1ms}
services:
  database:
    image: example.test/official:1
    restart: always
    healthcheck:
      test: [CMD, /.probe/bin/test, -e, /var/lib/official/ready]
      interval: 500ms
      start_period: 1ms
      retries: 1
    deploy: *placement
  setup:
    image: example.test/app:1
    deploy: *placement
