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
