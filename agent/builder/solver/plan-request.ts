import type { RawImageConfig } from '../../image/raw-config.ts';
import { checkConfinedRequest, confinedPlan } from '../confinement.ts';
import { type BaseImage, imageKey, type NeededImage } from '../language/base-images.ts';
import { parseDockerfile } from '../language/dockerfile.ts';
import { imagesNeeded, planBuild } from '../language/plan.ts';
import type { Plan } from '../plan-types.ts';
import type { BuildRequest } from '../types.ts';

/**
 * Parses the request's Dockerfile and returns its plan. Calls `image` concurrently for the base images of the stages.
 */
export async function planRequest(
  request: BuildRequest,
  hostPlatform: string,
  image: (needed: NeededImage) => Promise<BaseImage>,
): Promise<Plan> {
  checkConfinedRequest(request);
  const file = parseDockerfile(request.dockerfile);
  const images = new Map<string, BaseImage>();
  const known = { hostPlatform, images };
  for (;;) {
    const needed = imagesNeeded(file, request, known);
    if (needed.length === 0) return confinedPlan(planBuild(file, request, known), request);
    const found = await Promise.all(needed.map(image));
    for (const [index, each] of needed.entries()) {
      images.set(imageKey(each), found[index] ?? { config: {}, platform: hostPlatform });
    }
  }
}

/** Extracts the fields that the planner needs from an image's configuration document. */
export function baseImage(document: object): BaseImage {
  const { config, os, architecture, variant, author } = document as {
    config?: RawImageConfig | null;
    os?: string;
    architecture?: string;
    variant?: string;
    author?: string;
  };
  // Docker writes null for unset fields.
  const set = Object.entries(config ?? {}).filter(([, value]) => value !== null);
  return {
    config: Object.fromEntries(set),
    platform: [os || 'linux', architecture, variant].filter(Boolean).join('/'),
    ...(author ? { author } : {}),
  };
}
