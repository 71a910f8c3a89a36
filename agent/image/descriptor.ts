export type Platform = Readonly<{ os: string; architecture: string; variant?: string }>;

/** An OCI content descriptor: the reference to a manifest, configuration or layer. */
export type Descriptor = Readonly<{
  mediaType: string;
  digest: string;
  size: number;
  platform?: Platform;
  annotations?: Readonly<Record<string, string>>;
}>;
