/** The errors with which a release answers a request of a later version. */
const UNKNOWN_TO_RELEASE = {
  method: /^unknown RPC method/,
  kind: /kind "\w+" is unknown/,
  'field or action': / is unknown: expected |unknown action /,
};

/** Reports whether an older daemon or manager has rejected a request because it lacks a feature. */
export function isUnknownToRelease(
  what: keyof typeof UNKNOWN_TO_RELEASE,
  message: string,
): boolean {
  return UNKNOWN_TO_RELEASE[what].test(message);
}

/** Returns the warnings of a volume overview that concern the node with these names. */
export function legacyNodeWarnings(
  warnings: readonly string[],
  names: readonly string[],
): string[] {
  return warnings.filter((text) => names.some((name) => text.startsWith(`node ${name}: `)));
}

/** Returns the address with which the doctor's finding about a manager begins. */
export function legacyManagerAddress(text: string): string {
  return text.split(' ', 1)[0] ?? '';
}

/** Reports whether the warnings of `GET /info` come from a drill of a release, which has no field for that. */
export function isLegacyDrill(warnings: readonly string[]): boolean {
  return warnings.some((text) => text.startsWith('this cluster is a drill.'));
}
