// Measures requests per CPU second through a route, through HAProxy with a hand-written configuration, and optionally
// through Traefik with its Swarm provider. All three run on one host, use the same backends and take turns.
// Usage: throughput.ts [PATH_OF_TRAEFIK]

import { execFileSync } from 'node:child_process';
import { chmod, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { IMAGE, TestCluster, until } from '../../e2e/support/cluster.ts';
import { machineMounts } from '../../e2e/support/machine-mounts.ts';
import { TEST_CACHE, testProgram } from '../../support/programs.ts';
import { cpuSeconds, descendantsOf, median } from '../scale/measure.ts';

const ROUNDS = 15;
const ROUND_SECONDS = 2;
const HOST_NAME = 'bench.example.com';
const TIMEOUTS = 'timeout connect 5s\n  timeout client 60s\n  timeout server 60s';

type Proxy = Readonly<{ name: string; http: number; https: number; pids(): Promise<number[]> }>;

const [traefikPath] = process.argv.slice(2);
const cluster = new TestCluster('bench-ht', {
  HTTPS_PROXY: 'http://127.0.0.1:9',
  SHOAL_LOCAL_RESOLVER: '127.0.0.1',
});
const directory = await mkdtemp(join(tmpdir(), 'shoal-bench-'));

async function file(name: string, content: string): Promise<string> {
  await writeFile(join(directory, name), content);
  return join(directory, name);
}

function pidsMatching(pattern: string): number[] {
  return execFileSync('pgrep', ['-f', pattern], { encoding: 'utf8' })
    .trim()
    .split('\n')
    .map(Number);
}

async function createService(name: string, flags: string, ...command: string[]): Promise<void> {
  const common = `--network bench --no-healthcheck ${machineMounts(directory, TEST_CACHE)}`;
  await cluster.ok(
    cluster.host(1),
    `service create -d --name ${name} ${common} ${flags}`,
    IMAGE,
    ...command,
  );
}

function hostPorts(http: number, https: number): string {
  return `-p mode=host,published=${http},target=80 -p mode=host,published=${https},target=443`;
}

/** Starts two tasks that answer every request with a constant. Shoal's own cost includes shoald and the manager. */
async function startRoute(): Promise<Proxy> {
  const config = await file(
    'backend.cfg',
    `global\n  nbthread 1\n  maxconn 1000\ndefaults\n  mode http\n  ${TIMEOUTS}
frontend app\n  bind :8080\n  http-request return status 200 content-type text/plain string hello\n`,
  );
  const labels = [
    `shoal.http.host=${HOST_NAME}`,
    'shoal.http.port=8080',
    'shoal.http.redirect=false',
    'traefik.enable=true',
    'traefik.swarm.network=bench',
    'traefik.http.services.app.loadbalancer.server.port=8080',
    `traefik.http.routers.plain.rule=Host(\`${HOST_NAME}\`)`,
    `traefik.http.routers.secure.rule=Host(\`${HOST_NAME}\`)`,
    'traefik.http.routers.secure.tls=true',
  ];
  const flags = `--replicas 2 ${labels.map((label) => `--label ${label}`).join(' ')}`;
  await createService('app', flags, testProgram('haproxy'), '-f', config);
  const pids = async () => {
    const listing = await cluster.local('pids', '--host', 'h1');
    const pidOf = (name: string) => Number(new RegExp(`^${name} (\\d+)$`, 'm').exec(listing)?.[1]);
    const haproxy = descendantsOf(pidOf('shoal-proxy'));
    if (haproxy.length === 0) throw new Error('the proxy is not running');
    return [...haproxy, pidOf('shoald'), pidOf('shoal-manager')];
  };
  return { name: 'Shoal route', http: 80, https: 443, pids };
}

/** Sets the same forwarding headers as a route. */
async function startHandWritten(): Promise<Proxy> {
  const network = await cluster.ok(cluster.host(1), 'network inspect -f {{.Id}} bench');
  const servers = (await cluster.running(cluster.host(1), 'app', 2)).map((task) => {
    const attachment = task.NetworksAttachments?.find(({ Network }) => Network.ID === network);
    return `  server ${task.ID} ${attachment?.Addresses[0]?.split('/')[0]}:8080`;
  });
  const config = await file(
    'by-hand.cfg',
    `global\n  maxconn 1000\ndefaults\n  mode http\n  ${TIMEOUTS}
frontend web
  bind :80
  bind :443 ssl crt ${directory}/site.pem alpn h2,http/1.1
  http-request set-header X-Forwarded-For %[src]
  http-request set-header X-Real-IP %[src]
  http-request set-header X-Forwarded-Proto %[ssl_fc,iif(https,http)]
  http-request set-header X-Forwarded-Host %[req.hdr(host)]
  http-request set-header X-Forwarded-Port %[dst_port]
  use_backend app if { hdr(host) -i ${HOST_NAME} }
backend app\n  balance leastconn\n${servers.join('\n')}\n`,
  );
  await createService('by-hand', hostPorts(8080, 8443), testProgram('haproxy'), '-f', config);
  return {
    name: 'HAProxy by hand',
    http: 8080,
    https: 8443,
    pids: async () => pidsMatching(config),
  };
}

async function startTraefik(path: string): Promise<Proxy> {
  const pem = `${directory}/site.pem`;
  const certificates = await file(
    'traefik.yml',
    `tls: {stores: {default: {defaultCertificate: {certFile: ${pem}, keyFile: ${pem}}}}}\n`,
  );
  const socket = '--mount type=bind,src=/var/run/docker.sock,dst=/var/run/docker.sock';
  await createService(
    'traefik',
    `${hostPorts(9080, 9443)} ${socket} --mount type=bind,src=${path},dst=/traefik,ro`,
    ...['/traefik', '--global.checknewversion=false', '--global.sendanonymoususage=false'],
    ...['--entrypoints.web.address=:80', '--entrypoints.secure.address=:443'],
    ...['--providers.swarm.exposedbydefault=false', `--providers.file.filename=${certificates}`],
  );
  return { name: 'Traefik', http: 9080, https: 9443, pids: async () => pidsMatching(certificates) };
}

/** Returns the requests per CPU second of one run, or throws if any request failed. */
async function measure(proxy: Proxy, scheme: 'http' | 'https', seconds: number): Promise<number> {
  const pids = await proxy.pids();
  const cpu = () => pids.reduce((sum, pid) => sum + cpuSeconds(pid), 0);
  // wrk takes the TLS server name from the URL, so it runs with a hosts file of its own.
  const hosts = await file('hosts', `${cluster.host(1).address} ${HOST_NAME}\n`);
  const wrk = `wrk -t1 -c64 -d${seconds}s -H 'Host: ${HOST_NAME}' ${scheme}://${HOST_NAME}:${proxy[scheme]}/`;
  const script = `mount --bind ${hosts} /etc/hosts && exec ${wrk}`;
  const before = cpu();
  const output = execFileSync('unshare', ['--mount', 'sh', '-c', script], { encoding: 'utf8' });
  const requests = Number(/(\d+) requests in/.exec(output)?.[1]);
  if (!(requests > 0) || /Non-2xx|Socket errors/.test(output)) throw new Error(output);
  return requests / (cpu() - before);
}

try {
  await chmod(directory, 0o755);
  const [key, certificate] = [join(directory, 'key'), join(directory, 'certificate')];
  const request = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=${HOST_NAME}`;
  execFileSync('openssl', [...request.split(' '), '-keyout', key, '-out', certificate], {
    stdio: 'ignore',
  });
  await file('site.pem', `${await readFile(certificate)}${await readFile(key)}`);
  await cluster.up(1, 1);
  await cluster.ok(cluster.host(1), 'network create -d overlay bench');
  const proxies = [await startRoute(), await startHandWritten()];
  if (traefikPath !== undefined) proxies.push(await startTraefik(traefikPath));
  for (const proxy of proxies) await until(proxy.name, () => measure(proxy, 'https', 1), 60_000);

  for (const scheme of ['http', 'https'] as const) {
    const results = new Map(proxies.map((proxy) => [proxy, [] as number[]]));
    for (let round = 0; round < ROUNDS; round++) {
      for (const [proxy, rates] of results) rates.push(await measure(proxy, scheme, ROUND_SECONDS));
    }
    for (const [{ name }, rates] of results) {
      const all = rates.map((rate) => rate.toFixed(0)).join(', ');
      console.log(
        `${scheme}, ${name}: ${median(rates).toFixed(0)} requests per CPU second (${all})`,
      );
    }
  }
} finally {
  await cluster.down();
  await rm(directory, { recursive: true, force: true });
}
