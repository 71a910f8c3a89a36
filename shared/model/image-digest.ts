/** `sha256:...` of an image's name; undefined when it has none. */
export function digestOfName(image: string): string | undefined {
  return /@(sha256:[0-9a-f]{64})$/.exec(image)?.[1];
}

/** An image's name as given, with the tag that it has without one. */
export function withTag(image: string): string {
  return /@|:[^/]*$/.test(image) ? image : `${image}:latest`;
}

/** `docker.io/library/web` is `web:latest`: the docker client sends the short form, whatever a file says. */
export function isSameImageName(a: string, b: string): boolean {
  const short = (image: string) =>
    withTag(image)
      .replace(/^(index\.)?docker\.io\//, '')
      .replace(/^library\/(?=[^/]*$)/, '');
  return short(a) === short(b);
}

/** Returns the registry and the path of an image's name, for example `docker.io/library/web` for `web:1`. */
export function repositoryOf(image: string): string {
  const name = image.replace(/@.*/, '').replace(/:[^:/]*$/, '');
  const hasRegistry = name.includes('/') && /[.:A-Z]|^localhost$/.test(name.split('/', 1)[0] ?? '');
  const full = hasRegistry
    ? name.replace(/^index\.docker\.io\//, 'docker.io/')
    : `docker.io/${name}`;
  return full.replace(/^docker\.io\/(?=[^/]*$)/, 'docker.io/library/');
}
