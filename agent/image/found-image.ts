/** The result of looking up an image by name on a node. */
export type FoundImage = Readonly<{
  digest: string;
  mediaType: string;
  sizeBytes: number;
  architecture: string;
  os: string;
  createdAt: string;
  /** Whether the image was pulled from the registry that its name refers to. */
  isPulled: boolean;
  /** The paths that the image declares with `VOLUME`. */
  volumes: readonly string[];
}>;
