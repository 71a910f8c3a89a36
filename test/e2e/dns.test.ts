// Debian's curl asks Unbound for a site whose records the leader keeps in Knot. The three managers are behind one-to-one NAT.
// The leader and Pebble use the same Unbound.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import test, { type ExecutionContext } from 'ava';
import { SHOAL_VERSION } from '../../shared/version.ts';
import { startKnot, startUnbound, TSIG_KEY } from '../support/name-servers.ts';
import { type Pebble, startPebble } from '../support/pebble.ts';
import { type Host, TestCluster, until } from './support/cluster.ts';
import { PackagedHosts } from './support/packaged-hosts.ts';

const ROOT = resolve(import.meta.dirname, '../..');
const SITE = 'site.example.com';
const KNOT = { address: '10.0.2.200', port: 53 };
const NEIGHBOR = '10.0.1.200';
/** The short TTL keeps Unbound from giving Pebble the address from before the adoption. */
const RECORDS = 'site 1 A 198.51.100.7\n_acme-challenge.apps CNAME apps.acme';
const TTL_SECONDS = 5;
/** The kernel accepts a connection at once, however busy the machine is. */
const DEAD_SECONDS = 2;
/** If an address does not answer, curl tries the next one after a part of its time limit. */
const VISIT = `printf 'nameserver 127.0.0.1\\n' >"$0" && mount --bind "$0" /etc/resolv.conf
while read -rt 0.3; [ $? -gt 128 ]; do
  (start=$(date +%s%3N); /usr/bin/curl -fsk --noproxy '*' -m 10 -o /dev/null https://${SITE}/ \\
    -w "$start %{exitcode} %{time_namelookup} %{time_connect}\\n") &
done
wait`;

const cluster = new TestCluster('e2e-dns');
const hosts = new PackagedHosts(cluster);
const servers: Awaited<ReturnType<typeof startKnot>>[] = [];
let pebble: Pebble;
const inside = (machine: string) => [
  'nsenter',
  `--net=/run/netns/shoal-${cluster.name}-${machine}`,
];

async function shoal(by: Host, command: string): Promise<string> {
  const { code, text } = await hosts.shoal(command.split(' '), {
    DOCKER_HOST: `unix://${by.socket}`,
  });
  return `${text}exit ${code}`;
}

const untilPublished = (by: Host, published: readonly Host[]) => {
  const addresses = published.map(({ name }) => `203.0.113.${name.slice(1)}`).join(', ');
  return until(`the records ${addresses}`, async () =>
    new RegExp(`^Addresses: ${addresses}\n(?!Withdrawn).*exit 0$`, 'ms').test(
      await shoal(by, 'dns ls'),
    ),
  );
};

/** Starts three visits a second. `stop` returns the start times of those that have failed, or have met a dead address. */
function visit(t: ExecutionContext) {
  const enter = ['exec', '--name', cluster.name, '--host', 'neighbor', '--'];
  const script = ['bash', '-c', VISIT, join(hosts.directory, 'resolv.conf')];
  const child = spawn(`${ROOT}/deploy/local-cluster`, [...enter, ...script], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const ended = once(child, 'close');
  t.teardown(() => child.stdin.end());
  const [served, failed]: [number[], number[]] = [[], []];
  createInterface({ input: child.stdout }).on('line', (line) => {
    const [startMs = 0, code, resolved = 0, connected = 0] = line.split(' ').map(Number);
    (code === 0 && connected - resolved < DEAD_SECONDS ? served : failed).push(startMs);
  });
  /** Waits for more successes than the limit of a request could hide. */
  const untilServed = (sinceMs: number) =>
    until(
      'the site',
      async () => served.filter((ms) => ms > Math.max(sinceMs, ...failed)).length > 35,
    );
  const stop = async () => {
    child.stdin.end();
    await ended;
    return { served, failed };
  };
  return { untilServed, stop };
}

test.before(async () => {
  const zones = ['h1', 'h2', 'h3'].flatMap((name) => ['--zone', `${name}=nat`]);
  await hosts.up(3, 3, ROOT, SHOAL_VERSION, '--site', '--mesh', ...zones);
  servers.push(await startKnot({ ...KNOT, prefix: inside('server') }, RECORDS));
  servers.push(await startUnbound({ ...KNOT, prefix: inside('neighbor') }));
  await writeFile(
    join(cluster.host(1).socket, '../../site/resolv.conf'),
    `nameserver ${NEIGHBOR}\n`,
  );
  const place = { address: NEIGHBOR, prefix: inside('neighbor') };
  pebble = await startPebble({ ...place, httpPort: 80, resolver: '127.0.0.1:53' });
  servers.push(pebble);
  const [first, key] = [cluster.host(1), join(hosts.directory, 'key')];
  await writeFile(key, `${TSIG_KEY.algorithm}:${TSIG_KEY.name}:${TSIG_KEY.secret}\n`);
  await cluster.ok(first, 'secret create dns-key', key);
  const route = `--label shoal.http.host=${SITE} --label shoal.http.port=80`;
  await cluster.create(first, 'site', `--replicas 3 ${route}`);
});
test.after.always(async () => {
  await Promise.all(servers.map((server) => server.stop()));
  await hosts.down();
});

test.serial('the records of another server are replaced only after their adoption', async (t) => {
  const first = cluster.host(1);
  const settings = `--provider rfc2136 --server ${KNOT.address} --secret dns-key --ttl ${TTL_SECONDS}s`;
  t.regex(
    await shoal(first, `dns enable ${settings} --zone example.com`),
    /Shoal has not written its address 198\.51\.100\.7.*exit 1$/s,
  );
  t.regex(
    await shoal(first, `dns adopt ${SITE}`),
    /deleted its records for 198\.51\.100\.7.*site\.example\.com +adopted +verified.*exit 0$/s,
  );
  await untilPublished(first, cluster.hosts);
});

test.serial('another zone is added to the first', async (t) => {
  const first = cluster.host(1);
  t.regex(
    await shoal(first, 'dns enable --zone example.org'),
    /^Zones: example\.com, example\.org$/m,
  );
  t.regex(
    await shoal(first, 'dns enable --remove-zone example.org'),
    /^Zones: example\.com\n.*exit 0$/ms,
  );
});

test.serial(
  'a new name and a delegated challenge get their certificates with the first order',
  async (t) => {
    const [first, root] = [cluster.host(1), join(hosts.directory, 'pebble.pem')];
    await writeFile(root, pebble.caPem);
    const account = `--directory ${pebble.directory} --ca-root ${root} --email ops@example.com`;
    t.regex(await shoal(first, `cert acme enable ${account} --accept-terms`), /exit 0$/);
    const route =
      '--label shoal.http.host=new.example.com,*.apps.example.com --label shoal.http.port=80';
    await cluster.create(first, 'new', route);
    await until(
      'three certificates',
      async () => (await shoal(first, 'cert ls')).match(/ acme /g)?.length === 3,
    );
    t.deepEqual(pebble.counts(), { orders: 3, certificates: 3 });
    t.regex(await shoal(first, 'dns ls'), /^new\.example\.com +created +verified/m);
    // At the second renewal, Unbound still has the TXT record of the first.
    for (const renewal of ['first', 'second'])
      t.regex(await shoal(first, 'cert renew *.apps.example.com'), /^Renewed.*exit 0$/s, renewal);
    await cluster.ok(first, 'service rm new');
  },
);

for (const role of ['the leader', 'a follower']) {
  test.serial(`visitors avoid ${role} after it is cut off`, async (t) => {
    const leader = await cluster.leader(cluster.host(1));
    const follower = cluster.host(leader === cluster.host(3) ? 2 : 3);
    const victim = role === 'the leader' ? leader : follower;
    const others = cluster.hosts.filter((host) => host !== victim);
    const [survivor = victim] = others;
    const visits = visit(t);
    await visits.untilServed(0);
    const cutMs = Date.now();
    await cluster.local('partition', '--host', victim.name);
    await untilPublished(survivor, others);
    const withdrawnMs = Date.now();
    await visits.untilServed(withdrawnMs);
    await cluster.local('heal', '--host', victim.name);
    await untilPublished(survivor, cluster.hosts);
    await visits.untilServed(Date.now());
    const { served, failed } = await visits.stop();
    const lastSeconds = (Math.max(cutMs, ...failed) - cutMs) / 1_000;
    t.log(
      `${role}: ${failed.length} of ${served.length + failed.length} requests were slow or failed, the last after ${lastSeconds} s`,
    );
    t.deepEqual(
      failed.filter((ms) => ms > withdrawnMs),
      [],
    );
  });
}

test.serial('no request fails while all servers reboot', async (t) => {
  const visits = visit(t);
  await visits.untilServed(0);
  const reboot = () => shoal(cluster.host(1), 'cluster reboot --force --lb-delay 0s');
  t.regex(await hosts.withReboots(reboot), /rebooted 3 nodes.*exit 0$/s);
  await untilPublished(cluster.host(1), cluster.hosts);
  const { served, failed } = await visits.stop();
  t.log(`${served.length} requests`);
  t.deepEqual(failed, []);
  t.notRegex(await shoal(cluster.host(1), 'status'), /node-restored|node-duplicated/);
});
