// Decides whether the programs run with the project's code, files and variables. This file must not import the product.

import { OFFICIAL_IMAGE } from './author.ts';
import type { Violation } from './oracle.ts';
import { Announcement } from './output.ts';
import { networkName, type Project, SEED_FILE, SETTINGS, type Service } from './project.ts';
import { networkText, type Report } from './snapshot.ts';

/** A deployment that exited with 0, and what its programs have reported afterwards. */
export type Deployed = Readonly<{
  stack: string;
  project: Project;
  args: readonly string[];
  output: string;
  /** The newest build of each image. */
  builds: ReadonlyMap<string, string>;
  /** The binds whose volumes have received the data of another mount, instead of the project's files. */
  carried: ReadonlySet<string>;
  reports: readonly Report[];
}>;

export function checkServed(deployed: Deployed): Violation[] {
  const texts = deployed.project.services.flatMap((service) => {
    const expected = Object.entries(expectedValues(service, deployed));
    return deployed.reports
      .filter((report) => report.service === service.name)
      .flatMap(({ values }) => expected.filter(([key, value]) => values[key] !== value))
      .map(([key]) => `the deployment exited with 0, but ${service.name} has another ${key}`);
  });
  return [...new Set(texts)].map((text) => ({ rule: 'not-served', text }));
}

/** Returns the values that a service must report. An undefined value is a variable that must be unset. */
function expectedValues(service: Service, deployed: Deployed): Record<string, string | undefined> {
  const { stack, project, builds, carried } = deployed;
  const { files, variables, hasEnvFile } = project;
  const override = project.hasOverrideFile ? service.override : undefined;
  const resolved = (name: string, written: string | null) => {
    const ofFile = hasEnvFile ? variables[name] : undefined;
    return written === null ? ofFile : written.startsWith('$') ? (ofFile ?? '') : written;
  };
  const seeds = service.mounts
    .filter(({ kind, path }) => kind === 'bind' && path !== override?.mount?.path)
    .concat(override?.mount ?? [])
    .filter(({ source }) => `${source}/${SEED_FILE}` in files && !carried.has(source));
  const networks = service.networks.map((key) =>
    networkText(networkName(project, stack, key), project.networks[key]?.isInternal === true),
  );
  return Object.fromEntries([
    ['networks', networks.sort().join() || undefined],
    ...(mayKeepImage(service, deployed) ? [] : [['build', builds.get(service.image)]]),
    ...Object.entries(service.environment).map(([name, written]) => [
      name,
      resolved(name, written),
    ]),
    ...(override?.variable ? [[override.variable, 'value-0']] : []),
    ...service.secrets.map((name) => [`/run/secrets/${name}`, files[name]]),
    ...service.settings.map(({ name }) => [`${SETTINGS}/${name}`, files[name]]),
    ...seeds.map(({ source, path }) => [`${path}/${SEED_FILE}`, files[`${source}/${SEED_FILE}`]]),
  ]);
}

/** Unless the user asks for a pull, an official image can be held, and so can one that the plan has reported as not checked. */
function mayKeepImage({ name, image, alwaysPulls }: Service, deployed: Deployed): boolean {
  const { args, output, stack } = deployed;
  if (alwaysPulls || args.includes('--pull=always')) return false;
  const isUnchecked = new Announcement(output, stack).warns(name, 'cannot check', 'newest image');
  return image.startsWith(OFFICIAL_IMAGE) || isUnchecked;
}
