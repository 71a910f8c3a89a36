// Migrates a recorded host, and reads its files with the current version.
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { containerJson } from '../../../agent/api/engine/json/container.ts';
import { volumeJson } from '../../../agent/api/engine/json/volume.ts';
import {
  CONFIG_EXTENSION,
  decodeConfig,
  decodeStatus,
  stoppedState,
} from '../../../agent/containers/runtime/record.ts';
import { readLogBlocks } from '../../../agent/containers/runtime/streams/io/log-files.ts';
import type { Container } from '../../../agent/containers/runtime/types.ts';
import {
  LocalVolumes,
  type LocalVolumesDeps,
} from '../../../agent/containers/volume/io/local-volumes.ts';
import { migrateHost } from '../../../agent/host/migration/io/migrate.ts';
import { ContainerRecord } from '../../../shared/gen/containerd/containers.ts';
import { systemClock, systemRandom } from '../../../shared/io/system.ts';
import { silentLog } from '../../../shared/log.ts';
import { imageFixture } from '../fake-host.ts';
import { partialFake } from '../partial-fake.ts';
import { type Fixture, type HostName, type Json, keyedBy } from './fixture.ts';

/** The configuration of the recorded image, which containerd stores. */
const IMAGE = {
  ...imageFixture().config,
  env: ['PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin'],
};

/** The recorded requests have no API version in their path. */
const FACTS = { version: { api: 51, hasVersion: false } };

export class RecordedHost {
  readonly stateDir: string;
  readonly runDir: string;
  readonly #fixture: Fixture;
  readonly #name: HostName;
  /** The configurations in containerd's records, by container ID. */
  readonly #configs = new Map<string, Uint8Array>();

  constructor(fixture: Fixture, name: HostName) {
    this.#fixture = fixture;
    this.#name = name;
    this.stateDir = fixture.path(name);
    this.runDir = name === 'h1' ? fixture.path() : fixture.path('h2-run');
    for (const id of readdirSync(fixture.path(`${name}-containers`))) {
      const record = ContainerRecord.decode(readFileSync(fixture.path(`${name}-containers`, id)));
      this.#configs.set(id, record.extensions[CONFIG_EXTENSION]?.value ?? new Uint8Array());
    }
  }

  migrate(): Promise<void> {
    const configs = this.#configs;
    const records = {
      async *list() {
        yield* configs;
      },
      replace: async (id: string, config: Uint8Array) => void configs.set(id, config),
    };
    return migrateHost(this, records, silentLog);
  }

  /** Returns the content of every file and container record. */
  contents(): Map<string, Buffer> {
    const files = readdirSync(this.#fixture.path(), { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map(({ parentPath, name }) => join(parentPath, name));
    return new Map([
      ...files.map((path) => [path, readFileSync(path)] as const),
      ...[...this.#configs].map(([id, config]) => [id, Buffer.from(config)] as const),
    ]);
  }

  containers(): Container[] {
    return [...this.#configs].map(([id, bytes]) => {
      const config = decodeConfig(bytes);
      if (config === undefined) throw new Error(`cannot read the record of container ${id}`);
      const status = this.#fixture.text(this.#name, 'containers/containers', id, 'life.json');
      return { config, state: stoppedState(decodeStatus(status || undefined)) };
    });
  }

  /** Returns the release's inspections of the containers, and the current ones. */
  compareContainers(): readonly [released: Json, current: Json] {
    const listed = this.#fixture.list('/containers/json?all=1', undefined, this.#name);
    const released = listed.map(({ Id }) =>
      this.#fixture.response(`/containers/${Id}/json`, this.#name),
    );
    const current = this.containers().map(({ config, state }) => {
      // Only containerd knows whether a container runs.
      const { State } = this.#fixture.response(`/containers/${config.id}/json`, this.#name);
      const isRunning = (State as Json | undefined)?.Running;
      const status = isRunning ? 'running' : state.status;
      return containerJson({ config, state: { ...state, status } }, IMAGE, FACTS);
    });
    return [keyedBy('Id', released.map(withSortedEnv)), keyedBy('Id', current.map(withSortedEnv))];
  }

  /** Returns the release's list of the host's volumes, and the current one. */
  async compareVolumes(): Promise<readonly [released: Json, current: Json]> {
    const listed = this.#fixture.list('/volumes', 'Volumes', this.#name);
    const released = listed.filter((volume) => !('ClusterVolume' in volume));
    const mounter = partialFake<LocalVolumesDeps['mounter']>({});
    const deps = { mounter, clock: systemClock, random: systemRandom };
    const current = await new LocalVolumes(join(this.stateDir, 'volumes'), deps).listRecorded();
    return [keyedBy('Name', released), keyedBy('Name', current.map(volumeJson))];
  }
}

/** The first releases listed the variables in another order. */
function withSortedEnv(container: Json): Json {
  const config = container.Config as { Env: string[] };
  return { ...container, Config: { ...config, Env: config.Env.toSorted() } };
}

/** Returns the stored lines of a log. */
export async function readLog(directory: string): Promise<string> {
  const query = { follow: false, tail: -1, untilMs: 0 };
  const blocks = readLogBlocks(directory, query, () => true, new AbortController().signal);
  return (await buffer(blocks)).toString();
}
