// Checks that an image on one host or in a registry reaches every host that needs it, even if hosts fail, and that each
// layer crosses each link once. The hosts run the real PeerRequestHandler and ClusterSource in memory, with a seeded clock and
// network.

import test from 'ava';
import { sha256 } from '../../../../agent/image/io/digest.ts';
import { ClusterSource } from '../../../../agent/image/peers/cluster-source.ts';
import { PeerRequestHandler } from '../../../../agent/image/peers/request-handler.ts';
import type {
  Finder,
  Located,
  PeerRequest,
  SharedImages,
} from '../../../../agent/image/peers/types.ts';
import type { BlobData, FetchedManifest, ImageSource } from '../../../../agent/image/source.ts';
import { Transfers } from '../../../../agent/image/transfers.ts';
import { sleep } from '../../../../shared/clock.ts';
import { isShoalError, ShoalError } from '../../../../shared/errors.ts';
import { type Random, randomInt } from '../../../../shared/random.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { seeds } from '../../../support/sample.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';

const CHUNKS = 8;
const CHUNK_MS = 50;
const LAYERS = [1, 2, 3].map((fill) => Buffer.alloc(CHUNKS * 64, fill));
const CONFIG = Buffer.from('{}');
const descriptor = (bytes: Buffer) => ({
  mediaType: 'application/vnd.oci.image.layer.v1.tar',
  digest: sha256(bytes),
  size: bytes.length,
});
const MANIFEST = Buffer.from(
  JSON.stringify({ config: descriptor(CONFIG), layers: LAYERS.map(descriptor) }),
);
const IMAGE = sha256(MANIFEST);
const BLOBS = [CONFIG, ...LAYERS];

class World {
  readonly clock = new ManualClock();
  readonly hosts: Host[] = [];
  readonly random: Random;
  /** Blobs in the registry. Empty if the registry does not have the image. */
  registry: ReadonlyMap<string, Buffer> = new Map();
  registryReads = 0;
  /** The time that a manager needs to locate the image. */
  locateMs = 0;

  constructor(seed: number, size: number) {
    this.random = new SeededRandom(seed);
    for (let index = 0; index < size; index += 1) this.hosts.push(new Host(this, index));
  }

  at(address: string): Host {
    const host = this.hosts.find((each) => each.address === address);
    if (host === undefined) throw new Error(`nobody is at ${address}`);
    return host;
  }

  /** Advances the clock until all of `work` has settled. */
  async run(work: readonly Promise<unknown>[]): Promise<void> {
    let isOver = false;
    const all = Promise.allSettled(work).then(() => {
      isOver = true;
    });
    for (let turns = 0; !isOver && turns < 20_000; turns += 1) await this.clock.advance(25);
    if (!isOver) throw new Error('it does not end');
    await all;
  }
}

class Host implements SharedImages {
  readonly address: string;
  readonly stored = new Map<string, Buffer>();
  readonly transfers = new Transfers();
  /** Number of times that a transfer of each blob started at offset 0. */
  readonly sent = new Map<string, number>();
  readonly #world: World;
  readonly #desk: PeerRequestHandler;
  finder: Finder | undefined;
  isUp = true;
  /** How long the host takes to respond, in addition to the network's latency. */
  delayMs = 0;
  requests = 0;

  constructor(world: World, index: number) {
    this.#world = world;
    this.address = `10.0.0.${index + 1}:7947`;
    this.#desk = new PeerRequestHandler({
      images: this,
      finder: () => this.finder,
      clock: world.clock,
    });
  }

  own(): void {
    for (const blob of [MANIFEST, ...BLOBS]) this.stored.set(sha256(blob), blob);
  }

  async sizeOf(_image: string, digest: string) {
    return this.stored.get(digest)?.length;
  }

  read(digest: string, offset: number): AsyncIterable<Uint8Array> {
    return this.#send(this.stored.get(digest) ?? Buffer.alloc(0), offset);
  }

  transfer(image: string) {
    return this.transfers.of(image);
  }

  async named() {
    return undefined;
  }

  async *#send(blob: Buffer, offset: number): AsyncGenerator<Uint8Array> {
    const digest = sha256(blob);
    if (offset === 0) this.sent.set(digest, (this.sent.get(digest) ?? 0) + 1);
    const step = Math.ceil(blob.length / CHUNKS);
    for (let at = offset; at < blob.length; at += step) {
      await sleep(this.#world.clock, randomInt(this.#world.random, 1, CHUNK_MS));
      if (!this.isUp) throw new ShoalError('unavailable', 'the connection broke');
      yield blob.subarray(at, at + step);
    }
  }

  async answer(from: Host, question: PeerRequest, signal: AbortSignal) {
    this.requests += 1;
    await sleep(this.#world.clock, this.delayMs + randomInt(this.#world.random, 1, 10));
    if (!this.isUp) throw new ShoalError('unavailable', 'no connection');
    return this.#desk.handle(question, { image: IMAGE, address: from.address }, signal);
  }

  /** Fetches the configuration and then all layers, like a pull. An interrupted transfer resumes at its offset. */
  get(located: Omit<Located, 'ticket'>): Promise<void> {
    const { clock } = this.#world;
    const { signal } = new AbortController();
    return this.transfers.during(IMAGE, async (transfer) => {
      const source = new ClusterSource({
        digest: IMAGE,
        neighbours: {
          peers: {
            request: (to, _ticket, asked, until) => this.#world.at(to).answer(this, asked, until),
          },
          locate: async (timeoutMs) => {
            const { locateMs } = this.#world;
            if (locateMs > 0) await sleep(clock, Math.min(locateMs, timeoutMs));
            return locateMs > timeoutMs ? undefined : { ...located, ticket: '' };
          },
          finder: this.finder,
          signatures: async () => [],
        },
        registry: this.#registry(),
        transfer,
        clock,
      });
      const { bytes } = await this.#patiently(() => source.top(signal));
      this.stored.set(sha256(bytes), bytes);
      transfer.changed();
      const fetchBlob = async ({ digest, length }: { digest: string; length: number }) => {
        const parts: Uint8Array[] = [];
        const reached = () => parts.reduce((sum, part) => sum + part.length, 0);
        while (reached() < length) {
          const { from, data, giveUp } = await source.blob(digest, reached(), signal);
          if (from !== reached()) throw new Error('bytes from another place');
          try {
            for await (const part of data) {
              parts.push(part);
              transfer.reached(digest, reached());
            }
          } catch (error) {
            if (giveUp === undefined) throw error;
            giveUp();
          }
        }
        this.stored.set(digest, Buffer.concat(parts));
        transfer.changed();
      };
      const [config, ...layers] = BLOBS.map((blob) => ({
        digest: sha256(blob),
        length: blob.length,
      }));
      if (config !== undefined) await fetchBlob(config);
      await Promise.all(layers.map(fetchBlob));
    });
  }

  async #patiently<T>(attempt: () => Promise<T>): Promise<T> {
    for (let tries = 1; ; tries += 1) {
      try {
        return await attempt();
      } catch (error) {
        if (tries === 5 || !isShoalError(error, 'unavailable')) throw error;
        await sleep(this.#world.clock, 500 * 2 ** tries);
      }
    }
  }

  #registry(): ImageSource {
    const read = async (digest: string): Promise<Buffer> => {
      await sleep(this.#world.clock, 100);
      const blob = this.#world.registry.get(digest);
      if (blob === undefined) throw new ShoalError('not-found', 'manifest unknown');
      this.#world.registryReads += 1;
      return blob;
    };
    const manifest = async (digest: string): Promise<FetchedManifest> => {
      const bytes = await read(digest);
      return { descriptor: descriptor(bytes), bytes };
    };
    return {
      top: () => manifest(IMAGE),
      manifest,
      blob: async (digest, offset): Promise<BlobData> => {
        const blob = await read(digest);
        return { from: offset, data: this.#send(blob, offset) };
      },
    };
  }

  get isWhole(): boolean {
    return BLOBS.every((blob) => this.stored.get(sha256(blob))?.equals(blob));
  }
}

const mostSent = (host: Host) =>
  Math.max(0, ...LAYERS.map((blob) => host.sent.get(sha256(blob)) ?? 0));

for (const seed of seeds(15)) {
  test(`an image spreads to 12 hosts, and no host sends a layer more than twice, seed ${seed}`, async (t) => {
    const world = new World(seed, 13);
    const [first, ...others] = world.hosts;
    first?.own();
    const holders = first === undefined ? [] : [first.address];
    await world.run(others.map((host) => host.get({ holders, managers: [], puller: '' })));
    t.true(others.every((host) => host.isWhole));
    for (const host of world.hosts) t.true(mostSent(host) <= 2, `${host.address} sent more`);
    const sent = world.hosts.reduce(
      (sum, host) => sum + (host.sent.get(sha256(LAYERS[0] ?? CONFIG)) ?? 0),
      0,
    );
    t.is(sent, others.length);
  });

  test(`hosts that fail and recover do not keep others from getting the image, seed ${seed}`, async (t) => {
    const world = new World(seed, 9);
    const [first, ...others] = world.hosts;
    first?.own();
    const holders = first === undefined ? [] : [first.address];
    const work = others.map((host) => host.get({ holders, managers: [], puller: '' }));
    const faults = (async () => {
      for (let each = 0; each < 4; each += 1) {
        await sleep(world.clock, randomInt(world.random, 20, 300));
        const host = world.hosts[randomInt(world.random, 0, world.hosts.length)];
        if (host === undefined) continue;
        host.isUp = false;
        await sleep(world.clock, randomInt(world.random, 100, 5_000));
        host.isUp = true;
      }
    })();
    await world.run([...work, faults]);
    t.true(others.every((host) => host.isWhole));
  });

  test(`only one of the hosts that need a registry image pulls it, seed ${seed}`, async (t) => {
    const world = new World(seed, 8);
    world.registry = new Map([MANIFEST, ...BLOBS].map((blob) => [sha256(blob), blob]));
    const puller = world.hosts[0]?.address ?? '';
    await world.run(
      world.hosts.map(async (host) => {
        // The hosts receive their tasks at different times.
        await sleep(world.clock, randomInt(world.random, 0, 1_000));
        await host.get({
          holders: [],
          managers: [],
          puller: host.address === puller ? '' : puller,
        });
      }),
    );
    t.true(world.hosts.every((host) => host.isWhole));
    t.is(world.registryReads, 1 + BLOBS.length);
  });
}

test('hosts pull from the registry themselves if the designated puller cannot reach it', async (t) => {
  const world = new World(1, 3);
  world.registry = new Map([MANIFEST, ...BLOBS].map((blob) => [sha256(blob), blob]));
  const [puller, ...others] = world.hosts;
  if (puller === undefined) return t.fail();
  puller.isUp = false;
  await world.run(
    others.map((host) => host.get({ holders: [], managers: [], puller: puller.address })),
  );
  t.true(others.every((host) => host.isWhole));
});

test('a manager searches for an image without known holders, and reports if no node has it', async (t) => {
  const world = new World(1, 3);
  const [manager, holder, worker] = world.hosts;
  if (manager === undefined || holder === undefined || worker === undefined) return t.fail();
  let found: readonly string[] = [];
  manager.finder = { known: () => [], search: async () => found, signatures: async () => [] };
  const located = { holders: [], managers: [manager.address], puller: '' };
  const missing = worker.get(located);
  await world.run([missing]);
  await t.throwsAsync(missing, {
    message: 'no cluster node has the image, and the registry pull failed: manifest unknown',
  });
  holder.own();
  found = [holder.address];
  await world.run([worker.get(located)]);
  t.true(worker.isWhole);
});

test('the error names the node that has the image and is down', async (t) => {
  const world = new World(1, 1);
  const located = { holders: [], managers: [], puller: '', downHolders: ['h3'] };
  const work = (world.hosts[0] as Host).get(located);
  await world.run([work]);
  await t.throwsAsync(work, { message: 'the nodes that have the image are unreachable: h3' });
});

for (const [holderIs, asksManager] of [
  ['responsive', false],
  ['down', true],
  ['hanging', true],
] as const) {
  test(`a host ${asksManager ? 'asks' : 'does not ask'} the managers' hosts if the holder is ${holderIs}`, async (t) => {
    const world = new World(1, 3);
    const [holder, manager, host] = world.hosts as [Host, Host, Host];
    holder.own();
    manager.own();
    holder.isUp = holderIs !== 'down';
    holder.delayMs = holderIs === 'hanging' ? 60_000 : 0;
    const startMs = world.clock.monotonicMs();
    const located = { holders: [holder.address], managers: [manager.address], puller: '' };
    await world.run([host.get(located)]);
    t.true(host.isWhole);
    t.is(manager.requests > 0, asksManager);
    t.true(world.clock.monotonicMs() - startMs < 2_000);
  });
}

for (const [locateMs, isInRegistry, isWhole, withinMs] of [
  [10_000, true, true, 5_000],
  [10_000, false, true, 15_000],
  [60_000, false, false, 25_000],
] as const) {
  const where = isInRegistry ? 'in a registry' : 'only on another host';
  test(`a manager needs ${locateMs} ms to locate an image that is ${where}`, async (t) => {
    const world = new World(1, 2);
    const [holder, host] = world.hosts as [Host, Host];
    holder.own();
    world.locateMs = locateMs;
    if (isInRegistry)
      world.registry = new Map([MANIFEST, ...BLOBS].map((blob) => [sha256(blob), blob]));
    const startMs = world.clock.monotonicMs();
    const work = host.get({ holders: [holder.address], managers: [], puller: '' });
    await world.run([work]);
    t.is(host.isWhole, isWhole);
    t.true(world.clock.monotonicMs() - startMs < withinMs);
    if (!isWhole) await t.throwsAsync(work, { message: 'manifest unknown' });
  });
}
