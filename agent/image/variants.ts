import { ShoalError } from '../../shared/errors.ts';
import { type Descriptor, type Platform, toOci } from './manifest.ts';
import type { Image } from './types.ts';

/** One manifest of an index: the image for a platform, or an attestation. */
export type ImageVariant = Readonly<{
  descriptor: Descriptor;
  /** Size of the manifest, configuration and layers. Undefined if this host lacks any of them. */
  contentBytes: number | undefined;
  /** Undefined for an attestation, and if the content is missing. */
  image: Image | undefined;
}>;

export type ImageIndex = Readonly<{ descriptor: Descriptor; variants: readonly ImageVariant[] }>;

/** Reports whether an image is for the wanted platform. A platform without a variant matches every variant. */
export function matchesPlatform(own: Platform, wanted: Platform): boolean {
  if (own.os !== wanted.os || toOci(own.architecture) !== toOci(wanted.architecture)) return false;
  const variant = own.variant ?? (own.architecture === 'arm64' ? 'v8' : undefined);
  return wanted.variant === undefined || wanted.variant === variant;
}

/** Formats a platform as `linux/arm/v7`. */
export function platformText({ os, architecture, variant }: Platform): string {
  return [os, architecture, variant].filter(Boolean).join('/');
}

export function noSuchPlatform(name: string, platform: Platform): ShoalError {
  return new ShoalError(
    'not-found',
    `image with reference ${name} was found but does not provide the specified platform (${platformText(platform)})`,
  );
}
