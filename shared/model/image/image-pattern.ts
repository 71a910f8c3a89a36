const PATTERN = /^[A-Za-z0-9._:/*[\]-]{1,255}$/;

/** Reports whether a string is a valid repository pattern, such as `registry.example/*`. `*` matches any text. */
export function isImagePattern(text: string): boolean {
  return PATTERN.test(text);
}
