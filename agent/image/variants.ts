import { ShoalError } from '../../shared/errors.ts';
import { type Platform, toOci } from './manifest.ts';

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
