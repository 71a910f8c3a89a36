// A cluster with the encrypted mesh in the site of `local-cluster up --site`. The managers h1 and h2 are in two zones, and
// h3 is behind the link with MTU 1280. The workers h4 and h5 join later, behind two separate NATs. The cluster
// has its own address ranges.
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import test from 'ava';
import { MESH_PORT } from '../../shared/model/network/mesh.ts';
import { askHosts } from './support/ask-hosts.ts';
import { type Host, PAGE, TestCluster, until } from './support/cluster.ts';

const LOCAL_CLUSTER = fileURLToPath(new URL('../../deploy/local-cluster', import.meta.url));
const CAPTURE = fileURLToPath(new URL('../agent/network/support/capture.pl', import.meta.url));
/** An npm package installs another program named nft. */
const NFT = '/usr/sbin/nft';
const MARKER = 'confidential-request';
const LARGE_BYTES = 200_000;
/** Each task serves a large file that ends with the name of its node, and runs an echo server. */
const SERVE = `{ head -c ${LARGE_BYTES} /dev/zero; echo $NODE; } >/www/large; nc -ll -p 81 -e cat & exec serve`;
/** Opens connections to the echo servers, waits for a line of input, and prints the replies on all connections. */
const HOLD = `for fd in {10..25}; do eval "exec $fd<>/dev/tcp/$0/8081"; echo x >&$fd; read -u $fd; done
  echo ready; read
  for fd in {10..25}; do printf x%3000s'\\n' >&$fd; read -t 30 -u $fd && printf $REPLY; done; echo`;
const RANGES = ['mesh=10.240.0.0/18', 'internal=10.241.0.0/18'];
const NO_LOSS = { failed: [], replies: 'x'.repeat(16) };

const cluster = new TestCluster('e2e-mesh');
const machine = (name: string): Host => ({ name, address: '', socket: '' });
const curl = (host: Host, ...args: string[]) =>
  cluster.exec(host, 'curl', '-s', '--noproxy', '*', '--max-time', '10', ...args);

/** Requests the service's port on a host until the tasks of all hosts have returned the large file. */
async function reachAllTasks(host: Host): Promise<void> {
  const missing = new Set(cluster.hosts.map(({ name }) => name));
  await until(`all tasks to answer ${host.name}`, async () => {
    const { stdout } = await curl(host, `127.0.0.1:8080/large?${MARKER}`);
    missing.delete(stdout.slice(LARGE_BYTES).trim());
    if (missing.size > 0) throw new Error(`no answer from ${[...missing]}`);
    return true;
  });
}

/** Starts a program on a machine of the site, runs `work` after its first line, and returns its answer to an empty line. */
async function around(name: string, command: string[], work: () => Promise<unknown>) {
  const child = spawn(LOCAL_CLUSTER, [
    'exec',
    '--name',
    cluster.name,
    '--host',
    name,
    '--',
    ...command,
  ]);
  try {
    const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
    await lines.next();
    await work();
    child.stdin.write('\n');
    return String((await lines.next()).value);
  } finally {
    child.stdin.end();
  }
}

/** Returns the number of frames with request content that the site's router sees during `work`. */
async function clearTextFrames(work: () => Promise<unknown>): Promise<number> {
  return Number((await around('router', ['perl', CAPTURE, MARKER], work)).split(' ')[1]);
}

/** Returns the findings of `shoal doctor` about the mesh, one per line. */
async function meshFindings(host: Host): Promise<string> {
  const { body } = await cluster.api(host, 'GET', '/doctor');
  const { Findings } = body as { Findings: { Check: string; Level: string; Text: string }[] };
  const ofMesh = Findings.filter(({ Check }) => ['mesh', 'mtu'].includes(Check));
  return ofMesh.map(({ Level, Text }) => `${Level} ${Text}`).join('\n');
}

function relayBetweenNats(other = ''): Promise<string> {
  return until('a relay between h4 and h5', async () => {
    const [, relay] = /^ok h5: relayed by (h\d)/m.exec(await meshFindings(cluster.host(4))) ?? [];
    return relay !== other && relay;
  });
}

/** Returns the requests that failed during a switch, and the replies on the connections that were open before it. */
async function switchUnderLoad(isEnabled: boolean) {
  const manager = cluster.host(1);
  const stop = await askHosts(
    cluster,
    machine('neighbor'),
    cluster.hosts.slice(0, 2),
    '8080/large',
  );
  const replies = await around('neighbor', ['bash', '-c', HOLD, manager.address], () =>
    cluster.shoal(manager, 'cluster', 'update', isEnabled ? '--mesh' : '--no-mesh'),
  );
  return { failed: (await stop()).failed, replies };
}

test.before(async () => {
  const ranges = RANGES.flatMap((range) => ['--address-range', range]);
  await cluster.up(3, 2, '--site', '--mesh', '--zone', 'h3=slow', ...ranges);
  await cluster.local('loss', '--to', '0');
  const flags =
    '-d --no-resolve-image --mode global -p 8080:80 -p 8081:81 -e NODE={{.Node.Hostname}}';
  await cluster.create(cluster.host(1), 'web', flags, 'sh', '-c', SERVE);
  await cluster.running(cluster.host(1), 'web', 3);
});
test.after.always(() => cluster.down());

test.serial('large responses cross the slow link, and no request is in clear text', async (t) => {
  const hosts = [cluster.host(1), cluster.host(3)];
  t.is(await clearTextFrames(() => Promise.all(hosts.map(reachAllTasks))), 0);
  const findings = await meshFindings(cluster.host(1));
  t.regex(findings, /^ok h2: direct to 10\.0\.2\.2, last handshake \d+ s ago, MTU 1420$/m);
  t.regex(findings, /^warning h3: direct to 10\.0\.4\.3, .*MTU 12(16|20); .* are fragmented$/m);
});

test.serial("a worker uses the cluster's address ranges instead of the defaults", async (t) => {
  const listing = `ip -4 address; ip -4 route; ${NFT} list table ip swi`;
  const { stdout } = await cluster.exec(cluster.host(3), 'sh', '-c', listing);
  for (const expected of ['inet 10.241.0.1/32', '10.240.0.0/18 dev', '\n10.241.'])
    t.true(stdout.includes(expected), expected);
  t.notRegex(stdout, /169\.254\./);
});

test.serial('large responses cross a path that silently drops large packets', async (t) => {
  const [router, first] = [machine('router'), cluster.host(1)];
  const untilMtu = (mtu: number) =>
    until(`the MTU ${mtu}`, async () =>
      new RegExp(`^ok h2: .*MTU ${mtu}$`, 'm').test(await meshFindings(first)),
    );
  const rule = `udp dport ${MESH_PORT} meta length > 1400 drop`;
  const chain = `chain transit { type filter hook forward priority -5; ${rule}; };`;
  await cluster.exec(router, NFT, `table ip narrow { ${chain} }`);
  await untilMtu(1328);
  await Promise.all([first, cluster.host(2)].map(reachAllTasks));
  await cluster.exec(router, NFT, 'delete table ip narrow');
  t.true(await untilMtu(1420));
});

test.serial('a host drops VXLAN packets from a node that bypasses the mesh', async (t) => {
  const [target, sender] = [cluster.host(1), cluster.host(2)];
  const counter = (name: string, priority: number) =>
    `chain ${name} { type filter hook input priority ${priority}; iifname eth0 udp dport 4789 udp length 108 counter; };`;
  const table = `table ip count { ${counter('arrived', -100)} ${counter('accepted', 100)} }`;
  await cluster.exec(target, NFT, table);
  const counts = await until('the packet to arrive', async () => {
    await cluster.exec(sender, 'bash', '-c', `printf %100s >/dev/udp/${target.address}/4789`);
    const { stdout } = await cluster.exec(target, NFT, 'list table ip count');
    const packets = [...stdout.matchAll(/packets (\d+)/g)].map(([, count]) => Number(count));
    return (packets[0] ?? 0) > 0 && packets;
  });
  t.is(counts[1], 0);
});

/** Reports whether a machine outside the cluster can connect to the image port of h1. */
async function isImagePortOpen(seconds: number): Promise<boolean> {
  const connect = ['bash', '-c', `: </dev/tcp/${cluster.host(1).address}/7947`];
  return (await cluster.exec(machine('neighbor'), 'timeout', `${seconds}`, ...connect)).code === 0;
}

test.serial('the mesh is switched off and on without losing a request', async (t) => {
  t.false(await isImagePortOpen(1));
  t.deepEqual(await switchUnderLoad(false), NO_LOSS);
  t.true(await isImagePortOpen(60));
  // This also shows that the capture would see the content of a request.
  t.true((await clearTextFrames(() => reachAllTasks(cluster.host(1)))) > 0);
  await until('the mesh to be removed', async () => {
    const listing = `ip link; ip route; ${NFT} list ruleset`;
    const { stdout } = await cluster.exec(cluster.host(2), 'sh', '-c', listing);
    return !/shoal.mesh|blackhole/.test(stdout);
  });
  // New tasks get the larger MTU of a cluster without the mesh, and keep it after the switch.
  await cluster.ok(
    cluster.host(1),
    'service update --force --update-parallelism 0 --update-monitor 1s -q web',
  );
  await reachAllTasks(cluster.host(1));
  t.deepEqual(await switchUnderLoad(true), NO_LOSS);
  t.is(await clearTextFrames(() => reachAllTasks(cluster.host(1))), 0);
});

test.serial(
  'workers behind two NATs run tasks and reach each other through a manager',
  async (t) => {
    const manager = cluster.host(1);
    const JoinToken = await cluster.ok(manager, 'swarm join-token -q worker');
    const workers = [
      await cluster.add('h4', '--zone', 'h4=outbound'),
      await cluster.add('h5', '--zone', 'h5=outbound2'),
    ];
    cluster.hosts = [...cluster.hosts, ...workers];
    await Promise.all(
      workers.map(async (host) => {
        const request = { RemoteAddrs: [manager.address], JoinToken };
        const joined = await cluster.api(host, 'POST', '/swarm/join', request, {
          timeoutMs: 240_000,
        });
        t.is(joined.status, 200, joined.text);
      }),
    );
    await cluster.running(manager, 'web', 5);
    const hosts = [manager, ...workers];
    t.is(await clearTextFrames(() => Promise.all(hosts.map(reachAllTasks))), 0);
    t.regex(await relayBetweenNats(), /^h[12]$/);
    await until('all nodes to be reachable', async () => {
      return !(await cluster.shoal(manager, 'node', 'ls')).includes('outward only');
    });
    t.is(await cluster.shoal(manager, 'exec', 'web.h4', 'sh', '-c', 'echo $NODE'), 'h4\n');
    await t.throwsAsync(cluster.shoal(manager, 'cluster', 'update', '--no-mesh'), {
      message: /cannot disable the mesh: node h[45] is reachable only through the mesh/,
    });
  },
);

test.serial('a relay whose tunnels fail is replaced, while its node stays ready', async (t) => {
  const name = await relayBetweenNats();
  const relay = cluster.host(Number(name.slice(1)));
  const rule = `type filter hook input priority 0; udp dport ${MESH_PORT} drop;`;
  await cluster.exec(relay, NFT, `table ip broken { chain in { ${rule} }; }`);
  t.not(await relayBetweenNats(name), name);
  await until('h5 to answer h4', async () => {
    const { stdout } = await curl(
      cluster.host(4),
      '--connect-timeout',
      '1',
      `127.0.0.1:8080${PAGE}`,
    );
    return stdout.includes('on h5');
  });
  await until('the managers to report the broken node', async () => {
    const message = await cluster.ok(
      relay,
      `node inspect ${name} -f`,
      '{{.Status.State}}: {{.Status.Message}}',
    );
    return message.startsWith('ready: this node reaches no other node through the mesh');
  });
});
