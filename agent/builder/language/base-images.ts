import type { RawImageConfig } from '../../image/raw-config.ts';
import type { Lines } from './source.ts';

/** The properties of a base image that the planner needs. */
export type BaseImage = Readonly<{
  config: RawImageConfig;
  /** The image's actual platform, which can differ from the requested one. */
  platform: string;
  author?: string;
}>;

/** An image reference as written in the Dockerfile, with the requested platform. */
export type ImageName = Readonly<{ reference: string; platform: string }>;

/** An image and the Dockerfile lines that reference it. */
export type NeededImage = ImageName & Lines;

/** The planner's inputs other than the request. */
export type PlanInputs = Readonly<{
  /** Default platform for requests that specify none, such as `linux/amd64`. */
  hostPlatform: string;
  /** Base images, keyed by `imageKey`. */
  images: ReadonlyMap<string, BaseImage>;
}>;

export const imageKey = ({ reference, platform }: ImageName) => `${reference} ${platform}`;
