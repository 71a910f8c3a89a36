// Tests that the autoscaler reads a metric from a service that publishes no port, wherever that service's task runs.

import test from 'ava';
import type { ServiceJson } from '../../shared/docker/api/swarm.ts';
import { TestCluster, until } from './support/cluster.ts';

const cluster = new TestCluster('e2e-src');
test.before(async () => {
  await cluster.up(2, 1);
  await cluster.ready(cluster.host(1), 2);
});
test.after.always(() => cluster.down());

test('a service scales from zero on an unpublished source, which moves and loses its host', async (t) => {
  const [h1, h2] = [cluster.host(1), cluster.host(2)];
  const scalesTo = (count: number) =>
    until(`${count} workers`, async () => {
      const { body } = await cluster.api(h1, 'GET', '/services/worker');
      return (body as ServiceJson).Spec.Mode.Replicated?.Replicas === count;
    });
  await cluster.ok(h1, 'network create -d overlay jobs');
  const labels = `--label autoscale.min=0 --label autoscale.max=5 --label autoscale.http.per-replica=100
    --label autoscale.http.url=http://queue:8080/depth --label autoscale.down.stabilize=1s`;
  await cluster.create(
    h1,
    'worker',
    `-d --replicas 0 --init --network jobs ${labels}`,
    'sleep',
    '1000',
  );

  // The queue reports a greater depth after each move.
  const serve = 'mkdir /tmp/w; echo $((DEPTH)) >/tmp/w/depth; exec httpd -f -p 8080 -h /tmp/w';
  const flags = `-d --init --network jobs --constraint node.hostname==h1 --env DEPTH=100`;
  await cluster.create(h1, 'queue', flags, 'sh', '-c', serve);
  await scalesTo(1);

  await cluster.ok(
    h1,
    'service update -d --env-add DEPTH=200 --constraint-rm node.hostname==h1 --constraint-add node.hostname==h2 queue',
  );
  await scalesTo(2);

  await cluster.local('kill', '--host', h2.name);
  await until('the reason in the explanation', async () =>
    /queue has no running, healthy task/.test(
      await cluster.shoal(h1, 'service', 'explain', 'worker'),
    ),
  );
  await cluster.ok(
    h1,
    'service update -d --env-add DEPTH=300 --constraint-rm node.hostname==h2 queue',
  );
  await scalesTo(3);
  t.pass();
});
