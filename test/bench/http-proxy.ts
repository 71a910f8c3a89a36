// Measures the HTTP proxy without a cluster: its requests per CPU second against a minimal handwritten configuration,
// the speed of uploads, and the time that changes take with 1,000 routes. Needs haproxy and wrk.
// Usage: http-proxy.ts [--ratios] [ROUNDS]. --ratios omits the changes. SHOAL_TEST_HAPROXY selects the binary.

import { execFile, spawn } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';
import { parseArgs, promisify } from 'node:util';
import type { ProxyUpdate } from '../../agent/network/proxy/types.ts';
import { issue } from '../agent/network/proxy/haproxy/fixture.ts';
import { RealProxy } from '../agent/network/proxy/haproxy/real-proxy.ts';
import { routeOf, serviceOf, updateOf } from '../agent/network/proxy/haproxy/updates.ts';
import { freePort } from '../support/ports.ts';
import { until } from '../support/until.ts';
import { compareUploads } from './http/upload.ts';

const { values: options, positionals } = parseArgs({
  options: { ratios: { type: 'boolean' } },
  allowPositionals: true,
});
const ROUNDS = Number(positionals[0] ?? 5);
const real = await RealProxy.create();
const [port, plainPort, securePort] = [await freePort(), await freePort(), await freePort()];
const { certificate, certificates } = issue('localhost');
writeFileSync(`${real.directory}/manual.pem`, certificate.keyPem + certificate.chainPem);

function haproxy(name: string, config: string) {
  const path = `${real.directory}/${name}.cfg`;
  const defaults = 'defaults\nmode http\ntimeout client 1m\ntimeout server 1m\ntimeout connect 1s';
  writeFileSync(path, `global\nmaxconn 1000\n${defaults}\n${config}\n`);
  return spawn(real.binaryPath, ['-f', path], { stdio: 'inherit' });
}

const origin = haproxy(
  'origin',
  `frontend origin
bind 127.0.0.1:${port},127.0.0.2:${port}
http-request return status 200 content-type text/plain lf-string %[dst]`,
);
// Like a route, this configuration replaces the client's forwarding headers and matches whole path segments.
const manual = haproxy(
  'manual',
  `frontend manual
bind 127.0.0.1:${plainPort}
bind 127.0.0.1:${securePort} ssl crt ${real.directory}/manual.pem alpn h2,http/1.1
http-request del-header forwarded
http-request set-header x-real-ip %[src]
http-request set-header x-forwarded-port %[dst_port]
http-request set-header x-forwarded-for %[src]
http-request set-header x-forwarded-proto %[ssl_fc,iif(https,http)]
http-request set-header x-forwarded-host %[req.hdr(host)]
use_backend site if { req.hdr(host),field(1,:) -i localhost }
use_backend site if { req.hdr(host),field(1,:) -i paths.test } { path,concat(/) -m beg /api/ }
backend site
balance leastconn
server task 127.0.0.1:${port}`,
);

const median = (values: number[]) => values.toSorted((a, b) => a - b)[values.length >> 1] ?? 0;

async function requestsPerCpuSecond(pid: unknown, url: string, host: string): Promise<number> {
  const cpuSeconds = () => {
    const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(' ');
    return (Number(fields[13]) + Number(fields[14])) / 100;
  };
  const before = cpuSeconds();
  const { stdout } = await promisify(execFile)('wrk', [
    '-t1',
    '-c32',
    '-d3',
    '-H',
    `Host: ${host}`,
    url,
  ]);
  if (stdout.includes('Non-2xx')) throw new Error(stdout);
  return Number(/(\d+) requests in/.exec(stdout)?.[1]) / (cpuSeconds() - before);
}

async function time(title: string, count: number, work: (index: number) => Promise<unknown>) {
  const times: number[] = [];
  for (let index = 0; index < count; index++) {
    const start = performance.now();
    await work(index);
    times.push(performance.now() - start);
  }
  console.log(
    `${title}: median ${median(times).toFixed(1)} ms, maximum ${Math.max(...times).toFixed(1)} ms`,
  );
}

const service = (host: string, tasks = [1]) =>
  serviceOf([routeOf(host, port)], tasks, { hold: true });

async function measureChanges(everything: ProxyUpdate): Promise<void> {
  await time('unchanged complete update', 5, () => real.proxy.apply(everything));
  await time('backend change and first request', 100, async (i) => {
    await real.proxy.apply(updateOf({ [`s${i}`]: service(`s${i}.test`, [2]) }));
    if ((await real.send(`s${i}.test`)).body !== '127.0.0.2') throw new Error('stale backend');
  });
  await real.proxy.sample();
  await time('sample with 100 active routes', 10, () => real.proxy.sample());
  const held: Promise<unknown>[] = [];
  for (let i = 0; i < 20; i++) {
    await real.proxy.apply(updateOf({ [`s${i}`]: service(`s${i}.test`, []) }));
    held.push(real.send(`s${i}.test`));
  }
  await until('the held requests', async () => (await real.proxy.heldRequests()).length === 20);
  await time('first backend until the held response', 20, async (i) => {
    await real.proxy.apply(updateOf({ [`s${i}`]: service(`s${i}.test`) }));
    await held[i];
  });
}

try {
  const services = Object.fromEntries(
    Array.from({ length: 1000 }, (_, i) => [`s${i}`, service(`s${i}.test`)]),
  );
  const paths = serviceOf([routeOf('paths.test', port, { path: '/api' })]);
  const everything = updateOf(
    { ...services, site: service('localhost'), paths },
    { complete: true, certificates },
  );
  await time('start with 1,000 routes', 1, () => real.proxy.apply(everything));
  if (!options.ratios) await measureChanges(everything);
  // Most servers of a cluster are added at run time, where HAProxy has other defaults than in a file.
  const moved = serviceOf(paths.routes.routes, [2]);
  await real.proxy.apply(updateOf({ site: service('localhost', [2]), paths: moved }));
  await setTimeout(1500);
  const { worker } = await real.processes();
  console.log(/VmRSS.*/.exec(readFileSync(`/proc/${worker}/status`, 'utf8'))?.[0]);
  for (const [scheme, ours, theirs, host] of [
    ['http', real.httpPort, plainPort, 'localhost'],
    ['https', real.httpsPort, securePort, 'localhost'],
    ['http', real.httpPort, plainPort, 'paths.test'],
  ] as const) {
    const rounds: [number, number][] = [];
    for (let round = 0; round < ROUNDS; round++) {
      // Both proxies run at the same time, so that other load on the machine affects them equally.
      rounds.push(
        await Promise.all([
          requestsPerCpuSecond(worker, `${scheme}://localhost:${ours}/api`, host),
          requestsPerCpuSecond(manual.pid, `${scheme}://localhost:${theirs}/api`, host),
        ]),
      );
    }
    const [shoal, byHand] = [median(rounds.map(([a]) => a)), median(rounds.map(([, b]) => b))];
    const ratio = median(rounds.map(([a, b]) => a / b)).toFixed(2);
    console.log(
      `${scheme}://${host}: ${shoal.toFixed(0)} against ${byHand.toFixed(0)} requests per CPU second, ratio ${ratio}`,
    );
  }
  await compareUploads(real, ROUNDS);
} finally {
  origin.kill();
  manual.kill();
  await real.remove();
}
