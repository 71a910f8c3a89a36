/** Reports whether a build context is a URL or an image, which the daemon fetches. */
export function isRemoteContext(context: string): boolean {
  return /^[\w+-]+:\/\/|^git@|^github\.com\//.test(context);
}
