import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { BOUNDS, type Host, type TestCluster } from '../e2e/support/cluster.ts';
import { TEST_CACHE } from '../support/programs.ts';
import { loadDjangoImages } from './django/project.ts';
import { loadImages, SHOP_IMAGES } from './shop/deploy.ts';

/** The stand-ins that images.sh extends. */
const EXTENDED = ['nats:2', 'node:24-slim', 'postgres:15'];

/** Gives a host the stand-ins for the base images of all examples. */
export async function provideImages(cluster: TestCluster, host: Host): Promise<void> {
  await promisify(execFile)('bash', [join(import.meta.dirname, 'images.sh')], BOUNDS);
  await loadImages(cluster, [host], [...SHOP_IMAGES, 'nats']);
  await loadDjangoImages(cluster, [host]);
  for (const image of EXTENDED) {
    const context = join(TEST_CACHE, 'example-images', image.replace(/:.*/, ''));
    await cluster.shoal(host, 'image', 'build', '--tag', image, context);
  }
}
