/** Runs a project on one platform, and records what each service sees. */

import { readFileSync, readlinkSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../../support/until.ts';
import type { Engine } from '../support/engine.ts';
import {
  demultiplex,
  exit,
  observeContainer,
  observePeers,
  observePorts,
  observeWriters,
  openPorts,
  serviceOf,
  type View,
  writeToMounts,
} from './observe.ts';
import type { Container, Platform } from './platform.ts';
import { isOneShot, type Project, replicasOf, type Service } from './project.ts';

const POLL_MS = 500;
/** A container counts as stopped when its platform has had no plan to restart it for this long. */
const STOPPED_MS = 2000;
/** Ends the wait for a container that does not start. It does not time a working one. */
const START_TIMEOUT_MS = 90_000;

export class ProjectRun {
  /** The observations of each service's first container. */
  readonly views: Record<string, View> = {};

  readonly #project: Project;
  readonly #platform: Platform;
  readonly #probe: string;
  /** Every container that has run, in the order of discovery. */
  readonly #seen: Container[] = [];
  #discovery: Promise<void> | undefined;

  constructor(project: Project, platform: Platform, probe: string) {
    this.#project = project;
    this.#platform = platform;
    this.#probe = probe;
  }

  /** Deploys the project, and observes each container as it starts. Throws if the deployment fails. */
  async start(): Promise<void> {
    let isDeploying = true;
    const deployment = this.#platform.up(this.#project).finally(() => {
      isDeploying = false;
    });
    const discovery = (async () => {
      while (isDeploying) await this.#discover();
    })();
    await Promise.allSettled([deployment, discovery]);
    const { code, stdout, stderr } = await deployment;
    if (code !== 0) throw new Error(`the deployment failed:\n${stdout}${stderr}`);
    await discovery;
    const services = Object.entries(this.#project.services);
    await this.#poll('a container of every service', async () =>
      services.every(([name, service]) => this.#containers(name).length >= replicasOf(service)),
    );
    await this.#poll('health checks to pass', async () => {
      const states = this.#daemons().map(async ({ engine, id }) => {
        const { body } = await engine.request(`GET /containers/${id}/json`);
        return body.State?.Health?.Status;
      });
      return !(await Promise.all(states)).includes('starting');
    });
    await this.#eachDaemon(async (container) => {
      this.#record(container, await observeWriters(this.#project, container));
    });
  }

  /** Observes names and ports. A later call replaces the observations. */
  async observeNetwork(): Promise<void> {
    const peers = this.#daemons().map(({ service }) => service);
    await this.#eachDaemon(async (container) => {
      const views = await Promise.all([
        observePeers(this.#project, container, peers),
        observePorts(this.#project, this.#platform, container, this.#probe),
      ]);
      for (const view of views) this.#record(container, view);
    });
  }

  /** Makes the containers exit, and observes whether they run again and whether they keep their data. */
  async observeRestarts(): Promise<void> {
    await this.#discover();
    const counts = new Map(
      this.#seen.map(({ service }) => [service, this.#containers(service).length]),
    );
    const services = Object.values(this.#project.services);
    await this.#eachDaemon(async (first) => {
      const service = serviceOf(this.#project, first);
      // On dockerd, a restart disconnects the containers that joined this container's network namespace.
      const isJoined = services.some((s) => s.network_mode === `service:${first.service}`);
      if (isJoined || observesStop(service) || replicasOf(service) > 1) return;
      const policy = service.deploy?.restart_policy?.condition ?? service.restart;
      let container: Container | undefined = first;
      for (const code of policy?.startsWith('on-failure') ? [1, 0] : [0]) {
        if (container === undefined) break;
        container = await this.#restart(container, code);
        const withoutPolicy = service.ports?.length ? 'withPortWithoutPolicy' : 'withoutPolicy';
        const key = policy === undefined ? withoutPolicy : `afterExit${code}`;
        this.#record(first, { runs: { [key]: container ? 'restarts' : 'stays stopped' } });
        if (container === undefined || policy === undefined) continue;
        const { writers = {} } = await observeWriters(this.#project, container);
        this.#record(first, { writersAfterRestart: writers });
      }
    });
    for (const container of this.#seen) {
      const { service } = container;
      const isFinal = isOneShot(this.#project, service);
      const count = isFinal ? this.#containers(service).length : counts.get(service);
      this.#record(container, { runs: { containers: `${count}` } });
    }
  }

  /** Removes the project, and observes the hooks and signals that the containers receive. */
  async stop(): Promise<void> {
    const stopping = this.#daemons().filter((each) => observesStop(serviceOf(this.#project, each)));
    const logs = stopping.map(async (container) => {
      const path = `/containers/${container.id}/logs?stdout=1&follow=1`;
      const text = demultiplex((await container.engine.request(`GET ${path}`)).bytes);
      this.#record(container, { process: { output: text } });
    });
    const [{ code, stderr }] = await Promise.all([this.#platform.down(this.#project), ...logs]);
    if (code !== 0 && this.#seen.length > 0) throw new Error(`the removal failed: ${stderr}`);
    await until(
      'the containers to stop',
      async () => (await this.#platform.running(this.#project)).length === 0,
    );
  }

  /** Returns the container that runs after `container` has exited, or undefined if the service stays stopped. */
  async #restart(container: Container, code: number): Promise<Container | undefined> {
    const before = this.#containers(container.service).length;
    const sinceMs = Date.now();
    await exit(container, code);
    let stoppedAtMs: number | undefined;
    let next: Container | undefined;
    await this.#poll(`${container.service} to restart or stop`, async () => {
      const askedAtMs = Date.now();
      const state = await this.#platform.restartState(this.#project, container, sinceMs);
      next = state === 'restarted' ? container : this.#containers(container.service)[before];
      // One slow request is not enough, because it can fall between a task's exit and the creation of its replacement.
      stoppedAtMs = state === 'stopped' ? (stoppedAtMs ?? Date.now()) : undefined;
      return next !== undefined || askedAtMs - (stoppedAtMs ?? askedAtMs) > STOPPED_MS;
    });
    return next;
  }

  /** Sets up the containers that have started since the last call. Pauses if there are none. Concurrent calls share one request. */
  #discover(): Promise<void> {
    this.#discovery ??= (async () => {
      const running = await this.#platform.running(this.#project);
      const added = running.filter(({ id }) => !this.#seen.some((known) => known.id === id));
      await Promise.all(added.map((container) => this.#setUp(container)));
      await sleep(added.length === 0 ? POLL_MS : 0);
    })().finally(() => {
      this.#discovery = undefined;
    });
    return this.#discovery;
  }

  async #setUp(container: Container): Promise<void> {
    const { service } = container;
    const index = this.#containers(service).length;
    this.#seen.push(container);
    await openPorts(this.#project, container);
    if (index === 0) this.#record(container, await this.#observe(container));
    // A replacement must not write again, because that would hide a loss of data.
    if (index < replicasOf(serviceOf(this.#project, container)))
      this.#record(container, await writeToMounts(this.#project, container, `${service}.${index}`));
    if (isOneShot(this.#project, service)) await exit(container, 0);
  }

  /** Observes a container, and replaces the names and numbers that its host chose. */
  async #observe(container: Container): Promise<View> {
    const view = await observeContainer(this.#project, container);
    const ofHost = namespacesOf(container.engine);
    const namespaces = Object.fromEntries(
      Object.entries(view.namespaces ?? {}).map(([kind, id]) => [
        kind,
        ofHost.includes(id) ? 'host' : 'container',
      ]),
    );
    const isOfSlot = (name: string) =>
      name.startsWith(`${this.#project.name}-`.replace(/_/g, '-')) && /-\d+$/.test(name);
    const generic = (value = '') =>
      isOfSlot(value) || /^[0-9a-f]{12}$/.test(value)
        ? '<generated>'
        : value.replace(/^h\d$/, '<host>');
    const { process = {}, environment = {} } = view;
    return {
      ...view,
      namespaces,
      process: { ...process, hostname: generic(process.hostname) },
      environment: { ...environment, HOSTNAME: generic(environment.HOSTNAME) },
    };
  }

  async #poll(what: string, isDone: () => Promise<boolean>): Promise<void> {
    const end = Date.now() + START_TIMEOUT_MS;
    do {
      if (Date.now() > end) throw new Error(`timed out waiting for ${what}`);
      await this.#discover();
    } while (!(await isDone()));
  }

  #containers(service: string): Container[] {
    return this.#seen.filter((container) => container.service === service);
  }

  /** Returns the first container of each service that keeps running. */
  #daemons(): Container[] {
    return Object.keys(this.#project.services)
      .filter((name) => !isOneShot(this.#project, name))
      .flatMap((name) => this.#containers(name).slice(0, 1));
  }

  async #eachDaemon(action: (container: Container) => Promise<void>): Promise<void> {
    await Promise.all(this.#daemons().map(action));
  }

  #record({ service }: Container, view: View): void {
    const known = this.views[service] ?? {};
    for (const [group, values] of Object.entries(view))
      known[group] = { ...known[group], ...values };
    this.views[service] = known;
  }
}

function observesStop({ pre_stop, stop_signal }: Service): boolean {
  return pre_stop !== undefined || stop_signal !== undefined;
}

function namespacesOf({ running }: Engine): string[] {
  const pid = readFileSync(`${running.directory}/init.pid`, 'utf8').trim();
  return ['net', 'pid', 'ipc', 'uts'].map((kind) => readlinkSync(`/proc/${pid}/ns/${kind}`));
}
