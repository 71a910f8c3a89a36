import type { Node, Platform } from '../../../shared/gen/shoal/v1/objects.ts';

/** Reports whether a node has one of the platforms. An empty list allows all. */
export function hasPlatform({ description }: Node, platforms: readonly Platform[]): boolean {
  const os = (description?.platform?.os ?? '').toLowerCase();
  const architecture = normalArchitecture(description?.platform?.architecture ?? '');
  const matches = (platform: Platform) =>
    (platform.os === '' || platform.os.toLowerCase() === os) &&
    (platform.architecture === '' || normalArchitecture(platform.architecture) === architecture);
  return platforms.length === 0 || platforms.some(matches);
}

export function architectureOf({ description }: Node): string {
  return normalArchitecture(description?.platform?.architecture ?? '');
}

export function normalArchitecture(architecture: string): string {
  const name = architecture.toLowerCase();
  if (name === 'x86_64') return 'amd64';
  return name === 'aarch64' ? 'arm64' : name;
}
