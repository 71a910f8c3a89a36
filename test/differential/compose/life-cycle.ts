/** Takes the project in `life-cycle/` through the events that follow a first start, and records their effects. */

import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../../support/until.ts';
import { exit, observeIdentity, observeOwnName, openPorts, setFile, type View } from './observe.ts';
import type { Container, Platform } from './platform.ts';
import type { Project } from './project.ts';
import { OFFICIAL_VOLUME } from './stand-in.ts';

/** The database's health check passes while this file exists. */
const READY = `${OFFICIAL_VOLUME}/ready`;
/** A platform that has not reacted to an event for this long is assumed to ignore it. */
const REACTION_MS = 2_000;

export class LifeCycleRun {
  /** The observations of each service, by event. */
  readonly views: Record<'database' | 'setup', View> = { database: {}, setup: {} };

  readonly #project: Project;
  readonly #platform: Platform;
  #hostname: string | undefined;
  /** The first container of the set-up service. */
  #setup: Container | undefined;

  constructor(project: Project, platform: Platform) {
    this.#project = project;
    this.#platform = platform;
  }

  async run(): Promise<void> {
    await Promise.all([this.#deploy([]), this.#startSlowly()]);
    this.#setup = await until('the set-up service', () => this.#running('setup'));
    await this.#crash();
    await this.#exitWithZero();
    await this.#failHealthCheck();
    await this.#deploy(['compose.yaml', 'next.yaml']);
    await this.#record('redeployment');
    await this.#restartHost();
    const { code, stderr } = await this.#platform.down(this.#project);
    if (code !== 0) throw new Error(`the removal failed: ${stderr}`);
  }

  async #deploy(files: readonly string[]): Promise<void> {
    const { code, stdout, stderr } = await this.#platform.up({ ...this.#project, files });
    if (code !== 0) throw new Error(`the deployment failed:\n${stdout}${stderr}`);
  }

  async #startSlowly(): Promise<void> {
    const database = await this.#database('unhealthy');
    await openPorts(this.#project, database);
    const { ownName } = await observeOwnName(this.#project, database);
    this.views.database.slowStart = { ...ownName, container: await this.#fateOf(database) };
    await setFile(database, `${OFFICIAL_VOLUME}/data`, true);
    await setFile(database, READY, true);
    this.#hostname = (await observeIdentity(database, OFFICIAL_VOLUME)).identity?.hostname;
  }

  async #crash(): Promise<void> {
    const database = await this.#database('healthy');
    const { StartedAt } = await stateOf(database);
    await exit(database, 1);
    await until(
      'the database to start again',
      async () => (await stateOf(await this.#database('healthy'))).StartedAt !== StartedAt,
    );
    await this.#record('crash');
  }

  async #exitWithZero(): Promise<void> {
    const setup = this.#setup as Container;
    await exit(setup, 0);
    await until('the set-up service to exit', async () => !(await stateOf(setup)).Running);
    await sleep(REACTION_MS);
    await this.#record('exitWith0');
  }

  async #failHealthCheck(): Promise<void> {
    const database = await this.#database('healthy');
    await setFile(database, READY, false);
    await this.#database('unhealthy');
    const container = await this.#fateOf(database);
    await setFile(await this.#database('unhealthy'), READY, true);
    await this.#record('failingHealthCheck', { container });
  }

  async #restartHost(): Promise<void> {
    const { cluster, host } = (await this.#database('healthy')).engine.running;
    await cluster.local('stop', '--host', host.name);
    await cluster.local('start', '--host', host.name);
    await this.#database('healthy');
    await sleep(REACTION_MS);
    await this.#record('hostRestart');
  }

  /** Records the database's files, user and hostname once it is healthy, and whether the set-up service runs. */
  async #record(event: string, more: Record<string, string> = {}): Promise<void> {
    const { identity } = await observeIdentity(await this.#database('healthy'), OFFICIAL_VOLUME);
    const hostname = identity?.hostname === this.#hostname ? 'same' : 'changed';
    this.#hostname = identity?.hostname;
    this.views.database[event] = { ...identity, hostname, ...more };
    const state = await until('the state of the set-up service', async () => {
      if (await this.#running('setup')) return 'running';
      const state = await this.#platform.restartState(this.#project, this.#setup as Container, 0);
      return state === 'stopped' && state;
    });
    this.views.setup[event] = { state };
  }

  async #fateOf(container: Container): Promise<string> {
    await sleep(REACTION_MS);
    return (await this.#running(container.service))?.id === container.id ? 'kept' : 'replaced';
  }

  #database(health: string): Promise<Container> {
    return until(`the database to be ${health}`, async () => {
      const database = await this.#running('database');
      return database && (await stateOf(database)).Health?.Status === health && database;
    });
  }

  async #running(service: string): Promise<Container | undefined> {
    return (await this.#platform.running(this.#project)).find((each) => each.service === service);
  }
}

async function stateOf({ engine, id }: Container) {
  return (await engine.request(`GET /containers/${id}/json`)).body.State;
}
