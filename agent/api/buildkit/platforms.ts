import type { BuildEvent } from '../../builder/types.ts';

/** Metadata key of a multi-platform result that lists the platforms in order. */
export const PLATFORMS_KEY = 'refs.platforms';

/** Encodes the value of `PLATFORMS_KEY` in the format that BuildKit clients expect. */
export function platformsValue(platforms: readonly string[]): Buffer {
  const list = platforms.map((id) => {
    const [os = '', architecture = '', variant = ''] = id.split('/');
    return { ID: id, Platform: { architecture, os, ...(variant && { variant }) } };
  });
  return Buffer.from(JSON.stringify({ Platforms: list }));
}

/**
 * Returns a function that gives one platform's steps distinct ids and names, such as `[linux/arm64 build 2/5] RUN
 * make`.
 */
export function ofPlatform(
  platform: string,
  digest: (bytes: Uint8Array) => string,
): (event: BuildEvent) => BuildEvent {
  const own = (id: string) => (id === '' ? '' : digest(Buffer.from(`${platform} ${id}`)));
  return (event) => {
    if (event.kind !== 'vertex') return { ...event, vertex: own(event.vertex) };
    const { id, inputs, name } = event.vertex;
    const vertex = {
      id: own(id),
      inputs: inputs.map(own),
      name: name.replace(/^\[/, `[${platform} `),
    };
    return { kind: 'vertex', vertex: { ...event.vertex, ...vertex } };
  };
}
