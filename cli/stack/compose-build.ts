import { ALL_COMPOSE } from '../../shared/compose/meaning.ts';
import type { Output } from '../autoscale/autoscale.ts';
import type { ServiceBuilder } from '../build/io/service-builder.ts';
import { yamlText } from '../files/io/yaml-file.ts';
import { buildsOfCompose } from './compose-file.ts';
import { type Project, readProject } from './io/compose-files.ts';

/** Builds each service that has `build:`, one at a time. Returns a Compose file that lists the resulting images. */
export async function composeBuild(
  build: ServiceBuilder,
  file: string,
  projectName: string | undefined,
): Promise<Output> {
  const files = await readProject([file], ['*']);
  const name = projectName ?? files.name;
  const images = await builtImages(build, files.load(ALL_COMPOSE, name), name);
  if (images.size === 0) throw new Error(`${file}: no service has a build section`);
  const services = Object.fromEntries([...images].map(([name, image]) => [name, { image }]));
  return { json: { services }, text: await yamlText({ services }) };
}

/** Builds the services of a Compose project and returns the image references by service name. */
export async function builtImages(
  build: ServiceBuilder,
  { tree, reading, variables }: Project,
  name: string,
): Promise<ReadonlyMap<string, string>> {
  const prefix = name.toLowerCase().replace(/[^a-z0-9_-]/g, '');
  const images = new Map<string, string>();
  for (const each of reading(() => buildsOfCompose(tree, prefix, variables))) {
    images.set(each.service, await build(each.repository, each.options));
  }
  return images;
}
