import { ShoalError } from '../../../shared/errors.ts';
import type { Annotation } from '../types.ts';

/** Returns the `annotations` field for one document of an image, or an empty object if it has none. */
export function annotationsField(
  all: readonly Annotation[],
  level: Annotation['level'],
  platform = '',
): { annotations?: Record<string, string> } {
  const own = all.filter((each) => each.level === level && appliesTo(each, platform));
  if (own.length === 0) return {};
  return { annotations: Object.fromEntries(own.map(({ key, value }) => [key, value])) };
}

/** Throws `invalid-argument` if an annotation names a platform that was not built. */
export function checkPlatforms(all: readonly Annotation[], platforms: readonly string[]): void {
  const stray = all.find((each) => !platforms.some((platform) => appliesTo(each, platform)));
  if (stray === undefined) return;
  throw new ShoalError(
    'invalid-argument',
    `invalid annotation: no platform ${stray.platform} found in source`,
  );
}

function appliesTo({ platform: wanted }: Annotation, platform: string): boolean {
  return wanted === '' || platform === '' || wanted.replace(/arm64\/v8$/, 'arm64') === platform;
}
