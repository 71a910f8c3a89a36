// A stand-in for the kubelet, metrics-server and an ingress controller, for the pods of one Deployment.
import { createInterface } from 'node:readline';
import { awaitResponse } from '../capacity.ts';
import type { Container, Containers } from '../containers.ts';
import type { Scenario } from '../scenarios.ts';
import type { ControlPlane } from './control-plane.ts';

const PODS = '/api/v1/namespaces/default/pods';
const START_LIMIT_MS = 120_000;
/** A pod has no metrics until its CPU time covers this window. */
const MIN_WINDOW_MS = 500;

type Sample = Readonly<{ atMs: number; cpuNs: number }>;
type PodEvent = Readonly<{
  type: string;
  object: Readonly<{ metadata: Readonly<{ name: string; deletionTimestamp?: string }> }>;
}>;

export type KubeletDeps = Readonly<{
  controlPlane: ControlPlane;
  containers: Containers;
  /** Runs commands of HAProxy's runtime API. */
  proxy(commands: string): Promise<unknown>;
}>;

export class Kubelet {
  readonly #deps: KubeletDeps;
  readonly #scenario: Scenario;
  readonly #name: string;
  readonly #pods = new Map<string, Promise<Container>>();
  readonly #ready = new Map<string, Readonly<{ container: Container; sample: Sample }>>();
  #failure: unknown;
  #stopWatching: (() => void) | undefined;

  /** `name` is the value of the pods' label `app`. */
  constructor(deps: KubeletDeps, scenario: Scenario, name: string) {
    this.#deps = deps;
    this.#scenario = scenario;
    this.#name = name;
  }

  /** Returns the number of ready pods. Throws if a pod has failed, because that would distort the run. */
  readyPods(): number {
    if (this.#failure !== undefined) throw this.#failure;
    return this.#ready.size;
  }

  async start(): Promise<void> {
    const { controlPlane } = this.#deps;
    const selector = `app=${this.#name}`;
    controlPlane.metrics.set(selector, () => this.#metrics());
    // A watch without a version needs a newer etcd.
    const query = `watch=1&resourceVersion=0&labelSelector=${selector}`;
    const input = await controlPlane.open('GET', `${PODS}?${query}`);
    const fail = (error: unknown) => {
      this.#failure ??= error;
    };
    this.#stopWatching = () => input.destroy();
    const lines = createInterface({ input }).on('error', fail);
    lines.on('line', (line) => this.#handle(JSON.parse(line)).catch(fail));
  }

  async stop(): Promise<void> {
    this.#stopWatching?.();
    await Promise.all([...this.#pods.keys()].map((pod) => this.#stopPod(pod)));
  }

  async #handle({ type, object }: PodEvent): Promise<void> {
    if (type === 'ERROR') throw new Error(`cannot watch the pods: ${JSON.stringify(object)}`);
    const { name, deletionTimestamp } = object.metadata;
    if (type === 'ADDED') {
      const starting = this.#startPod(name);
      this.#pods.set(name, starting);
      await starting;
    } else if (deletionTimestamp !== undefined && this.#pods.has(name)) {
      await this.#stopPod(name);
      await this.#deps.controlPlane.call('DELETE', `${PODS}/${name}?gracePeriodSeconds=0`);
    }
  }

  async #startPod(pod: string): Promise<Container> {
    const { containers, controlPlane, proxy } = this.#deps;
    const startTime = timestampOf(Date.now());
    const container = await containers.start(this.#scenario.app, this.#scenario.delayS);
    await awaitResponse(container, START_LIMIT_MS);
    const server = `pods/${pod}`;
    await proxy(
      `add server ${server} ${container.host}:${container.port}; enable server ${server}`,
    );
    const sample = await this.#sample(container);
    const ready = { type: 'Ready', status: 'True', lastTransitionTime: timestampOf(sample.atMs) };
    const status = { phase: 'Running', startTime, conditions: [ready] };
    await controlPlane.call('PATCH', `${PODS}/${pod}/status`, { status });
    this.#ready.set(pod, { container, sample });
    return container;
  }

  async #stopPod(pod: string): Promise<void> {
    const starting = this.#pods.get(pod);
    this.#pods.delete(pod);
    const container = await starting;
    this.#ready.delete(pod);
    await this.#deps.proxy(`disable server pods/${pod}`);
    if (container !== undefined) await this.#deps.containers.remove(container);
  }

  /** Returns each pod's CPU use from the previous request until now, so that the metrics are never stale. */
  async #metrics(): Promise<unknown[]> {
    const all = [...this.#ready].map(async ([name, { container, sample: last }]) => {
      const sample = await this.#sample(container);
      if (sample.atMs - last.atMs < MIN_WINDOW_MS || !this.#ready.has(name)) return [];
      this.#ready.set(name, { container, sample });
      const nanocores = Math.round(
        ((sample.cpuNs - last.cpuNs) * 1_000) / (sample.atMs - last.atMs),
      );
      return {
        metadata: { name, namespace: 'default', labels: { app: this.#name } },
        timestamp: timestampOf(sample.atMs),
        // The HPA ignores a window that begins before the pod was ready, and compares whole seconds.
        window: `${Math.floor(sample.atMs / 1_000) - Math.floor(last.atMs / 1_000)}s`,
        containers: [{ name: 'web', usage: { cpu: `${nanocores}n` } }],
      };
    });
    return (await Promise.all(all)).flat();
  }

  async #sample(container: Container): Promise<Sample> {
    return { cpuNs: await this.#deps.containers.cpuTimeNs(container), atMs: Date.now() };
  }
}

function timestampOf(atMs: number): string {
  return new Date(atMs).toISOString().replace(/\.\d+/, '');
}
