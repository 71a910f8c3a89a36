/**
 * Replaces control characters, including newlines, with `?`, so that untrusted text cannot control a terminal or span
 * several lines.
 */
export function printable(text: string): string {
  return text.replaceAll(/\p{Cc}/gu, '?');
}
