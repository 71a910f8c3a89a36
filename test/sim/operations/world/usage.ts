// A model of the nodes' sizes, and of what tasks use: memory, connections and files outside their mounts.

import type { HiddenFilesJson } from '../../../../shared/docker/api/image-files.ts';
import { MIB } from '../../../../shared/docker/units.ts';
import { TaskSamples } from '../../../../shared/gen/shoal/v1/autoscale.ts';
import { NodeMemory, type Task } from '../../../../shared/gen/shoal/v1/objects.ts';
import { LONG_CONNECTIONS_PATH } from '../../../../shared/model/container/long-connections.ts';
import { writtenFilesPath } from '../../../../shared/model/container/written-files.ts';
import type { NodeResponse } from '../../../../shared/volumes/node-report.ts';
import type { Environment, Machine } from './environment.ts';

const GIB = 1024 * MIB;
const REPORT_MS = 5 * 60_000;
const DAY_MS = 86_400_000;
const TASK_MEBIBYTES = [16, 64, 128, 256, 512, 1024];
/** The reported use varies by this fraction over a day, and by half of it between nodes. */
const VARIATION = 0.06;

/** Why a task must not move by default. With `unknown`, its node fails to check it. */
export type Attachment = 'files' | 'connections' | 'unknown';

export class Usage {
  /** The peak memory use of a task, by service name. */
  readonly bytes = new Map<string, number>();
  attachmentOf: (task: Task) => Attachment | undefined = () => undefined;
  readonly #world: Environment;
  /** The last report of each host, and the leader that received it. */
  readonly #reported = new Map<Machine, Readonly<{ to: unknown; what: string; atMs: number }>>();
  #isDrawn = false;

  constructor(world: Environment) {
    this.#world = world;
  }

  /** From now on, each host and each service that has no size gets a random one. */
  draw(): void {
    this.#isDrawn = true;
  }

  /** Like the agents, reports the services that are new or have changed, and repeats the report every five minutes. */
  report(hosts: readonly Machine[]): void {
    const { leader, nowMs, random } = this.#world;
    if (leader === undefined || (!this.#isDrawn && this.bytes.size === 0)) return;
    for (const host of hosts.filter(({ isConnected }) => isConnected)) {
      if (this.#isDrawn && host.description.memory === undefined)
        this.resize(host, random.pick([8, 8, 8, 12]) * GIB, random.between(1, 10) * 512 * MIB);
      const sizes = new Map(host.tasks.running.map((task) => [task.serviceId, this.#sizeOf(task)]));
      const [what, last] = [[...sizes].join(), this.#reported.get(host)];
      if (last?.to === leader && last.what === what && nowMs - last.atMs < REPORT_MS) continue;
      this.#reported.set(host, { to: leader, what, atMs: nowMs });
      const phase = (2 * Math.PI * nowMs) / DAY_MS;
      const factor = 1 + VARIATION * (Math.sin(phase) + (Number(host.id.slice(1)) % 2) / 2 - 0.5);
      const services = Array.from(sizes, ([serviceId, bytes]) => ({
        serviceId,
        typicalBytes: Math.round(0.7 * factor * bytes),
        peakBytes: Math.round(factor * bytes),
        observedMs: Math.round(nowMs),
      }));
      const samples = TaskSamples.fromPartial({ memory: { services } });
      leader.autoscaler.report({ nodes: [{ nodeId: host.id, ageMs: 0, samples }] });
    }
  }

  resize(host: Machine, memoryBytes: number, setAsideBytes = 0): void {
    const resources = host.description.resources && { ...host.description.resources, memoryBytes };
    host.describe({
      resources,
      memory: NodeMemory.fromPartial({ setAsideBytes: Math.round(setAsideBytes) }),
    });
  }

  /** Returns the files of a task's image that its mounts hide, or undefined if its node returns an error. */
  hiddenFilesOf: (task: Task) => HiddenFilesJson | undefined = () => ({ Mounts: [] });

  /** Serves the routes with which the leader inspects a task. Returns undefined for any other route. */
  inspect(nodeId: string, path: string): NodeResponse | undefined {
    if (path.endsWith('/hidden-files')) {
      const task = this.#world.reach(nodeId).tasks.running.find(({ id }) => path.includes(id));
      const hidden = task && this.hiddenFilesOf(task);
      return { status: hidden ? 200 : 404, chunks: chunksOf(JSON.stringify(hidden ?? {})) };
    }
    const isConnections = path.startsWith(LONG_CONNECTIONS_PATH);
    if (!isConnections && !path.endsWith(writtenFilesPath('').split('/').at(-1) ?? ''))
      return undefined;
    const task = this.#world.reach(nodeId).tasks.running.find(({ id }) => path.includes(id));
    const attachment = task ? this.attachmentOf(task) : 'unknown';
    const Directories =
      attachment === 'files' ? [{ Path: '/uploads', Files: 1, SizeBytes: 1 }] : [];
    const body = isConnections
      ? { Proxied: 0, Direct: Number(attachment === 'connections') }
      : { Directories, Volumes: [], Complete: true };
    return { status: attachment === 'unknown' ? 404 : 200, chunks: chunksOf(JSON.stringify(body)) };
  }

  #sizeOf({ serviceName }: Task): number {
    if (this.#isDrawn && !this.bytes.has(serviceName))
      this.bytes.set(serviceName, this.#world.random.pick(TASK_MEBIBYTES) * MIB);
    return this.bytes.get(serviceName) ?? 0;
  }
}

async function* chunksOf(text: string): AsyncGenerator<string> {
  yield text;
}
