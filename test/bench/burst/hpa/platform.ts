// Runs a burst against Kubernetes' HorizontalPodAutoscaler. README.md in the parent directory describes the method.
import { writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { TestCluster, until } from '../../../e2e/support/cluster.ts';
import { LAUNCHER } from '../../compare/systems.ts';
import { cpuLimitOf } from '../apps.ts';
import { IMAGE } from '../containers.ts';
import type { Deployment, Platform, Testbed } from '../platform.ts';
import type { Scenario } from '../scenarios.ts';
import { MAX_REPLICAS } from '../shoal.ts';
import { ControlPlane, startOnHost } from './control-plane.ts';
import { Kubelet } from './kubelet.ts';

const DEPLOYMENTS = '/apis/apps/v1/namespaces/default/deployments';
const AUTOSCALERS = '/apis/autoscaling/v2/namespaces/default/horizontalpodautoscalers';
/** The target in percent of the CPU limit. With the default of 80, saturated pods would grow by only a quarter per period. */
const CPU_TARGET = 50;

type Autoscaler = Readonly<{
  status: Readonly<{
    desiredReplicas: number;
    currentMetrics?: { resource?: { current: { averageUtilization: number } } }[] | null;
  }>;
}>;

let lastPort = 8_100;

/** Without `periodS`, the controller keeps its default period of 15 s. */
export function hpaPlatform(periodS?: number): Platform {
  const cluster = new TestCluster(`k${periodS ?? 0}-${process.pid.toString(36)}`, {
    ENGINE_CHECKOUT: `${import.meta.dirname}/../../../..`,
  });
  return {
    name: periodS === undefined ? 'HPA' : `HPA every ${periodS} s`,
    isBaseline: false,
    cluster,
    supports: ({ kind, app }) => kind === 'burst' && cpuLimitOf(app) !== undefined,
    async up(directory) {
      cluster.hosts = [await cluster.alone('h1', '--root', LAUNCHER)];
      const controlPlane = new ControlPlane(directory);
      const flags =
        periodS === undefined ? [] : [`--horizontal-pod-autoscaler-sync-period=${periodS}s`];
      await controlPlane.start(cluster, flags);
      return (testbed, scenario, name) => deploy(controlPlane, testbed, scenario, name);
    },
  };
}

async function deploy(
  controlPlane: ControlPlane,
  { cluster, containers, clients, directory }: Testbed,
  scenario: Scenario,
  name: string,
): Promise<Deployment> {
  const [host, port, files] = [cluster.host(1).address, ++lastPort, `${directory}/${name}`];
  await writeFile(`${files}.cfg`, proxyConfig(`${host}:${port}`, `${files}.sock`));
  await startOnHost(cluster, `${files}.log`, 'haproxy', '-f', `${files}.cfg`);
  const proxy = (commands: string) => {
    const socket = connect(`${files}.sock`);
    socket.write(`${commands}\n`);
    return text(socket);
  };
  await until(`the proxy of ${name}`, () => proxy('show info'));
  const kubelet = new Kubelet({ controlPlane, containers, proxy }, scenario, name);
  await kubelet.start();
  await controlPlane.call('POST', DEPLOYMENTS, deploymentOf(scenario, name));
  await until(`the pods of ${name}`, async () => kubelet.readyPods() >= scenario.replicas);
  return {
    site: { name, proxies: [{ host, port }], clients },
    // The HPA's periods count from its creation. The default period then ends 10 s after the start of the burst.
    begin: () => controlPlane.call('POST', AUTOSCALERS, autoscalerOf(scenario, name)),
    async read() {
      const { status } = await controlPlane.call<Autoscaler>('GET', `${AUTOSCALERS}/${name}`);
      const cpu = status.currentMetrics?.[0]?.resource?.current.averageUtilization;
      const message = cpu === undefined ? '' : `cpu at ${cpu}% of a target of ${CPU_TARGET}%`;
      const replicas = status.desiredReplicas || scenario.replicas;
      return { replicas, ready: kubelet.readyPods(), message };
    },
    async remove() {
      await controlPlane.call('DELETE', `${AUTOSCALERS}/${name}`);
      await controlPlane.call('DELETE', `${DEPLOYMENTS}/${name}`);
      await kubelet.stop();
    },
  };
}

function deploymentOf({ app, replicas }: Scenario, name: string): object {
  const labels = { app: name };
  const cpu = { cpu: String(cpuLimitOf(app)) };
  const containers = [{ name: 'web', image: IMAGE, resources: { requests: cpu, limits: cpu } }];
  const template = { metadata: { labels }, spec: { nodeName: 'h1', containers } };
  return { metadata: { name }, spec: { replicas, selector: { matchLabels: labels }, template } };
}

function autoscalerOf({ min = 1, max = MAX_REPLICAS }: Scenario, name: string): object {
  const target = { type: 'Utilization', averageUtilization: CPU_TARGET };
  return {
    metadata: { name },
    spec: {
      scaleTargetRef: { apiVersion: 'apps/v1', kind: 'Deployment', name },
      minReplicas: min,
      maxReplicas: max,
      metrics: [{ type: 'Resource', resource: { name: 'cpu', target } }],
    },
  };
}

function proxyConfig(address: string, socket: string): string {
  return `global
  maxconn 8000
  stats socket ${socket} level admin
  stats maxconn 100
listen pods
  bind ${address}
  mode http
  balance leastconn
  option abortonclose
  timeout connect 5s
  timeout client 5m
  timeout server 60s
`;
}
