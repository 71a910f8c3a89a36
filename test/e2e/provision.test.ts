// The README's three commands on the routed site. h1, h2 and h3 are behind one-to-one NAT. h4 and h5 are behind two separate
// masquerading NATs, which forward a port to their sshd. The hosts already have Shoal. h1, h2 and h4 have uutils and sudo-rs.
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { SSH_ADDRESS_LABEL } from '../../shared/labels/names.ts';
import { type Pebble, startPebble } from '../support/pebble.ts';
import { ADD, COMPOSE, DEPLOY, INIT, STATUS } from '../support/readme.ts';
import type { Sshd } from '../support/sshd.ts';
import { IMAGE, PAGE, spread, TestCluster, until } from './support/cluster.ts';
import { Laptop } from './support/laptop.ts';

const WORKERS = 'guest@198.51.100.1:2204 root@198.51.100.2:2205';
const WITH_UUTILS = ['h1', 'h2', 'h4'];
const FORWARD_SSH = `
add rule ip site pre ip daddr 198.51.100.1 tcp dport 2204 dnat to 10.0.5.4:22
add rule ip site pre ip daddr 198.51.100.2 tcp dport 2205 dnat to 10.0.6.5:22
insert rule ip site transit tcp dport 22 ct status dnat accept`;
const PROVIDER_FIREWALL = `table ip provider {
  chain wall { type filter hook forward priority -5; ip daddr 10.0.3.1 udp dport 4788 drop; }
}`;

const cluster = new TestCluster('e2e-prov');
let laptop: Laptop;
let pebble: Pebble | undefined;
let servers: readonly Sshd[] = [];
let init = '';

const contextManagers = async () => (await laptop.ok('shoal context ls')).match(/ssh:[^\s,]+/g);
const stateOf = (index: number) =>
  cluster.ok(cluster.host(index), 'info --format {{.Swarm.LocalNodeState}}');

test.before(async () => {
  await cluster.up(1, 1, '--site', '--zone', 'h1=nat');
  const zones = Object.entries({ h2: 'nat', h3: 'nat', h4: 'outbound', h5: 'outbound2' });
  const added = zones.map(([name, zone]) => cluster.add(name, '--zone', `${name}=${zone}`));
  const first = cluster.host(1);
  await cluster.ok(first, 'swarm leave --force');
  cluster.hosts = [first, ...(await Promise.all(added))];
  await cluster.local('exec', '--host', 'router', '--', 'nft', FORWARD_SSH);
  laptop = await Laptop.create(cluster, 'neighbor');
  servers = await Promise.all(
    cluster.hosts.map((host) => laptop.trust(host, { hasUutils: WITH_UUTILS.includes(host.name) })),
  );
  pebble = await startPebble({
    httpPort: 80,
    prefix: ['nsenter', `--net=/run/netns/shoal-${cluster.name}-server`],
    address: '10.0.2.200',
    resolvesTo: '203.0.113.1',
  });
  const files = {
    '../acme.pem': pebble.caPem,
    '../issuer.pem': pebble.issuerRootPem,
    Dockerfile: `FROM ${IMAGE}\nENV PORT=8080\nCOPY index.html /www/built.html\n`,
    'index.html': 'built from the laptop',
    // One task for each node.
    'compose.yaml': COMPOSE.replace('min: 0', 'min: 5'),
  };
  for (const [name, text] of Object.entries(files))
    await writeFile(join(laptop.directory, name), text);
  init = `${INIT} --acme-directory ${pebble.directory} --acme-ca-root ../acme.pem`;
});
test.after.always(async () => {
  await pebble?.stop();
  await laptop?.close();
  await cluster.down();
});

test.serial('the servers have both kinds of coreutils and sudo', async (t) => {
  const versions = (node: number) =>
    servers[node - 1]?.shell('date --version; sudo --version 2>&1');
  t.regex((await versions(4)) ?? '', /uutils.*sudo-rs/s);
  t.regex((await versions(5)) ?? '', /GNU.*Sudo version/s);
});

test.serial('cluster init creates a cluster at the public address with one login', async (t) => {
  t.log(await laptop.ok(init));
  t.is(servers[0]?.logins(), 1);
  t.is(await laptop.ok('docker context show'), 'default');
  t.regex(await laptop.ok('shoal node ls'), /h1 +203\.0\.113\.1 +Ready +Active +Leader/);
});

test.serial('node add reports the problems of all servers, and changes none', async (t) => {
  const foreign = cluster.host(5);
  await cluster.ok(foreign, 'swarm init --advertise-addr', foreign.address);
  const router = (rules: string) => cluster.local('exec', '--host', 'router', '--', 'nft', rules);
  await router(PROVIDER_FIREWALL);
  const { code, stdout } = await laptop.run(
    `shoal node add root@203.0.113.2 root@203.0.113.3:23 ${WORKERS}`,
  );
  t.is(code, 1);
  t.regex(stdout, /\[203\.0\.113\.3:23\] PROBLEM ssh: .*refused/);
  await router('delete table ip provider');
  t.regex(
    stdout,
    /PROBLEM firewall: 203\.0\.113\.2 cannot reach h1 \(203\.0\.113\.1\) on 4788\/udp\n/,
  );
  t.deepEqual(stdout.match(/(?<=:2204\] )PROBLEM \w+/g), ['PROBLEM sudo']);
  t.regex(
    stdout,
    /\[198\.51\.100\.2:2205\] PROBLEM cluster: the server belongs to another cluster/,
  );
  t.deepEqual(await Promise.all([2, 4, 5].map(stateOf)), ['inactive', 'inactive', 'active']);
  await cluster.ok(foreign, 'swarm leave --force');
});

test.serial('node add joins managers and workers behind NAT, and can be repeated', async (t) => {
  t.log(await laptop.ok(ADD));
  t.log(await laptop.ok(`shoal node add ${WORKERS.replace('guest', 'admin')}`));
  const before = await cluster.nodes(cluster.host(1));
  t.regex(await laptop.ok(`${init} && ${ADD}`), /already exists.*already in the cluster/s);
  const nodes = await cluster.nodes(cluster.host(1));
  t.deepEqual(
    nodes.map(({ ID }) => ID),
    before.map(({ ID }) => ID),
  );
  t.is(nodes.filter(({ Status }) => Status.State === 'ready').length, 5);
  t.is(nodes.filter(({ ManagerStatus }) => ManagerStatus?.Reachability === 'reachable').length, 3);
  t.deepEqual(
    (await contextManagers())?.sort(),
    [1, 2, 3].map((n) => `ssh://root@203.0.113.${n}`),
  );
});

test.serial(
  'the mesh uses the private network of the managers, which a worker is not in',
  async (t) => {
    const paths = (index: number) => cluster.api(cluster.host(index), 'GET', '/doctor');
    t.regex((await paths(2)).text, /h1: direct to 10\.0\.3\.1,/);
    t.regex((await paths(4)).text, /h1: direct to 203\.0\.113\.1,/);
  },
);

test.serial('node add does not promote a worker behind NAT', async (t) => {
  const { code, stdout } = await laptop.run('shoal node add --manager root@198.51.100.2:2205');
  t.is(code, 1);
  t.regex(stdout, /PROBLEM network: the other nodes must be able to connect to a manager/);
  t.is(await cluster.ok(cluster.host(1), 'node inspect -f {{.Spec.Role}} h5'), 'worker');
});

test.serial("deploy serves the README's file over HTTPS from tasks on every node", async (t) => {
  t.log(await laptop.ok(DEPLOY));
  const tasks = await cluster.running(cluster.host(1), 'shop_web', 5);
  t.deepEqual(spread(tasks), [1, 1, 1, 1, 1]);
  const get = (node: number, path: string) =>
    laptop.ok(
      `curl -fsS -m 10 --cacert ../issuer.pem --resolve shop.example.com:443:203.0.113.${node} 'https://shop.example.com${path}'`,
    );
  t.is(await until('a certificate', () => get(1, '/built.html')), 'built from the laptop');
  for (const node of [1, 2, 3]) {
    const answers = new Set<string>();
    await until(`all tasks to answer through h${node}`, async () => {
      for (const name of (await get(node, `${PAGE}?[1-10]`)).match(/Hello from \S+/g) ?? [])
        answers.add(name);
      return answers.size >= tasks.length;
    });
  }
  t.regex((await laptop.run(STATUS)).stdout, /https:\/\/shop\.example\.com/);
});

test.serial('node rm moves the data off the manager that the client uses', async (t) => {
  const [first, second] = [cluster.host(1), cluster.host(2)];
  await cluster.create(
    first,
    'db',
    '--constraint node.hostname==h1 --mount source=data,target=/data',
  );
  const [task] = await cluster.running(first, 'db', 1);
  await cluster.ok(
    first,
    `exec ${task?.Status.ContainerStatus?.ContainerID} sh -c`,
    'echo kept >/data/row',
  );
  await cluster.ok(
    first,
    'service update -q --constraint-rm node.hostname==h1 --constraint-add node.role==manager db',
  );
  await cluster.ok(first, 'volume create empty');
  await cluster.ok(first, `run --rm -v forgotten:/old ${IMAGE} touch /old/row`);

  const { stdout } = await laptop.run('shoal node rm h1');
  t.regex(stdout, /would lose data:\n {2}volume forgotten is not used by any service.*\nMove/);
  t.is(await cluster.ok(first, 'node inspect -f {{.Spec.Availability}} h1'), 'active');

  await cluster.ok(first, 'volume rm forgotten');
  t.log(await laptop.ok('shoal node rm root@203.0.113.1'));
  t.is((await cluster.nodes(second)).length, 4);
  t.deepEqual((await contextManagers())?.sort(), [
    'ssh://root@203.0.113.2',
    'ssh://root@203.0.113.3',
  ]);
  await cluster.running(second, 'db', 1);
  t.is(await laptop.ok('shoal exec db cat /data/row'), 'kept');
  await until('h1 to leave', async () => (await stateOf(1)) === 'inactive');
});

test.serial('node rm needs --force for anonymous volumes with files', async (t) => {
  const [manager, worker] = [cluster.host(2), cluster.host(4)];
  // Unlike the context, this has no address of h4.
  const colleague = 'shoal --host ssh://root@203.0.113.2';
  const refusal = async () => {
    const { code, stdout } = await laptop.run(`${colleague} node rm h4`);
    t.is(code, 1);
    t.is(await cluster.ok(manager, 'node inspect -f {{.Spec.Availability}} h4'), 'active');
    return stdout;
  };
  await cluster.ok(worker, `run --name solo -v /db ${IMAGE} sh -c`, 'echo kept >/db/row');
  await cluster.create(manager, 'cache', '--constraint node.hostname==h4 --mount target=/cache');
  const [task] = await cluster.running(manager, 'cache', 1);
  await cluster.ok(worker, `exec ${task?.Status.ContainerStatus?.ContainerID} touch /cache/row`);
  const listed = [
    /anonymous volume \w{64} of container solo does not move/,
    /anonymous volume \w{64} of cache is deleted with its task/,
  ];
  const stdout = await refusal();
  for (const line of listed) t.regex(stdout, line);

  await cluster.ok(manager, 'node update --label-rm', SSH_ADDRESS_LABEL, 'h4');
  t.regex(await refusal(), /of container solo/);

  const forced = await laptop.ok(`${colleague} node rm --force --deadline 3s h4`);
  t.log(forced);
  t.regex(forced, /does not move off h4.*anonymous volume.*h4 was removed/s);
  t.regex(forced, /task cache\.1 is pending/);
  await until('h4 to leave', async () => (await stateOf(4)) === 'inactive');
  t.is(await cluster.ok(worker, `run --rm --volumes-from solo ${IMAGE} cat /db/row`), 'kept');
});

test.serial('node rm needs --force for a node that is down', async (t) => {
  await cluster.local('kill', '--host', 'h5');
  await until('h5 to be down', async () => / h5 .* Down /.test(await laptop.ok('shoal node ls')));
  t.regex((await laptop.run('shoal node rm h5')).stdout, /it is down/);
  t.regex(await laptop.ok('shoal node rm --force h5'), /h5 was removed/);
  t.is((await cluster.nodes(cluster.host(2))).length, 2);
});

test.serial('a reused server replaces its old node, and its old context refuses it', async (t) => {
  const [server, manager] = [cluster.host(1), cluster.host(2)];
  laptop.ssh.configure('Host first', 'HostName 203.0.113.1', 'User root');
  await laptop.ok('shoal context create colleague ssh://root@203.0.113.3');
  await laptop.ok('shoal node add first');
  await cluster.ok(manager, 'node update --label-add zone=a h1');
  await cluster.ok(server, 'swarm leave');
  await cluster.ok(server, 'swarm init --advertise-addr', server.address);
  await laptop.ok('shoal context create staging ssh://first && shoal --context staging node ls');
  await cluster.ok(server, 'swarm leave --force');
  await until('h1 to be down', async () => / h1 .* Down /.test(await laptop.ok('shoal node ls')));

  t.regex(await laptop.ok('shoal node add --manager --replace first'), /was the worker h1/);
  const nodes = await cluster.nodes(manager);
  t.is(nodes.length, 3);
  const labels = JSON.parse(await cluster.ok(manager, 'node inspect h1'))[0].Spec.Labels;
  t.like(labels, { zone: 'a', [SSH_ADDRESS_LABEL]: 'ssh://root@203.0.113.1' });
  const refused = await laptop.run('shoal --context staging stack rm shop');
  t.is(refused.code, 1);
  t.regex(refused.stdout, /ssh:\/\/first belongs to another cluster.*--forget-cluster"$/ms);
  t.notRegex(refused.stdout, /Error/);
  await until("the colleague's context to list the new manager", async () =>
    /^colleague .*ssh:\/\/root@203\.0\.113\.1/m.test(
      await laptop.ok('shoal --context colleague node ls && shoal context ls'),
    ),
  );
});
