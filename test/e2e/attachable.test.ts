// Tests standalone containers on an attachable overlay network, with one manager and two workers.
import test from 'ava';
import { type Host, IMAGE, PAGE, TestCluster, until } from './support/cluster.ts';
import { transcript } from './support/transcript.ts';

const cluster = new TestCluster('e2e-att');

test.before(() => cluster.up(3, 1));
test.after.always(() => cluster.down());

/** Fetches the test page from `name` inside a container. */
const asks = async (host: Host, container: string, name: string) =>
  cluster.ok(host, `exec ${container} timeout 5 wget -qO- http://${name}${PAGE}`);

test.serial('containers and services on all hosts resolve each other by name', async (t) => {
  const [manager, left, right] = [1, 2, 3].map((index) => cluster.host(index)) as [
    Host,
    Host,
    Host,
  ];
  await cluster.ok(manager, 'network create -d overlay --attachable --subnet 10.77.0.0/24 shared');
  await cluster.ok(manager, 'network create -d overlay closed');
  await cluster.ok(
    manager,
    'service create -d --no-resolve-image --name web --network shared',
    IMAGE,
  );
  const start = 'run -d --pull never --restart always --network shared';
  await cluster.ok(left, `${start} --name db --hostname first --network-alias store`, IMAGE);
  await transcript(
    t,
    right,
    `
    $ docker run -d --pull never --name app --hostname app ${IMAGE}
    <id>
    $ docker network connect --ip 10.77.0.50 shared app
    $ docker network ls --filter driver=overlay --format '{{.Name}} {{.Scope}}'
    ingress swarm
    shared swarm
    $ docker network inspect --format '{{.Name}} {{.Attachable}}' shared
    shared true
    $ docker network connect shared app
    Error response from daemon: endpoint with name app already exists in network shared
    => 1
    $ docker run --rm --pull never --network closed ${IMAGE} true
    ... Could not attach to network closed: rpc error: code = PermissionDenied desc = network closed not manually attachable
    Run 'docker run --help' for more information
    => 125
    $ docker run --rm --pull never --network shared --ip 10.77.0.50 ${IMAGE} true
    ... Could not attach to network shared: Address already in use
    Run 'docker run --help' for more information
    => 125
    `,
  );
  t.regex(await asks(right, 'app', 'db'), /^Hello from first .*10\.77\.0\.50\]/);
  t.regex(await asks(right, 'app', 'store'), /^Hello from first /);
  t.regex(await asks(left, 'db', 'app'), /^Hello from app /);
  await until('the service to answer a container', () => asks(left, 'db', 'web'));
  const task = await until('the task to run', async () => (await cluster.tasks(manager, 'web'))[0]);
  const id = task.Status.ContainerStatus?.ContainerID ?? '';
  const nodes = await cluster.nodes(manager);
  const name = nodes.find((node) => node.ID === task.NodeID)?.Description.Hostname;
  const host = cluster.hosts.find((one) => one.name === name) as Host;
  t.regex(await asks(host, id, 'store'), /^Hello from first /);
});

test.serial(
  'containers and services keep their network after daemon and host failures',
  async (t) => {
    const [manager, left, right] = [1, 2, 3].map((index) => cluster.host(index)) as [
      Host,
      Host,
      Host,
    ];
    await Promise.all([
      cluster.local('kill', '--host', left.name),
      cluster.local('kill', '--host', right.name, '--only', 'agent'),
      cluster.local('kill', '--host', manager.name, '--only', 'manager'),
    ]);
    await cluster.local('start', '--host', left.name);
    await until('the container of the host without power', () => asks(right, 'app', 'store'));
    t.regex(await until('the other way', () => asks(left, 'db', 'app')), /^Hello from app /);
    await until('the manager to answer', () => cluster.nodes(manager));
    const refused = await cluster.docker(manager, 'network rm shared');
    t.regex(refused.stderr, /network shared is in use by service web/);
    await cluster.ok(manager, 'service rm web');
    t.regex((await cluster.docker(manager, 'network rm shared')).stderr, /is in use by task/);
    await Promise.all([cluster.ok(left, 'rm -f db'), cluster.ok(right, 'rm -f app')]);
    // The network can be removed only if no attachment was leaked or duplicated.
    await until('the network to be unused', async () => {
      const { code, stderr } = await cluster.docker(manager, 'network rm shared');
      if (code !== 0) throw new Error(stderr);
      return true;
    });
  },
);
