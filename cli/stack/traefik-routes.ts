import type { ServiceSpecJson } from '../../shared/docker/api/service-spec.ts';
import type { ServiceJson } from '../../shared/docker/api/swarm.ts';
import type { Engine } from '../engine/io/engine.ts';
import { type Translation, translateTraefik } from '../traefik/translate.ts';
import { needsTranslation, serviceWorkload } from '../traefik/workloads.ts';

/** Translates the Traefik labels of a stack's services. They can refer to the middlewares of deployed services. */
export async function traefikRoutes(
  engine: Engine,
  specs: readonly ServiceSpecJson[],
): Promise<Translation[]> {
  const own = specs.map(serviceWorkload);
  if (!own.some(needsTranslation)) return [];
  const names = new Set(own.map(({ name }) => name));
  const others = (await engine.get<ServiceJson[]>('/services'))
    .filter(({ Spec }) => !names.has(Spec.Name))
    .map(({ Spec }) => serviceWorkload(Spec));
  return translateTraefik([...own, ...others]).filter(({ name }) => names.has(name));
}
