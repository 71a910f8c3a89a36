// A site whose replicas write uploads, for the scenarios about copies.
import { dataLeftBehind } from '../../../../manager/problems/data.ts';
import type { Service, Task } from '../../../../shared/gen/shoal/v1/objects.ts';
import { Client } from '../client.ts';
import { type SpecOptions, serviceSpec } from '../specs.ts';
import type { Machine } from '../world/environment.ts';
import { sourcesOf } from '../world/mounts.ts';
import { World } from '../world/world.ts';

export const PER_NODE = { 'shoal.place-copies': 'per-node' };

export class Site extends Client {
  readonly world: World;
  #writes = 0;

  static async open(workers = 3, reportsStorage = false): Promise<Site> {
    return new Site(await World.start({ managers: 0, workers, reportsStorage }));
  }

  private constructor(world: World) {
    super(world);
    this.world = world;
    world.ledger.write = (host, task) => this.write(host, task);
    world.outside.queueLength = 1;
  }

  get nodes(): string[] {
    return this.nodesOf('web');
  }

  /** The nodes of the volume's records. */
  get copies(): string[] {
    return this.world.store
      .byKey('location', 'volume', 'uploads')
      .map(({ nodeId }) => nodeId)
      .sort();
  }

  get problem() {
    return dataLeftBehind(this.world.store, this.service('web') as Service);
  }

  write(host: Machine, task: Task): void {
    for (const name of [...sourcesOf(task, 'volume'), ...sourcesOf(task, 'bind')]) {
      const copy = host.disk.open(name);
      if (copy === undefined) continue;
      if (copy.movedTo !== '') this.world.fail('data', `a task uses an outdated copy of ${name}`);
      copy.lastWrite = ++this.#writes;
    }
  }

  /** Returns the nodes that have a written copy which is not outdated. */
  holdersOf(volume: string): string[] {
    return this.world.members.flatMap(({ id, disk }) => {
      const copy = disk.volumes.get(volume);
      return copy?.lastWrite && copy.movedTo === '' ? id : [];
    });
  }

  async startWeb(options: SpecOptions): Promise<string> {
    const [first = ''] = await this.start(
      serviceSpec('web', 'web:1', { data: ['uploads'], labels: PER_NODE, ...options }),
    );
    await this.world.run(2_000);
    return first;
  }

  async load(replicas: number): Promise<void> {
    this.world.outside.queueLength = replicas;
    await this.world.until(`${replicas} replicas`, () => this.nodes.length === replicas);
    await this.world.run(3_000);
  }

  async drainNode(id: string): Promise<void> {
    await this.drain(id);
    await this.world.run(15_000);
  }

  async use(id: string): Promise<void> {
    await this.changeLocation('use', 'uploads', id);
    await this.world.run(5_000);
  }
}
