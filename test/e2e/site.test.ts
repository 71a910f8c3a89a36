// A cluster in the site of `local-cluster up --site`: h1 is on the LAN, h2 behind one-to-one NAT and h3 behind the slow, lossy link.
// Requests that cross that link are repeated until they succeed, and every check that something is dropped stays on the LAN.
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { type Host, IMAGE, PAGE, TestCluster, until } from './support/cluster.ts';

const cluster = new TestCluster('e2e-site');
const machine = (name: string): Host => ({ name, address: '', socket: '' });
const neighbor = machine('neighbor');
let outward: Host;
const folder = await mkdtemp(join(tmpdir(), 'shoal-site-'));

/** The network `plain` has the subnet of the machine `server`. */
const STACK = `
x-web: &web
  image: ${IMAGE}
  environment: {NODE: "{{.Node.Hostname}}"}
  deploy: {mode: global}
services:
  plain:
    <<: *web
    networks: [plain]
    ports: ["8080:80"]
  secure:
    <<: *web
    networks: [secure]
networks:
  plain:
    ipam: {config: [{subnet: 10.0.2.0/24}]}
  secure:
    driver_opts: {encrypted: "true"}
    ipam: {config: [{subnet: 10.0.9.0/24}]}
`;

async function sh(host: Host, script: string): Promise<string> {
  const { code, stdout, stderr } = await cluster.exec(host, 'sh', '-ec', script);
  if (code !== 0) throw new Error(`${script} on ${host.name}: ${stderr}`);
  return stdout.trim();
}

const curl = (host: Host, url: string, seconds = 10) =>
  cluster.exec(host, 'curl', '-s', '--noproxy', '*', '--max-time', `${seconds}`, url);

async function faultsOf(host: Host): Promise<string> {
  const { body } = await cluster.api(host, 'GET', '/doctor');
  const { Findings } = body as { Findings: { Check: string; Level: string; Text: string }[] };
  const faults = Findings.filter(({ Level }) => Level !== 'ok');
  return faults.map(({ Check, Text }) => `${Check}: ${Text}`).join('\n');
}

test.before(async () => {
  await cluster.up(3, 1, '--site', '--zone', 'h2=nat', '--zone', 'h3=slow');
  await writeFile(join(folder, 'stack.yaml'), STACK);
  const deploy = 'stack deploy --resolve-image never -c';
  await cluster.ok(cluster.host(1), deploy, join(folder, 'stack.yaml'), 'app');
});
test.after.always(async () => {
  await cluster.down();
  await rm(folder, { recursive: true });
});

for (const network of ['plain', 'secure']) {
  test.serial(`tasks on the ${network} network exchange full-size packets`, async (t) => {
    const tasks = await cluster.running(cluster.host(1), `app_${network}`, 3);
    const id = await cluster.ok(cluster.host(1), `network inspect -f {{.Id}} app_${network}`);
    const addresses = tasks.map(
      ({ NetworksAttachments }) =>
        NetworksAttachments?.find(({ Network }) => Network.ID === id)?.Addresses[0]?.split('/')[0],
    );
    // The server sends the query string back, so both directions carry more than one packet.
    const query = 'x'.repeat(3_000);
    const script = `for address in ${addresses.join(' ')}; do
      printf 'GET /cgi-bin/env?${query} HTTP/1.0\\r\\n\\r\\n' | timeout 10 nc $address 80; done`;
    for (const task of tasks) {
      const nodes = await until(`answers of all tasks to task ${task.ID}`, async () => {
        const { stdout } = await cluster.execIn(task, 'sh -c', script);
        return stdout.split(`QUERY_STRING=${query}`).length === 4 && stdout.match(/^NODE=.*/gm);
      });
      t.deepEqual(nodes?.sort(), ['NODE=h1', 'NODE=h2', 'NODE=h3']);
    }
  });
}

test.serial('a published port routes from every host to every task', async (t) => {
  for (const { address } of cluster.hosts) {
    const answered = new Set<string>();
    await until(`all tasks to answer at ${address}`, async () => {
      const { stdout } = await curl(neighbor, `http://${address}:8080${PAGE}`);
      const [, node] = / on (h\d),/.exec(stdout) ?? [];
      if (node !== undefined) answered.add(node);
      return answered.size === 3;
    });
    t.deepEqual([...answered].sort(), ['h1', 'h2', 'h3']);
  }
});

test.serial('hosts and other containers keep their routes and their resolver', async (t) => {
  for (const host of [...cluster.hosts, neighbor]) {
    const routes = await sh(host, 'ip route show root 10.0.0.0/8');
    t.regex(routes, /^10\.0\.\d\.0\/24 dev eth0 [^\n]*$/, host.name);
    await until(`${host.name} to reach the server by name`, async () => {
      return (await curl(host, 'http://server.site.test/')).stdout === 'server\n';
    });
  }
  const [task] = await cluster.running(cluster.host(1), 'app_secure', 3);
  const [published] = await cluster.running(cluster.host(1), 'app_plain', 3);
  if (task === undefined || published === undefined) throw new Error('no task');
  const get = "printf 'GET / HTTP/1.0\\r\\n\\r\\n' | timeout 10 nc 10.0.2.200 80";
  await until('a task outside the overlapping network to reach the server', async () =>
    (await cluster.execIn(task, 'sh -c', get)).stdout.endsWith('server\n'),
  );
  t.regex(await cluster.ok(cluster.host(1), `run --rm ${IMAGE} sh -c`, get), /server$/);
  await until('a task on the ingress network to resolve an external name', async () => {
    const { stdout } = await cluster.execIn(published, 'nslookup -type=a neighbor.site.test.');
    return stdout.includes('10.0.1.200');
  });
});

test.serial('a neighbor reaches only published ports through a host', async (t) => {
  const host = cluster.host(1);
  await cluster.ok(host, `run -d --name private -p 127.0.0.1:8081:80 -p 8082:80 ${IMAGE}`);
  const direct = await cluster.ok(
    host,
    'inspect private -f',
    '{{.NetworkSettings.Networks.bridge.IPAddress}}',
  );
  await until(
    'the published port',
    async () => (await curl(neighbor, `${host.address}:8082${PAGE}`)).code === 0,
  );
  t.is((await curl(host, `127.0.0.1:8081${PAGE}`)).code, 0);
  const targets = ['127.0.0.1:8081', `${direct}:80`, '10.0.0.2:80'];
  await sh(
    neighbor,
    `sysctl -qw net.ipv4.conf.eth0.route_localnet=1; ip address flush dev lo
    for target in ${targets.join(' ')}; do ip route add \${target%:*} via ${host.address}; done`,
  );
  const answers = await Promise.all(targets.map((target) => curl(neighbor, target + PAGE, 1)));
  const timedOut = 28;
  t.deepEqual(
    answers.map(({ code }) => code),
    [timedOut, timedOut, timedOut],
  );
});

test.serial('a subnet that overlaps a route of another node causes a warning', async (t) => {
  const spec = {
    Name: 'clash',
    Driver: 'overlay',
    IPAM: { Config: [{ Subnet: '10.0.4.128/25' }] },
  };
  const { body } = await cluster.api(cluster.host(1), 'POST', '/networks/create', spec);
  t.regex((body as { Warning: string }).Warning, /overlaps route 10\.0\.4\.0\/24 of node h3/);
});

test.serial('a node that can only connect outward is reported when it joins', async (t) => {
  const manager = cluster.host(1);
  outward = await cluster.add('h4', '--zone', 'h4=outbound');
  const { status, text } = await cluster.api(
    outward,
    'POST',
    '/swarm/join',
    {
      RemoteAddrs: [manager.address],
      JoinToken: await cluster.ok(manager, 'swarm join-token -q worker'),
    },
    { timeoutMs: 240_000 },
  );
  t.is(status, 200, text);
  const warning = /can only connect outward/;
  await until('the warning', async () =>
    warning.test((await cluster.docker(outward, 'info')).stderr),
  );
  await until('the manager to show the node', async () =>
    /h4 .*Ready \(outward only\)/.test(await cluster.shoal(manager, 'node', 'ls')),
  );
  t.regex(await cluster.ok(manager, 'node inspect h4 -f {{.Status.Message}}'), warning);
});

test.serial('an outward-only node gets traffic only from itself', async (t) => {
  const manager = cluster.host(1);
  await cluster.running(manager, 'app_plain', 4);
  await until('the confirmed detection', async () =>
    /receives no traffic/.test(await cluster.shoal(manager, 'service', 'explain', 'app_plain')),
  );
  for (const [host, count] of [
    [manager, 3],
    [outward, 1],
  ] as const) {
    const id = await cluster.ok(host, 'ps -q -f name=app_plain');
    await until(`${count} tasks in the DNS of ${host.name}`, async () => {
      const { stdout } = await cluster.docker(host, `exec ${id} nslookup -type=a tasks.app_plain.`);
      return stdout.match(/Address: 10\.0\.2\./g)?.length === count;
    });
  }
  t.regex((await curl(outward, `http://${outward.address}:8080${PAGE}`)).stdout, / on h4,/);
});

test.serial('a node whose firewall blocks only port 7947 still gets tasks', async (t) => {
  const [manager, host] = [cluster.host(1), cluster.host(2)];
  const chain = '{ type filter hook input priority 0; tcp dport 7947 reject with tcp reset; }';
  await sh(
    host,
    `/usr/sbin/nft add table inet site; /usr/sbin/nft 'add chain inet site in ${chain}'`,
  );
  t.regex(await faultsOf(host), /^inbound: node h2 can only connect outward/m);
  // The doctor can share a periodic check whose connection precedes its packet counters.
  await until('the doctor to name the local rule', async () =>
    /^firewall: a rule on this host blocks inbound TCP port 7947$/m.test(await faultsOf(host)),
  );
  await until('the manager to show the node', async () =>
    /h2 .*outward only/.test(await cluster.shoal(manager, 'node', 'ls')),
  );
  await cluster.create(manager, 'published', '-d --replicas 0 -p 8090:80');
  const explained = await cluster.shoal(manager, 'service', 'explain', 'published');
  t.deepEqual(explained.match(/h\d(?=.*can only connect outward)/g), ['h4']);
  await sh(host, '/usr/sbin/nft delete table inet site');
  await until('the node to be reachable', async () => !/node h2/.test(await faultsOf(host)));
  await until(
    'the manager to show that',
    async () => !/h2 .*outward only/.test(await cluster.shoal(manager, 'node', 'ls')),
  );
});

test.serial('the doctor diagnoses the site', async (t) => {
  const faults = await until('h4 to be the only unreachable node', async () => {
    const found = await faultsOf(cluster.host(1));
    return /^inbound: node h4: /m.test(found) && !/^inbound: node h2/m.test(found) && found;
  });
  t.regex(faults, /^subnets: subnet 10\.0\.4\.128\/25 of network clash overlaps/m);
  t.regex(faults, /^link: the link to 10\.0\.4\.3 has a round trip of/m);
  t.regex(faults, /^mtu: the path to 10\.0\.4\.3 has MTU 1280/m);
  t.notRegex(faults, /^forward/m);
});

test.serial('a node behind NAT is reached through a relay and becomes a manager', async (t) => {
  const [first, behindNat] = [cluster.host(1), cluster.host(2)];
  const relayed = async (from: Host, to: Host) => {
    const filter = `-f node=${to.name} -f desired-state=running`;
    const id = await cluster.ok(from, `service ps -q --no-trunc ${filter} app_plain`);
    return cluster.shoal(from, 'exec', id, 'sh', '-c', 'echo $NODE');
  };
  t.is(await relayed(first, behindNat), 'h2\n');
  await cluster.giveRole(first, 'promote', 'h2');
  await until('h2 to be a reachable manager', async () => {
    const nodes = await cluster.nodes(behindNat);
    return nodes.filter((node) => node.ManagerStatus?.Reachability === 'reachable').length === 2;
  });
  await cluster.writeConfig(behindNat, 'written-behind-nat');
  t.is(await relayed(behindNat, first), 'h1\n');
});
