// Serves a stack by host name over HTTPS on three hosts, with certificates from Pebble. Checks that no request is lost
// and no WebSocket is closed while the routes, tasks, certificates and daemons change.
import { execFile } from 'node:child_process';
import { createHash, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from 'node:tls';
import { promisify } from 'node:util';
import test from 'ava';
import { openBrowser } from '../support/browser.ts';
import { type Pebble, startPebble } from '../support/pebble.ts';
import { type Host, IMAGE, PAGE, type TaskView, TestCluster, until } from './support/cluster.ts';
import { type AppAnswer, createApp } from './support/http-service.ts';
import {
  openWebSocket,
  post,
  type Site,
  startLoad,
  startSteadyLoad,
} from './support/https-clients.ts';

const SHOP = 'shop.example.com';
const STACK = `services:
  web:
    image: shop:1
    x-http: {host: ${SHOP}, port: 8080}
    x-autoscale: {min: 0, max: 20, latency: 200ms}
`;
/** The shop has a health check with the default interval, and drops its requests on the stop signal. */
const DOCKERFILE = String.raw`FROM ${IMAGE}
RUN printf '#!/bin/sh\nsleep 6\nexec /www${PAGE}\n' > /www/cgi-bin/slow && chmod +x /www/cgi-bin/slow && echo shop > /www/index.html
RUN printf '#!/bin/sh\necho\necho $REMOTE_ADDR\n' > /www/cgi-bin/peer && chmod +x /www/cgi-bin/peer
HEALTHCHECK CMD true
ARG START
ENV START=$START
CMD trap 'exit 0' TERM; $START || exit 1; httpd -f -p 8080 -h /www & wait
`;

/** `api` responds with its client's address on two ports. Only `web` is allowed to call it, and it has no outbound access. */
const innerStack = (version: number, route = 'x-http: {port: 8080, internal: true}') => `services:
  api:
    image: shop:1
    init: true
    command: sh -c 'httpd -p 8081 -h /www; exec httpd -f -p 8080 -h /www'
    environment: {VERSION: ${version}}
    networks: [back]
    deploy: {labels: {shoal.allow-from: web}, placement: {constraints: [node.hostname==h3]}}
    ${route}
  web: &caller
    image: shop:1
    init: true
    command: sleep 999
    networks: [back]
    deploy: {placement: {constraints: [node.hostname==h2]}}
  stranger: *caller
networks:
  back: {internal: true}
`;

const cluster = new TestCluster('e2e-web', {
  HTTPS_PROXY: 'http://127.0.0.1:9',
  NO_PROXY: '10.0.0.0/8',
});
let pebble: Pebble;
let directory = '';

test.before(async () => {
  directory = await mkdtemp(join(tmpdir(), 'shoal-routes-'));
  await cluster.up();
  const { address } = cluster.host(1);
  const machine = address.replace(/\d+$/, '254');
  pebble = await startPebble({ httpPort: 80, address: machine, resolvesTo: address });
  await writeFile(join(directory, 'acme.pem'), pebble.caPem);
  await writeFile(join(directory, 'issuer.pem'), pebble.issuerRootPem);
  await writeFile(join(directory, 'Dockerfile'), DOCKERFILE);
  await buildShop('shop:1', 'true');
});
test.after.always(async () => {
  await pebble?.stop();
  await cluster.down();
  await rm(directory, { recursive: true, force: true });
});

/** Builds a version of the shop that listens once the command `start` has succeeded. */
function buildShop(image: string, start: string): Promise<string> {
  return cluster.ok(
    cluster.host(1),
    `build -q -t ${image} --build-arg`,
    `START=${start}`,
    directory,
  );
}

async function deployShop(stack: string, name = 'shop'): Promise<string> {
  const file = join(directory, 'compose.yaml');
  await writeFile(file, stack);
  return cluster.shoal(cluster.host(1), 'stack', 'deploy', '-c', file, name);
}

function siteOn({ address }: Host, hostName: string): Site {
  return { address, hostName, ca: pebble.issuerRootPem };
}

/** Fetches the shop's page from a host with curl, starting over plain HTTP and trusting only Pebble. */
async function curlShop({ address }: Host): Promise<string> {
  const { stdout } = await promisify(execFile)('curl', [
    ...['-fsSL', '--noproxy', '*', '--max-time', '60', '--cacert', join(directory, 'issuer.pem')],
    ...[80, 443].flatMap((port) => ['--resolve', `${SHOP}:${port}:${address}`]),
    ...['-w', '%{url_effective} HTTP/%{http_version}', `http://${SHOP}${PAGE}`],
  ]);
  return stdout;
}

/** Returns the verified certificate that a host presents. */
async function certificateOn(host: Host, hostName: string): Promise<X509Certificate> {
  const socket = connect({
    ...{ host: host.address, port: 443 },
    ...{ servername: hostName, ca: pebble.issuerRootPem },
  });
  try {
    await once(socket, 'secureConnect');
    return new X509Certificate(socket.getPeerCertificate().raw);
  } finally {
    socket.destroy();
  }
}

/** Renews a certificate through the first of `hosts`, and waits until all of them present the new one. */
async function renew(hostName: string, hosts: readonly Host[]): Promise<void> {
  const [manager = cluster.host(1)] = hosts;
  const { serialNumber } = await certificateOn(manager, hostName);
  await cluster.shoal(manager, 'cert', 'renew', hostName);
  for (const host of hosts) {
    await until(
      `a new certificate on ${host.name}`,
      async () => (await certificateOn(host, hostName)).serialNumber !== serialNumber,
    );
  }
}

async function untilServed(hostName: string, hosts = cluster.hosts): Promise<void> {
  for (const host of hosts) {
    await until(
      `${hostName} on ${host.name}`,
      async () => (await post(siteOn(host, hostName))).status === 200,
    );
  }
}

async function proxiesOn(host: Host): Promise<string[]> {
  return (await cluster.local('pids', '--host', host.name)).match(/^shoal-proxy \d+$/gm) ?? [];
}

async function listensOnWebPorts(host: Host): Promise<boolean> {
  const { stdout } = await cluster.exec(host, 'ss', '-Hltn', 'sport = :80 or sport = :443');
  return stdout.trim() !== '';
}

test.serial('without routes, no proxy runs and ports 80 and 443 are free', async (t) => {
  await cluster.shoal(
    cluster.host(1),
    ...['cert', 'acme', 'enable', '--directory', pebble.directory, '--accept-terms'],
    ...['--email', 'admin@example.com', '--ca-root', join(directory, 'acme.pem')],
  );
  for (const host of cluster.hosts) {
    t.deepEqual(await proxiesOn(host), []);
    t.false(await listensOnWebPorts(host));
  }
});

test.serial(
  'an internal route serves only its callers, through updates and restarts',
  async (t) => {
    const PROXY = /169\.254\.64\.3/;
    const manager = cluster.host(1);
    await deployShop(innerStack(1), 'inner');
    const run = async (service: string, script: string) => {
      const [task] = await cluster.running(manager, `inner_${service}`, 1);
      const { stdout, stderr } = await cluster.execIn(task as TaskView, 'sh -c', script);
      return stdout + stderr;
    };
    const call = (port = 8080) => `timeout 20 wget -qO- http://api:${port}/cgi-bin/peer`;
    await until('a call through the proxy', async () => PROXY.test(await run('web', call())));
    t.regex(await run('web', call(8081)), /10\.\d+\.\d+\.\d+/);
    t.regex(await run('stranger', call()), /refused/);
    const outside = `nc -w 2 ${manager.address} 2377 </dev/null && echo open || echo closed`;
    t.regex(await run('api', outside), /closed/);
    t.false(await listensOnWebPorts(cluster.host(2)));
    t.regex(await cluster.shoal(manager, 'route', 'ls'), /\(internal\) +inner_api:8080 +1\/1/);

    const calls = run('web', `until [ -e /end ]; do ${call()}; sleep 0.05; done`);
    await deployShop(innerStack(2), 'inner');
    await cluster.local('kill', '--host', 'h2', '--only', 'agent');
    await cluster.local('start', '--host', 'h2');
    await deployShop(innerStack(3), 'inner');
    await run('web', 'touch /end');
    const lines = (await calls).trim().split('\n');
    t.deepEqual(
      lines.filter((line) => !PROXY.test(line)),
      [],
    );

    const open = run('web', 'mkfifo /request; timeout 60 nc api 8080 <>/request');
    await until('the connection', async () =>
      /:8080 +ESTABLISHED/.test(await run('web', 'netstat -tn')),
    );
    await deployShop(innerStack(3, ''), 'inner');
    await until('a direct call', async () => /10\.\d+\.\d+\.\d+/.test(await run('web', call())));
    await run(
      'web',
      String.raw`printf 'GET /cgi-bin/peer HTTP/1.1\r\nHost: api\r\n\r\n' 1<>/request`,
    );
    t.regex(await open, /^HTTP\/1.1 200.*connection: close.*169\.254\.64\.3/s);
    await cluster.ok(manager, 'stack rm inner');
  },
);

test.serial('every host serves a stack over HTTPS, to curl and Chromium', async (t) => {
  const manager = cluster.host(1);
  await deployShop(STACK);
  const version = (await cluster.exec(manager, 'haproxy', '-v')).stdout;
  const protocol = /^HAProxy version 2\./.test(version) ? 'HTTP/1.1' : 'HTTP/2';
  for (const host of cluster.hosts) {
    const output = await until(`the shop on ${host.name}`, () => curlShop(host));
    t.regex(output, /^Hello from /);
    t.is(output.split('\n')[1], `https://${SHOP}${PAGE} ${protocol}`);
  }
  t.deepEqual(pebble.counts(), { orders: 1, certificates: 1 });
  t.regex(await cluster.shoal(manager, 'route', 'ls'), /shop\.example\.com.* shop_web:8080 /);

  // Chromium has no flag that adds a root, so it trusts the key of the certificate that was verified here.
  const { publicKey } = await certificateOn(cluster.host(2), SHOP);
  const key = createHash('sha256').update(publicKey.export({ type: 'spki', format: 'der' }));
  const browser = await openBrowser([
    `--ignore-certificate-errors-spki-list=${key.digest('base64')}`,
    `--host-resolver-rules=MAP ${SHOP} ${cluster.host(2).address}, MAP * ~NOTFOUND`,
    '--no-proxy-server',
  ]);
  t.teardown(() => browser.close());
  const response = await (await browser.newPage()).goto(`http://${SHOP}${PAGE}`);
  t.is(response?.url(), `https://${SHOP}${PAGE}`);
  t.regex((await response?.text()) ?? '', /^Hello from /);
  t.regex((await response?.securityDetails())?.issuer ?? '', /^Pebble/);
});

test.serial(
  'a deployment adds a redirect with its certificate, and headers, to the same tasks',
  async (t) => {
    const manager = cluster.host(1);
    const { address } = cluster.host(2);
    const www = `www.${SHOP}`;
    const policy = `default-src 'self'; report-uri /r?a=%20,"b"`;
    const routes = [
      {
        host: SHOP,
        port: 8080,
        hsts: true,
        compress: true,
        rate_limit: '1000/s',
        response_headers: { 'Content-Security-Policy': policy },
      },
      { host: www, redirect_to: `https://${SHOP}` },
    ];
    const file = join(directory, 'options.yaml');
    await writeFile(file, STACK.replace(/x-http: .*/, `x-http: ${JSON.stringify(routes)}`));
    const taskIds = async () => (await cluster.tasks(manager, 'shop_web', [])).map(({ ID }) => ID);
    const before = await taskIds();
    await cluster.shoal(manager, 'stack', 'deploy', '-c', file, 'shop');
    const { stdout } = await until(`a certificate for ${www}`, () =>
      promisify(execFile)('curl', [
        ...['-fsSLi', '--compressed', '--noproxy', '*', '--cacert', join(directory, 'issuer.pem')],
        ...[www, SHOP].flatMap((name) => ['--resolve', `${name}:443:${address}`]),
        `https://${www}${PAGE}`,
      ]),
    );
    for (const line of [
      `location: https://${SHOP}${PAGE}`,
      `content-security-policy: ${policy}`,
      'strict-transport-security: max-age=31536000',
    ]) {
      t.true(stdout.includes(`\n${line}\r\n`), stdout);
    }
    t.regex(stdout, /\nHello from /);
    t.true((await taskIds()).includes(before[0] ?? ''));
  },
);

test.serial('every host asks the target of forward-auth, and denies without it', async (t) => {
  const manager = cluster.host(1);
  const route = { host: SHOP, path: '/admin', port: 8080, 'forward-auth': 'http://sso:8080/' };
  const labels = Object.entries(route).map(([key, value]) => `shoal.http.admin.${key}=${value}`);
  const update = (flags: string) => cluster.ok(manager, `service update -d ${flags} shop_web`);
  const untilStatus = async (status: number) => {
    for (const { name, address } of cluster.hosts) {
      await until(`status ${status} on ${name}`, async () => {
        const { stdout } = await promisify(execFile)('curl', [
          ...['-s', '--noproxy', '*', '--cacert', join(directory, 'issuer.pem'), '-o', '/dev/null'],
          ...['--resolve', `${SHOP}:443:${address}`, '-w', '%{http_code}', `https://${SHOP}/admin`],
        ]);
        return Number(stdout) === status;
      });
    }
  };
  await update(labels.map((label) => `--label-add ${label}`).join(' '));
  await untilStatus(503);
  // The target's own route has the same host name, so that it needs no certificate.
  await createApp(cluster, manager, 'sso', SHOP, '--label shoal.http.path=/sso --env STATUS=401');
  await untilStatus(401);
  await cluster.ok(manager, 'service rm sso');
  await untilStatus(503);
  await update(
    Object.keys(route)
      .map((key) => `--label-rm shoal.http.admin.${key}`)
      .join(' '),
  );
  t.regex(await curlShop(manager), /^Hello from /);
});

test.serial('a request to a service at zero is held until a task is ready', async (t) => {
  const manager = cluster.host(1);
  const setLabels = (change: string) => cluster.ok(manager, `service update -d ${change} shop_web`);
  await setLabels(
    '--label-add autoscale.cooldown-to-zero=5s --label-add autoscale.down.stabilize=1s',
  );
  await cluster.running(manager, 'shop_web', 0);
  await setLabels('--label-rm autoscale.cooldown-to-zero');
  t.regex(await curlShop(cluster.host(3)), /^Hello from /);
});

test.serial('with the defaults, an update and a broken version lose no request', async (t) => {
  await buildShop('shop:2', 'sleep 1');
  await buildShop('shop:3', 'false');
  const sites = cluster.hosts.map((host) => siteOn(host, SHOP));
  // With more slow requests, the latency target would add replicas.
  const stopLoad = startSteadyLoad(sites, 50, (count) =>
    count % 50 ? ['GET', '/index.html'] : ['POST', '/cgi-bin/slow'],
  );
  t.teardown(stopLoad);
  await deployShop(STACK.replace('shop:1', 'shop:2'));
  await until('the old version to stop', async () => {
    const tasks = await cluster.tasks(cluster.host(1), 'shop_web', []);
    const running = tasks.filter(({ Status }) => Status.State === 'running');
    return running.every(({ Spec }) => Spec.ContainerSpec.Image.startsWith('shop:2'));
  });
  await t.throwsAsync(deployShop(STACK.replace('shop:1', 'shop:3')), {
    message: /the update was stopped/,
  });
  await deployShop(STACK.replace('shop:1', 'shop:2'));
  const { sent, failures } = await stopLoad();
  t.log(`${sent} requests`);
  t.deepEqual(failures, []);
});

test.serial('a wrong port is explained, and a correction needs no new task', async (t) => {
  const manager = cluster.host(1);
  const setPort = (port: number) =>
    cluster.ok(manager, `service update -d --label-add shoal.http.port=${port} shop_web`);
  const problem = /uses port 80, but the container listens on port 8080/;
  await setPort(80);
  await until('the explanation', async () =>
    problem.test(await cluster.shoal(manager, 'service', 'explain', 'shop_web')),
  );
  t.regex(await cluster.shoal(manager, 'route', 'ls', '--format', 'json'), problem);
  t.regex(await curlShop(manager), /^Hello from /, 'the tasks keep their old port');
  await setPort(8080);
  t.regex(await until('the shop', () => curlShop(manager)), /^Hello from /);
});

test.serial('no request is lost and no WebSocket is closed by any change', async (t) => {
  const manager = cluster.host(1);
  await cluster.shoal(manager, 'route', 'proxy', 'update', '--access-log', 'yes');
  const [api, chat] = ['api.example.com', 'chat.example.com'];
  await createApp(
    cluster,
    manager,
    'api',
    api,
    '--replicas 3 --update-order stop-first --update-monitor 500ms',
  );
  await createApp(cluster, manager, 'chat', chat);
  await cluster.running(manager, 'api', 3);
  await untilServed(api);
  await untilServed(chat);
  const answer: AppAnswer = JSON.parse((await post(siteOn(cluster.host(2), api))).body);
  t.is(answer.client, manager.address.replace(/\d+$/, '254'));

  const sockets = await Promise.all(cluster.hosts.map((host) => openWebSocket(siteOn(host, chat))));
  const stopLoad = startLoad(
    cluster.hosts.map((host) => siteOn(host, api)),
    '/?wait=20',
  );
  const step = async (name: string, change: () => Promise<unknown>) => {
    t.log(`${new Date().toISOString()} ${name}`);
    await change();
  };
  const update = async (version: number, flags = '') => {
    const command = `service update -d --env-add VERSION=${version} ${flags} api`;
    await cluster.ok(manager, command);
    await until(`all tasks to have version ${version}`, async () => {
      const running = (await cluster.tasks(manager, 'api', [])).filter(
        ({ Status }) => Status.State === 'running',
      );
      const state = await cluster.ok(manager, 'service inspect api -f {{.UpdateStatus.State}}');
      const isNew = ({ Spec }: TaskView) => Spec.ContainerSpec.Env?.includes(`VERSION=${version}`);
      return state === 'completed' && running.length > 0 && running.every(isNew);
    });
  };
  const scale = async (replicas: number) => {
    await cluster.ok(manager, `service scale -d api=${replicas}`);
    await cluster.running(manager, 'api', replicas);
  };

  await step('stop-first update', () => update(2));
  await step('add a route', async () => {
    await createApp(cluster, manager, 'blog', 'blog.example.com', '--label shoal.http.sticky=true');
    await untilServed('blog.example.com');
  });
  await step('scale up', () => scale(5));
  await step('change the route', async () => {
    const labels = `shoal.http.timeout=20s --label-add shoal.http.host=${api},api2.example.com`;
    await cluster.ok(manager, `service update -d --label-add ${labels} api`);
    await untilServed('api2.example.com');
  });
  await step('scale down', () => scale(1));
  await step('stop-first update of the only task', () => update(3));
  await step('renew', () => Promise.all([api, chat].map((name) => renew(name, cluster.hosts))));
  await step('remove a route', () => cluster.ok(manager, 'service rm blog'));
  await step('restart shoald', async () => {
    // As for an upgrade, the heartbeat timeout must outlast the restart. Otherwise the node's tasks are replaced.
    const setHeartbeat = (period: string) =>
      cluster.ok(manager, `swarm update --dispatcher-heartbeat ${period}`);
    await setHeartbeat('20s');
    t.teardown(() => setHeartbeat('1s'));
    await cluster.local('restart', '--host', 'h2');
    await cluster.ready(manager, 3);
  });
  await step('scale after the restart', () => scale(3));
  await step('last update', () => update(4, '--update-order start-first --update-parallelism 3'));

  const { sent, failures } = await stopLoad();
  t.log(`${sent} requests`);
  t.deepEqual(failures, []);
  const filters = encodeURIComponent(JSON.stringify({ service: ['api'], status: ['200'] }));
  // HAProxy drops a line if another of its threads is preempted while it writes one. The log must then report the gap.
  const logged = await until('every request to be logged, or reported as dropped', async () => {
    const { text } = await cluster.api(manager, 'GET', `/routes/logs?filters=${filters}`);
    const lines = text.match(/"Query":"wait=\*\*\*"/g)?.length ?? 0;
    let dropped = 0;
    for (const [, count] of text.matchAll(/dropped (\d+) lines/g)) dropped += Number(count);
    return lines + dropped >= sent && { text, lines, dropped };
  });
  t.true(logged.lines <= sent, 'no request is logged twice');
  t.true(logged.dropped < sent / 50, `${logged.dropped} lines were dropped`);
  t.is(new Set(logged.text.match(/"Node":"\w+"/g)).size, 3);
  t.deepEqual(await Promise.all(sockets.map((stillEchoes) => stillEchoes())), [true, true, true]);
  t.like(JSON.parse((await post(siteOn(cluster.host(2), api))).body), { version: '4' });
});

test.serial('the site survives the loss of the leader, and renews its certificate', async (t) => {
  const leader = await cluster.leader(cluster.host(1));
  const others = cluster.hosts.filter((host) => host !== leader);
  const before = pebble.counts();
  await cluster.local('kill', '--host', leader.name);
  for (const host of others) {
    t.regex(await until(`the shop on ${host.name}`, () => curlShop(host)), /^Hello from /);
  }
  const [survivor = leader] = others;
  await until('a new leader', async () => (await cluster.leader(survivor)) !== leader);
  await pebble.resolve(SHOP, survivor.address);
  await renew(SHOP, others);
  t.deepEqual(pebble.counts(), {
    orders: before.orders + 1,
    certificates: before.certificates + 1,
  });

  await cluster.local('start', '--host', leader.name);
  t.regex(await until('the shop on the returned host', () => curlShop(leader)), /^Hello from /);
  await cluster.ready(survivor, 3);
});

test.serial('the proxies stop when the last route is removed', async (t) => {
  await cluster.ok(cluster.host(1), 'service rm shop_web api chat');
  for (const host of cluster.hosts) {
    await until(`no proxy on ${host.name}`, async () => (await proxiesOn(host)).length === 0);
    await until(`free ports on ${host.name}`, async () => !(await listensOnWebPorts(host)));
  }
  t.is(await cluster.shoal(cluster.host(1), 'route', 'ls', '--quiet'), '');
});
