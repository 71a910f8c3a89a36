/** The response of `GET /containers/{id}/written-files`. Logs, caches and temporary files are omitted. */
export type WrittenFilesJson = Readonly<{
  /** At most 10 directories with files that are deleted with the container, largest first. Each includes its subdirectories. */
  Directories: readonly Readonly<{ Path: string; Files: number; SizeBytes: number }>[];
  /** The mount points of the container's writable volumes, including those that its image declares. They are not searched. */
  Volumes: readonly string[];
  /** The entries of `Volumes` that are empty or have only disposable files. Absent if there is none. */
  EmptyVolumes?: readonly string[] | undefined;
  /** False if the search has reached its limit, so that further files can exist. */
  Complete: boolean;
}>;
