// Measures how long a change of tasks takes while the proxy does slow work, with many host names and certificates and with
// allow lists and users at their limits. Needs no cluster. Usage: large.ts [HOST_NAMES]

import { readFileSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';
import type { ProxyUpdate } from '../../../agent/network/proxy/types.ts';
import { issue } from '../../agent/network/proxy/haproxy/fixture.ts';
import { RealProxy } from '../../agent/network/proxy/haproxy/real-proxy.ts';
import { routeOf, serviceOf, updateOf } from '../../agent/network/proxy/haproxy/updates.ts';

const HOSTS = Number(process.argv[2] ?? 10_000);
const BCRYPT_COST_10 = '$2y$10$SQGFKjxZ.7xkSnRY4s9uCOLCgMjKCDSgRWH/L9Uje9.EsiZtNA2mi';
const times = <T>(length: number, each: (index: number) => T) =>
  Array.from({ length }, (_, index) => each(index));

const real = await RealProxy.create();
const site = (task: number) => updateOf({ site: serviceOf([routeOf('site.test', 80)], [task]) });

/** Changes the task of another service every 50 ms until the update is fully applied. */
async function measure(title: string, update: ProxyUpdate): Promise<void> {
  const startMs = performance.now();
  const state = { isDone: false };
  const work = real.proxy.apply(update).finally(() => {
    state.isDone = true;
  });
  const delays: number[] = [];
  for (let sinceMs = startMs; delays.length === 0 || !state.isDone; sinceMs = performance.now()) {
    await real.proxy.apply(site(2 + (delays.length % 2)), 'tasks');
    delays.push(performance.now() - sinceMs);
    await setTimeout(50);
  }
  await work;
  delays.sort((a, b) => a - b);
  const [median, max] = [delays[delays.length >> 1], delays.at(-1)].map((ms) => ms?.toFixed(0));
  const seconds = ((performance.now() - startMs) / 1000).toFixed(1);
  console.log(`${title}: ${seconds} s; a change of tasks: median ${median} ms, maximum ${max} ms`);
}

try {
  await real.proxy.apply({ ...site(1), complete: true });
  const hostsOf = (service: number) => times(1000, (at) => `h${at}.s${service}.test`);
  const services = times(HOSTS / 1000, (service) => {
    const hosts = hostsOf(service);
    const routes = times(100, (at) =>
      routeOf('', 80, { name: `r${at}`, hosts: hosts.slice(10 * at, 10 * at + 10) }),
    );
    return [`s${service}`, serviceOf(routes)] as const;
  });
  await measure(`add ${HOSTS} host names`, updateOf(Object.fromEntries(services)));
  const { certificate } = issue('site.test');
  const hosts = times(HOSTS / 1000, hostsOf).flat();
  const certificates = new Map(hosts.map((host) => [host, { ...certificate, host }]));
  await measure(`add ${HOSTS} certificates`, updateOf({}, { certificates }));
  const hashes = Object.fromEntries(times(70, (at) => [`user${at}`, BCRYPT_COST_10]));
  const guarded = serviceOf([
    routeOf('guarded.test', 80, { basicAuth: { secret: 'users', hashes } }),
  ]);
  await measure('reload for 70 users with bcrypt cost 10', updateOf({ guarded }));
  const lists = times(100, (at) =>
    routeOf(`r${at}.test`, 80, {
      name: `r${at}`,
      allow: times(256, (range) => `${at + 1}.${range}.0.0/21`),
    }),
  );
  await measure('add 100 allow lists of 256 ranges', updateOf({ lists: serviceOf(lists) }));
  await measure('remove the lists', updateOf({ lists: undefined }));
  await measure('remove a service with 1,000 host names', updateOf({ s0: undefined }));
  const { worker } = await real.processes();
  console.log(/VmRSS.*/.exec(readFileSync(`/proc/${worker}/status`, 'utf8'))?.[0], real.warnings);
} finally {
  await real.remove();
}
