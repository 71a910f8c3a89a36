/** Returns the `sha256:...` digest of an image reference, or undefined if it has none. */
export function digestOfName(image: string): string | undefined {
  return /@(sha256:[0-9a-f]{64})$/.exec(image)?.[1];
}

/** Adds `:latest` to an image reference that has neither a tag nor a digest. */
export function withTag(image: string): string {
  return /@|:[^/]*$/.test(image) ? image : `${image}:latest`;
}

/**
 * Reports whether two image references are equivalent, such as `docker.io/library/web` and `web:latest`. The docker CLI
 * sends the short form regardless of what a file contains.
 */
export function isSameImageName(a: string, b: string): boolean {
  const short = (image: string) =>
    withTag(image)
      .replace(/^(index\.)?docker\.io\//, '')
      .replace(/^library\/(?=[^/]*$)/, '');
  return short(a) === short(b);
}

/** Returns the fully qualified repository of an image reference, for example `docker.io/library/web` for `web:1`. */
export function repositoryOf(image: string): string {
  const name = image.replace(/@.*/, '').replace(/:[^:/]*$/, '');
  const hasRegistry = name.includes('/') && /[.:A-Z]|^localhost$/.test(name.split('/', 1)[0] ?? '');
  const full = hasRegistry
    ? name.replace(/^index\.docker\.io\//, 'docker.io/')
    : `docker.io/${name}`;
  return full.replace(/^docker\.io\/(?=[^/]*$)/, 'docker.io/library/');
}
