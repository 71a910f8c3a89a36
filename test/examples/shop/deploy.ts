// Deploys examples/shop from its own files, on a cluster that cannot reach a registry.
import { execFile } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { BOUNDS, type Host, type TestCluster } from '../../e2e/support/cluster.ts';
import { TEST_CACHE } from '../../support/programs.ts';
import { Stack } from './stack.ts';

export const EXAMPLE = join(import.meta.dirname, '../../../examples/shop');
/** The directory that images.sh fills. */
export const IMAGES = join(TEST_CACHE, 'shop-images');
export const SHOP_IMAGES = ['nginx', 'node', 'postgres', 'redis'];
export const SHOP_HOST = 'shop.test';
export const DB_PASSWORD = 'only-for-tests';
/** The services without data. The others stay on the stack's manager. */
export const MOVABLE = ['web', 'api', 'worker', 'cache'];

/** Keys that an override file adds to each service. `deploy` replaces the service's placement. */
export type Overrides = Readonly<Record<string, object>>;
/** Runs the shoal command. */
export type Client = (...args: string[]) => Promise<unknown>;

/** Builds the base images unless the cache has them. */
export async function buildImages(): Promise<void> {
  await promisify(execFile)('bash', [join(import.meta.dirname, 'images.sh')], BOUNDS);
}

export async function loadImages(
  cluster: TestCluster,
  hosts: readonly Host[],
  names: readonly string[],
): Promise<void> {
  await buildImages();
  const load = async (host: Host) => {
    for (const name of names) await cluster.ok(host, 'load -qi', join(IMAGES, `${name}.tar`));
  };
  await Promise.all(hosts.map(load));
}

/** Runs `work` with a temporary directory that has the given files. */
export async function withFiles<T>(
  files: Readonly<Record<string, string>>,
  work: (directory: string) => Promise<T>,
): Promise<T> {
  const directory = await mkdtemp(join(tmpdir(), 'shoal-shop-'));
  try {
    for (const [name, text] of Object.entries(files)) await writeFile(join(directory, name), text);
    return await work(directory);
  } finally {
    await rm(directory, { recursive: true });
  }
}

export function placementOf(stack: Stack, service: string) {
  return MOVABLE.includes(service) ? Stack.movable(service) : stack.pinned;
}

/** Runs `shoal deploy` with an override file that sets the placement. The nodes need the labels of `Stack.allow`. */
export async function deployShop(stack: Stack, shoal: Client, overrides: Overrides = {}) {
  const services = [...MOVABLE, 'db', 'uploads'].map((name) => [
    name,
    { deploy: { placement: placementOf(stack, name) }, ...overrides[name] },
  ]);
  const files = {
    'override.yaml': JSON.stringify({ services: Object.fromEntries(services) }),
    variables: `SHOP_HOST=${SHOP_HOST}\nDB_PASSWORD=${DB_PASSWORD}\n`,
  };
  await withFiles(files, (directory) =>
    shoal(
      'deploy',
      ...['-f', join(EXAMPLE, 'compose.yaml'), '-f', join(directory, 'override.yaml')],
      ...['--env-file', join(directory, 'variables'), '--timeout', '9m'],
    ),
  );
}
