/** The response of `GET /images/{name}/files`. */
export type ImageFilesJson = Readonly<{
  Files: readonly Readonly<{ Path: string; SizeBytes: number }>[];
  /** False if the search has reached its limit, so that further files can exist. */
  Complete: boolean;
}>;

/** The response of `GET /containers/{id}/hidden-files`. Logs, caches and temporary files are omitted. */
export type HiddenFilesJson = Readonly<{
  /** At most 8 of the mounts that cover a directory of the image. */
  Mounts: readonly Readonly<{
    Target: string;
    HasWorkingDirectory: boolean;
    /** The image's files that the mount lacks or has with other content. `Version` changes with the image's content, and is 0 for a whole directory. */
    Files: readonly Readonly<{ Path: string; Version: number }>[];
    /** Set if the search has reached its limit. It is the number of levels below `Target` that were searched completely. */
    SearchedDepth?: number;
  }>[];
}>;
