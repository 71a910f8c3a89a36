import { writeFile } from 'node:fs/promises';
import { dump, load } from 'js-yaml';
import { BOUNDS, until } from '../../e2e/support/cluster.ts';
import { COMPOSE } from '../../support/readme.ts';
import type { System } from '../compare/session.ts';
import { LAUNCHER } from '../compare/systems.ts';
import { cpuLimitOf, environmentOf } from './apps.ts';
import { IMAGE, run } from './containers.ts';
import type { Deployment, Platform, State, Testbed } from './platform.ts';
import type { Scenario } from './scenarios.ts';
import { send, targetOf } from './visitors.ts';

const PROBE_PATIENCE_MS = 3_000;

type Service = Readonly<{
  build: string;
  'x-http': object;
  'x-autoscale': Readonly<{ min: number; max: number; latency: string }>;
}>;

const { build: _, ...SERVICE } = (load(COMPOSE) as { services: { web: Service } }).services.web;

export const MAX_REPLICAS = SERVICE['x-autoscale'].max;
export const TARGET_MS = Number(/^(\d+)ms$/.exec(SERVICE['x-autoscale'].latency)?.[1]);
if (Number.isNaN(TARGET_MS)) throw new Error("the README's file has no latency target in ms");

export function shoalPlatform(system: System, hosts: number, isBaseline: boolean): Platform {
  const { name, cluster } = system;
  const up = async () => {
    await cluster.up(hosts, hosts < 3 ? 1 : 3, '--root', LAUNCHER);
    await cluster.ready(cluster.host(1), hosts);
    return deploy.bind(null, system);
  };
  return { name, isBaseline, cluster, up, supports: () => true };
}

/** Returns the README's file with the scenario's server, and with a host name that is served over HTTP. */
function composeFile(scenario: Scenario, host: string, mount: string, isTwin: boolean): string {
  const { app, delayS, replicas, min, max } = scenario;
  const cpus = cpuLimitOf(app);
  const web = {
    ...SERVICE,
    image: IMAGE,
    volumes: [mount],
    environment: environmentOf(app, delayS),
    deploy: { replicas, ...(cpus && { resources: { limits: { cpus: String(cpus) } } }) },
    'x-http': { ...SERVICE['x-http'], host, redirect: false, ...(isTwin && { queue: false }) },
    'x-autoscale': { ...SERVICE['x-autoscale'], ...(min && { min }), ...(max && { max }) },
  };
  return dump({ services: { web } });
}

async function deploy(
  { checkout }: System,
  { cluster, clients, directory, mount }: Testbed,
  scenario: Scenario,
  name: string,
  isTwin = false,
): Promise<Deployment> {
  const manager = cluster.host(1);
  const proxies = cluster.hosts.map(({ address }) => ({ host: address, port: 80 }));
  const site = { name: `${name}.test`, proxies, clients };
  const file = `${directory}/${name}.yaml`;
  await writeFile(file, composeFile(scenario, site.name, mount, isTwin));
  const command = ['-H', `unix://${manager.socket}`, 'stack', 'deploy', '-c', file, name];
  await run(`${checkout}deploy/shoal`, command, { ...BOUNDS, cwd: directory });

  const read = async (): Promise<State> => {
    const path = `/services/${name}_web/autoscale`;
    const { status, body, text } = await cluster.api(manager, 'GET', path);
    if (status !== 200) throw new Error(`GET ${path}: ${status} ${text}`);
    type Decision = Readonly<{ Reason: string; Message: string }>;
    const state = body as { Replicas: number; ReadyTasks: number; Last?: Decision };
    const message = state.Last === undefined ? '' : `${state.Last.Reason}: ${state.Last.Message}`;
    return { replicas: state.Replicas, ready: state.ReadyTasks, message };
  };
  await until(`the tasks of ${name}`, async () => (await read()).ready >= scenario.replicas);
  for (const [proxy, host] of cluster.hosts.entries()) {
    await until(`the proxy of ${host.name}`, async () => {
      if (scenario.replicas > 0) {
        const target = { ...targetOf(site, proxy, 0), agent: false };
        return (await send(target, PROBE_PATIENCE_MS)) === 'served';
      }
      // This request names no route, so that it does not wake the service.
      const curl = ['-s', '--noproxy', '*', '-m', '3', `http://${host.address}/`];
      return run('curl', curl);
    });
  }
  const remove = async () => void (await cluster.ok(manager, 'stack rm', name));
  return { site, read, remove };
}
