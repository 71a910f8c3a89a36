// Measures the cost of the access log without a cluster: a route's requests per CPU second with the log and without it,
// and the CPU time that shoald needs to store a line. Needs haproxy and wrk.

import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { promisify } from 'node:util';
import { AccessLog } from '../../agent/api/access-log/io/access-log.ts';
import { systemClock } from '../../shared/io/system.ts';
import { silentLog } from '../../shared/log.ts';
import { LOGGING, readAll } from '../agent/api/access-log/fixture.ts';
import { RealProxy } from '../agent/network/proxy/haproxy/real-proxy.ts';
import { routeOf, serviceOf, updateOf } from '../agent/network/proxy/haproxy/updates.ts';
import { freePort } from '../support/ports.ts';
import { cpuSeconds, median } from './scale/measure.ts';

const ROUNDS = 5;
const port = await freePort();
const task = createServer((_request, response) => response.end('hello'));
await once(task.listen(port, '127.0.0.1'), 'listening');
const [plain, logging] = [await RealProxy.create(), await RealProxy.create()];
const services = { web: serviceOf([routeOf('a.test', port)]) };

async function requestsPerCpuSecond(real: RealProxy): Promise<number> {
  const pid = Number((await real.processes()).worker);
  const before = cpuSeconds(pid);
  const args = ['-t1', '-c32', '-d3', '-H', 'Host: a.test', `http://127.0.0.1:${real.httpPort}/`];
  const { stdout } = await promisify(execFile)('wrk', args);
  if (stdout.includes('Non-2xx')) throw new Error(stdout);
  return Number(/(\d+) requests in/.exec(stdout)?.[1]) / (cpuSeconds(pid) - before);
}

try {
  const update = updateOf(services, { complete: true, settings: LOGGING });
  await plain.proxy.apply(updateOf(services, { complete: true }));
  await logging.proxy.apply(update);
  const ratios: number[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    // Both proxies run at the same time, so that other load on the machine affects them equally.
    const [off, on] = await Promise.all([
      requestsPerCpuSecond(plain),
      requestsPerCpuSecond(logging),
    ]);
    console.log(`${on.toFixed(0)} with the log, ${off.toFixed(0)} without it`);
    ratios.push(on / off);
  }
  console.log(`HAProxy keeps ${median(ratios).toFixed(2)} of its requests per CPU second`);

  const lines = readFileSync(logging.requestsFile, 'latin1').split('\n').length;
  const log = new AccessLog({
    directory: `${logging.directory}/access-log`,
    proxyLog: `${logging.directory}/proxy.log`,
    hostname: 'bench',
    forwarders: { follow: () => undefined, release: async () => undefined },
    defaults: { logDriver: 'json-file', logOptions: {} },
    clock: systemClock,
    log: silentLog,
  });
  const before = process.cpuUsage();
  log.update(update);
  await readAll(log, { tail: 0 });
  await log.close();
  const { user, system } = process.cpuUsage(before);
  console.log(`shoald needs ${((user + system) / lines).toFixed(1)} µs for each of ${lines} lines`);
} finally {
  task.close().closeAllConnections();
  await Promise.all([plain.remove(), logging.remove()]);
}
