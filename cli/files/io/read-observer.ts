// Reports the files that a project reads. A deployment from Git checks them, because its checkout can be incomplete.

let observer: ((path: string) => void) | undefined;

export function observeReadsWith(observe: typeof observer): void {
  observer = observe;
}

/** Call this before you read a file or list a directory of the project, and before you test whether one exists. */
export function noteRead(path: string): void {
  observer?.(path);
}
