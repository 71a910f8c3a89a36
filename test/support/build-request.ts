import type { BaseImage, PlanInputs } from '../../agent/builder/language/base-images.ts';
import { imageKey } from '../../agent/builder/language/base-images.ts';
import { type Dockerfile, parseDockerfile } from '../../agent/builder/language/dockerfile.ts';
import { imagesNeeded, planBuild } from '../../agent/builder/language/plan.ts';
import type { Plan } from '../../agent/builder/plan-types.ts';
import type { BuildRequest } from '../../agent/builder/types.ts';

/** Returns a build request with no files, secrets or options. */
export function buildRequest(given: Partial<BuildRequest> = {}): BuildRequest {
  return {
    dockerfile: { name: 'Dockerfile', content: new Uint8Array() },
    ignore: '',
    context: undefined,
    namedContexts: new Map(),
    target: '',
    platform: '',
    args: {},
    labels: {},
    noCache: false,
    pull: false,
    cacheFrom: [],
    network: '',
    extraHosts: [],
    hostname: '',
    limits: {},
    squash: false,
    client: {
      secret: async () => undefined,
      sshSocket: async () => undefined,
      credentials: async () => undefined,
    },
    ...given,
  };
}

export function dockerfileOf(text: string): Dockerfile {
  return parseDockerfile({ name: 'Dockerfile', content: new TextEncoder().encode(text) });
}

/**
 * Plans a Dockerfile as the engine does, by resolving base images until none is missing. Images that are not in
 * `images` have an empty configuration.
 */
export function planOf(
  text: string,
  given: Partial<BuildRequest> = {},
  images: Readonly<Record<string, Partial<BaseImage>>> = {},
): Plan {
  const file = dockerfileOf(text);
  const request = buildRequest(given);
  const known = new Map<string, BaseImage>();
  const all: PlanInputs = { hostPlatform: 'linux/amd64', images: known };
  for (;;) {
    const needed = imagesNeeded(file, request, all);
    if (needed.length === 0) return planBuild(file, request, all);
    for (const image of needed) {
      known.set(imageKey(image), {
        config: {},
        platform: image.platform,
        ...images[image.reference],
      });
    }
  }
}
