import { type Translation, translateTraefik } from '../traefik/translate.ts';
import { containerWorkloads, serviceWorkload } from '../traefik/workloads.ts';
import { isTask } from './convert-container.ts';
import type { DockerSnapshot } from './snapshots.ts';

/** Translates the Traefik labels of the services and containers in `only`, or of all if it is empty. */
export function traefikRoutes(
  old: Pick<DockerSnapshot, 'services' | 'containers'>,
  only: readonly string[],
): Translation[] {
  const services = old.services.map(({ Spec }) => serviceWorkload(Spec));
  const containers = containerWorkloads(old.containers.filter((one) => !isTask(one)));
  const chosen = new Set([
    ...only,
    ...containers.flatMap(({ name, aliases }) =>
      aliases.some((each) => only.includes(each)) ? name : [],
    ),
  ]);
  return translateTraefik([...services, ...containers]).filter(
    ({ name }) => only.length === 0 || chosen.has(name),
  );
}
