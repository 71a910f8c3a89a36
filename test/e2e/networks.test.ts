// Tests the options of cluster networks, with one manager and two workers.
import test from 'ava';
import { LIFECYCLE_LABEL } from '../../shared/labels/names.ts';
import { type Host, IMAGE, PAGE, TestCluster, until } from './support/cluster.ts';

const cluster = new TestCluster('e2e-net');

test.before(() => cluster.up(3, 1));
test.after.always(() => cluster.down());

const hosts = () => [cluster.host(1), cluster.host(2)] as [Host, Host];
const inspect = async (host: Host, what: string, format: string) =>
  JSON.parse(await cluster.ok(host, `${what} --format`, `{{json ${format}}}`));
/** Fetches the test page from a name or address inside a container. */
const asks = (host: Host, container: string, name: string) =>
  cluster.ok(host, `exec ${container} timeout 5 wget -qO- http://${name}${PAGE}`);
/** Waits for a global service's container on a host, and returns its id. */
const inside = (name: string, host = cluster.host(2)) =>
  until(
    `${name} to run`,
    async () =>
      (await cluster.ok(host, `ps -q --filter label=com.docker.swarm.service.name=${name}`)) ||
      false,
  );

async function allAnswer(host: Host, container: string, name: string): Promise<void> {
  const answers = new Set<string>();
  await until(
    `the task of each host to answer at ${name}`,
    async () => answers.add(await asks(host, container, name)).size >= cluster.hosts.length,
  );
}

test.serial('services and containers get both IPv6 and IPv4 addresses', async (t) => {
  const [manager, worker] = hosts();
  const options = '-d overlay --attachable --ipv6 --subnet fd00:77::/64';
  await cluster.ok(manager, `network create ${options} six`);
  await cluster.ok(manager, 'network create -d overlay --ipv6 own');
  t.true(await inspect(manager, 'network inspect six', '.EnableIPv6'));
  const subnets = (await inspect(manager, 'network inspect six', '.IPAM.Config')).map(
    ({ Subnet }: { Subnet: string }) => Subnet,
  );
  t.is(subnets.length, 2);
  t.is(subnets[1], 'fd00:77::/64');
  const [, chosen] = await inspect(manager, 'network inspect own', '.IPAM.Config');
  t.regex(chosen.Subnet, /^fd53:686f:61.*::\/64$/);

  const service = '-d --no-resolve-image --mode global --network six --name web';
  await cluster.ok(manager, `service create ${service}`, IMAGE);
  const place = '--pull never --network six --ip6 fd00:77::77';
  await cluster.ok(worker, `run -d ${place} --name app --hostname app`, IMAGE);
  const vips = await inspect(manager, 'service inspect web', '.Endpoint.VirtualIPs');
  t.is(vips.length, 2);
  const address = vips[1].Addr.split('/')[0];
  t.regex(address, /^fd00:77::/);
  await allAnswer(worker, 'app', `[${address}]`);
  const found = await cluster.ok(worker, 'exec app nslookup -type=aaaa web 127.0.0.11');
  t.true(found.includes(address), found);
  const networks = await inspect(worker, 'inspect app', '.NetworkSettings.Networks');
  t.is(networks.six.GlobalIPv6Address, 'fd00:77::77');
  const refused = await cluster.docker(worker, `run --rm ${place}`, IMAGE, 'true');
  t.regex(refused.stderr, /Could not attach to network six: Address already in use/);
});

test.serial(
  'published ports are reachable over IPv6 when the ingress network has IPv6 enabled',
  async (t) => {
    const [manager, worker] = hosts();
    // Use the API, because the docker CLI would prompt for confirmation.
    t.is((await cluster.api(manager, 'DELETE', '/networks/ingress')).status, 204);
    await until('the ingress network to be gone', () =>
      cluster.ok(manager, 'network create -d overlay --ingress --ipv6 ingress'),
    );
    await cluster.ok(manager, 'service update -d --publish-add 8080:80 web');
    for (const [index, host] of [manager, worker].entries()) {
      const address = `fd00:99::${index + 1}`;
      await cluster.exec(host, 'ip', 'addr', 'add', `${address}/64`, 'dev', 'eth0', 'nodad');
    }
    const url = `http://[fd00:99::2]:8080${PAGE}`;
    const answer = await until('the published port', async () => {
      const { code, stdout, stderr } = await cluster.exec(manager, 'curl', '-gsSm5', url);
      if (code !== 0) throw new Error(stderr);
      return stdout;
    });
    t.regex(answer, /fd00:99::1/);
  },
);

test.serial('an encrypted network connects tasks on all hosts', async (t) => {
  const [manager, worker] = hosts();
  await cluster.ok(manager, 'network create -d overlay --attachable --opt encrypted secret');
  const service = '-d --no-resolve-image --mode global --network secret --name hidden';
  await cluster.ok(manager, `service create ${service}`, IMAGE);
  await cluster.ok(worker, 'run -d --pull never --network secret --name spy', IMAGE);
  await allAnswer(worker, 'spy', 'hidden');
  const { stdout } = await cluster.exec(worker, 'ip', '-n', 'sw-wireguard', '-o', 'link');
  t.regex(stdout, / wg-shoal: /);
});

test.serial('a label restricts incoming connections to the listed services', async (t) => {
  const [manager, worker] = hosts();
  await cluster.ok(manager, 'network create -d overlay app');
  const service = 'service create -d --no-resolve-image --network app';
  await cluster.ok(manager, `${service} --name db --label shoal.allow-from=api`, IMAGE);
  for (const name of ['api', 'other']) {
    await cluster.ok(manager, `${service} --mode global --name ${name}`, IMAGE);
  }
  const api = await inside('api');
  const other = await inside('other');
  await until('the database to answer api', () => asks(worker, api, 'db'));
  const refused = await cluster.docker(
    worker,
    `exec ${other} timeout 5 wget -qO- http://db${PAGE}`,
  );
  t.not(refused.code, 0);
  await cluster.ok(manager, 'service update -d --label-rm shoal.allow-from db');
  await until('the database to answer all', () => asks(worker, other, 'db'));
});

test.serial('networks grow, and running containers communicate with the new subnets', async (t) => {
  const [manager, worker] = hosts();
  await cluster.ok(manager, 'network create -d overlay --attachable big');
  await cluster.ok(
    worker,
    'run -d --pull never --network big --name early --hostname early',
    IMAGE,
  );
  // Tasks that no node can run use addresses without starting containers.
  const service = 'service create -d --no-resolve-image --network big';
  await cluster.ok(
    manager,
    `${service} --name filler -p 80 --replicas 260 --constraint node.id==none`,
    IMAGE,
  );
  await until('all tasks to have addresses', async () => {
    const tasks = await cluster.tasks(manager, 'filler');
    return tasks.filter(({ Status }) => Status.State === 'pending').length === 260;
  });
  for (const network of ['big', 'ingress']) {
    const config = await inspect(manager, `network inspect ${network}`, '.IPAM.Config');
    t.regex(config.at(-1).Subnet, /^10\.[\d.]+\/22$/, network);
  }
  await cluster.ok(
    manager,
    `${service} --name late -p 8082:80 --constraint node.hostname==h1`,
    IMAGE,
  );
  const late = await inside('late', manager);
  const networks = await inspect(manager, `inspect ${late}`, '.NetworkSettings.Networks');
  t.deepEqual([networks.big.IPPrefixLen, networks.ingress.IPPrefixLen], [22, 22]);
  await until('the new task to answer the container', () => asks(worker, 'early', 'late'));
  t.regex(await asks(manager, late, 'early'), /^Hello from early /);
  await until('the published port', () =>
    cluster.fetchFrom(manager, `http://${worker.address}:8082${PAGE}`),
  );
  await cluster.ok(manager, 'service rm filler late');
});

test.serial('the "bridge" network provides egress for tasks on an internal network', async (t) => {
  const [manager, worker] = hosts();
  await cluster.ok(manager, 'network create -d overlay --internal inner');
  const service = 'service create -d --no-resolve-image --mode global --network inner';
  await cluster.ok(manager, `${service} --name shut`, IMAGE);
  await cluster.ok(manager, `${service} --network bridge --name open`, IMAGE);
  const [shut, open] = [await inside('shut'), await inside('open')];
  const networks = await inspect(worker, `inspect ${open}`, '.NetworkSettings.Networks');
  t.deepEqual(Object.keys(networks).sort(), ['bridge', 'inner']);
  await until('a peer to answer by name', () => asks(worker, open, 'shut'));
  const reaches = (container: string) =>
    cluster.docker(worker, `exec ${container} ping -c1 -W2 ${manager.address}`);
  t.is((await reaches(open)).code, 0);
  t.not((await reaches(shut)).code, 0);
});

test.serial(
  'services attach to macvlan and bridge networks that each host creates locally',
  async (t) => {
    const [manager, worker] = hosts();
    await cluster.ok(
      manager,
      'network create -d macvlan --scope swarm --attachable --config-from range lan',
    );
    await cluster.ok(manager, 'network create -d bridge --scope swarm near');
    const flags = '-d --no-resolve-image --mode global --stop-signal KILL';
    for (const [index, host] of cluster.hosts.entries()) {
      const addresses = `--subnet 10.88.0.0/16 --ip-range 10.88.${index + 1}.0/24`;
      await cluster.ok(host, `network create --config-only ${addresses} -o parent=eth0 range`);
    }
    await cluster.create(manager, 'alone', `${flags} --network lan`);
    await cluster.create(manager, 'mixed', `${flags} --network lan --network near --network inner`);
    await cluster.create(
      manager,
      'bridged',
      `${flags} --network near -p mode=host,published=8081,target=80`,
    );
    const far = await inspect(
      cluster.host(3),
      `inspect ${await inside('mixed', cluster.host(3))}`,
      '.NetworkSettings.Networks.lan.IPAddress',
    );
    t.regex(far, /^10\.88\.3\./);
    const allIsReached = async () => {
      for (const [from, to] of [
        ['alone', far],
        ['bridged', 'mixed'],
        ['mixed', 'shut'],
      ]) {
        await until(`${to} to answer ${from}`, async () => asks(worker, await inside(from), to));
      }
      await until('the host port', () =>
        cluster.fetchFrom(manager, `http://${worker.address}:8081${PAGE}`),
      );
    };
    await allIsReached();
    await cluster.local('kill', '--host', worker.name, '--only', 'agent');
    await allIsReached();

    for (const [command, says] of [
      ['network rm lan', /is in use by service/],
      ['network create --config-only --internal x', /can only have addresses, options and labels/],
      ['network create -d macvlan --scope swarm x', /option parent/],
      [`run --rm --pull never --network range ${IMAGE} true`, /is a config-only network/],
      [`run --rm --pull never --network lan ${IMAGE} true`, /is for services only/],
      [
        'service update -d --no-resolve-image --label-add shoal.allow-from=web alone',
        /cannot enforce/,
      ],
    ] as const) {
      t.regex((await cluster.docker(manager, command)).stderr, says, command);
    }
    await cluster.ok(manager, 'service rm alone mixed bridged');
    await cluster.okOnceLet(worker, [/is in use by network lan/], 'network rm range');
  },
);

test.serial('a task passes the only address of a macvlan network to its successor', async (t) => {
  const host = cluster.host(2);
  const manager = cluster.host(1);
  const range = '--subnet 10.89.0.0/24 --ip-range 10.89.0.5/32 -o parent=eth0';
  await cluster.ok(manager, `network create -d macvlan --scope swarm ${range} single`);
  const flags = `--constraint node.hostname==${host.name} --stop-grace-period 1s --update-monitor 1ms`;
  await cluster.create(
    manager,
    'fixed',
    `-q --no-resolve-image --network single --label ${LIFECYCLE_LABEL}=compose ${flags}`,
  );
  await cluster.ok(manager, 'service update -q --no-resolve-image --env-add VERSION=2 fixed');
  const states = await cluster.ok(manager, 'service ps --format {{.CurrentState}} fixed');
  t.regex(states, /^Running.*\nShutdown.*$/);
  const container = await inside('fixed', host);
  t.is(
    await inspect(host, `inspect ${container}`, '.NetworkSettings.Networks.single.IPAddress'),
    '10.89.0.5',
  );
  await cluster.ok(manager, 'service rm fixed');
});

test.serial('docker network connect attaches a task to a bridge network of its host', async (t) => {
  const host = cluster.host(1);
  await cluster.ok(host, 'network create project');
  await cluster.ok(host, `run -d --pull never --name app --network project ${IMAGE}`);
  await cluster.create(host, 'proxy', '-q --no-resolve-image --constraint node.hostname==h1');
  const id = await cluster.ok(host, 'ps -q --filter label=com.docker.swarm.service.name=proxy');
  const fetches = async (from: string, name: string) =>
    (await cluster.docker(host, `exec ${from} timeout 5 wget -qO- http://${name}${PAGE}`)).code ===
    0;
  const networks = () => cluster.ok(host, 'inspect --format {{.NetworkSettings.Networks}}', id);
  await cluster.ok(host, `network connect --alias front project ${id}`);
  t.true(await fetches(id, 'app'));
  t.true(await fetches('app', 'front'));
  t.regex((await cluster.docker(host, `network connect project ${id}`)).stderr, /already exists/);
  await cluster.ok(host, `pause ${id} app`);
  await cluster.local('restart', '--host', host.name);
  await cluster.ok(host, `unpause ${id} app`);
  await until('the task to reach the container after a restart', () => fetches(id, 'app'));
  t.regex(await networks(), /project/);
  await cluster.ok(host, `network disconnect project ${id}`);
  t.notRegex(await networks(), /project/);
  t.false(await fetches(id, 'app'));
  await cluster.ok(host, `network connect project ${id}`);
  await cluster.okOnceLet(host, [/leader|starting or stopping/], 'service rm proxy');
  await cluster.ok(host, 'rm -f app');
  await cluster.okOnceLet(host, [/has active endpoints/], 'network rm project');
});
