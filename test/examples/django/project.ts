// The files of examples/django and their base images, for Shoal and for dockerd.
import { execFile } from 'node:child_process';
import { cp, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { BOUNDS, type Host, type TestCluster } from '../../e2e/support/cluster.ts';
import { TEST_CACHE } from '../../support/programs.ts';
import { buildImages, IMAGES } from '../shop/deploy.ts';

const EXAMPLE = join(import.meta.dirname, '../../../examples/django');
/** The template of the home page, relative to the project. */
export const TEMPLATE = 'uploads/templates/uploads/index.html';
const ARCHIVES: readonly string[] = [
  ...['python', 'postgres'].map((name) => join(TEST_CACHE, 'django-images', `${name}.tar`)),
  ...['nginx', 'redis'].map((name) => join(IMAGES, `${name}.tar`)),
];

/** Gives the hosts stand-ins for the images that the example names. A host can run Shoal or dockerd. */
export async function loadDjangoImages(
  cluster: TestCluster,
  hosts: readonly Host[],
): Promise<void> {
  await buildImages();
  await promisify(execFile)('bash', [join(import.meta.dirname, 'images.sh')], BOUNDS);
  const load = async (host: Host): Promise<void> => {
    for (const archive of ARCHIVES) await cluster.ok(host, 'load -qi', archive);
  };
  await Promise.all(hosts.map(load));
}

/** Copies the example into `parent`, and returns the copy's directory. Its name, `django`, is the name of the project. */
export async function copyProject(parent: string): Promise<string> {
  const directory = join(parent, 'django');
  await cp(EXAMPLE, directory, { recursive: true });
  return directory;
}

/** Changes the page's title in the `.env` of a copy. The services `web`, `worker` and `db` read that file. */
export async function setTitle(directory: string, title: string): Promise<void> {
  const path = join(directory, '.env');
  const variables = await readFile(path, 'utf8');
  await writeFile(path, variables.replace(/(?<=^SITE_TITLE=).*/m, title));
}

/** Changes the code of a copy, so that the title of its page ends with `version`. `web` and `worker` run that code. */
export async function setVersion(directory: string, version: string): Promise<void> {
  const template = await readFile(join(EXAMPLE, TEMPLATE), 'utf8');
  await writeFile(join(directory, TEMPLATE), template.replace('</title>', ` ${version}</title>`));
}
