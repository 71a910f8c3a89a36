// Models of what the leader exchanges with other systems: keys, an event sink, a queue's length and the proxies' traffic.
import type { RootFactory } from '../../../../manager/api/control/deps.ts';
import type { ExternalReader } from '../../../../manager/autoscaler/sources.ts';
import type { CertificateTools } from '../../../../manager/integrations/certificates/types.ts';
import type { OpenSink } from '../../../../manager/integrations/events/sink.ts';
import { sleep } from '../../../../shared/clock.ts';
import type { Task } from '../../../../shared/gen/shoal/v1/objects.ts';
import { routesOfSpec } from '../../../../shared/model/http/service-routes.ts';
import type { NodeGet } from '../../../../shared/volumes/node-report.ts';
import { routeSample } from '../../../support/traffic.ts';
import type { Environment, Machine } from './environment.ts';

const CERTIFICATE_MS = 90 * 86_400_000;

export const rootDigest = (certificatePem: string) => certificatePem.toLowerCase().padEnd(50, 'a');

export function unmodelled(): never {
  throw new Error('the simulation has no alert sinks, no ACME and no supplied certificates');
}

/** Real keys would cost more than the rest of a run, and would differ between two runs of a seed. */
export const roots: RootFactory = {
  create: (nowMs) => ({ certificatePem: `ROOT${nowMs}`, keyPem: 'KEY' }),
  crossSign: (nextPem) => `CROSS${nextPem}`,
  check: unmodelled,
  readBundle: unmodelled,
};

export const certificateTools: CertificateTools = {
  createKey: () => 'KEY',
  allowsIntermediate: () => true,
  createCa: (_root, nowMs) => ({ certificatePem: `INGRESS${nowMs}`, keyPem: 'KEY' }),
  issue: (host, _ca, nowMs) => ({
    chainPem: 'LEAF',
    keyPem: 'KEY',
    notBeforeMs: nowMs,
    notAfterMs: nowMs + CERTIFICATE_MS,
    issuer: 'ingress',
    names: [host],
  }),
  readBundle: unmodelled,
};

export class Outside {
  /** The value of every external metric. */
  queueLength = 2;
  /** Number of events that the sink has acknowledged. */
  events = 0;
  /** Returns the status of the site of a task. Without a result, its node sends no probes. */
  statusOf: (task: Task) => number | undefined = () => undefined;
  /** How long the sites need for a response. A probe with a shorter timeout gets none. */
  responseMs = 0;
  readonly #world: Environment;

  constructor(world: Environment) {
    this.#world = world;
  }

  readonly metrics: ExternalReader = {
    refresh: async (key) => this.metrics.latest(key),
    follow: () => undefined,
    latest: () => ({ kind: 'value', value: { stable: this.queueLength, fast: this.queueLength } }),
    close: async () => undefined,
  };

  readonly probe: NodeGet = async (_node, path) => {
    const query = new URLSearchParams(path.split('?')[1]);
    const { Address } = JSON.parse(query.get('probe') ?? '');
    const task = [...this.#world.store.all('task')].find(({ networks }) =>
      networks.some(({ addresses }) => addresses[0]?.startsWith(`${Address}/`)),
    );
    const status = task && this.statusOf(task);
    if (status === undefined) throw new Error('the node does not respond');
    const Status = this.responseMs > Number(query.get('timeout')) ? 0 : status;
    return { status: 200, chunks: ReadableStream.from([JSON.stringify({ Status })]) };
  };

  readonly openSink: OpenSink = () => ({
    send: async (events, signal) => {
      await sleep(this.#world.clock, this.#world.delayMs(), signal);
      if (this.#world.fault(0.1)) throw new Error('the sink is unavailable');
      this.events += events.length;
    },
    close: () => undefined,
  });

  /** Reports one period of the proxies. Both versions of a service that is being updated get requests. */
  reportTraffic(hosts: readonly Machine[], windowMs: number): void {
    const { store, leader } = this.#world;
    const routed = [...store.all('service')].filter(({ spec }) => routesOfSpec(spec).length > 0);
    if (routed.length === 0) return;
    const routes = routed
      .filter(({ updateStatus }) => updateStatus && updateStatus.completedAtMs === 0)
      .flatMap(({ id: serviceId }) =>
        [true, false].map((canary) => routeSample({ serviceId, canary, requests: 20 })),
      );
    const samples = { samples: [], knocks: [], proxy: { windowMs, routes } };
    const connected = hosts.filter(({ isConnected }) => isConnected);
    leader?.traffic.report({
      nodes: connected.map(({ id }) => ({ nodeId: id, ageMs: 0, samples })),
    });
  }
}
