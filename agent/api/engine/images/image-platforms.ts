import { isObject } from '../../../../shared/json/fields.ts';
import type { Platform } from '../../../image/manifest.ts';
import type { Image, Images } from '../../../image/types.ts';
import { matchesPlatform, noSuchPlatform } from '../../../image/variants.ts';
import { HttpError } from '../../http/http.ts';

/** Parses the JSON of a `platform` query parameter. Returns undefined if it is empty. Throws HttpError 400. */
export function parsePlatformQuery(raw: string | null): Platform | undefined {
  if (raw === null || raw === '') return undefined;
  let parsed: unknown;
  try {
    parsed = JSON.parse(raw);
  } catch (cause) {
    throw invalidPlatform({ cause });
  }
  const { os, architecture, variant } = isObject(parsed) ? parsed : ({} as Record<string, unknown>);
  if (typeof os !== 'string' || typeof architecture !== 'string' || !os || !architecture) {
    throw invalidPlatform();
  }
  return { os, architecture, ...(typeof variant === 'string' && variant !== '' && { variant }) };
}

/** Returns the image of each platform that this host has under a name. */
export async function availableImages(images: Images, name: string): Promise<readonly Image[]> {
  const index = await images.index(name);
  return index?.variants.flatMap(({ image }) => image ?? []) ?? [await images.get(name)];
}

/** Returns the image for a platform, or the default image of the name. Throws `not-found`. */
export async function imageFor(
  images: Images,
  name: string,
  platform: Platform | undefined,
): Promise<Image> {
  const named = await images.get(name);
  if (platform === undefined || matchesPlatform(named, platform)) return named;
  const found = (await availableImages(images, name)).find((each) =>
    matchesPlatform(each, platform),
  );
  if (found === undefined) throw noSuchPlatform(name, platform);
  return { ...found, tags: named.tags, repoDigests: named.repoDigests };
}

function invalidPlatform(options?: ErrorOptions): HttpError {
  return new HttpError(
    400,
    `invalid platform: use {"os": "linux", "architecture": "arm64"}`,
    options,
  );
}
