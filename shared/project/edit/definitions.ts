// Locates the definitions in the text of an env file, which can be incomplete or invalid while the user types.

/** Matches a definition, and captures what precedes the name, the name, the value with its quotes, and what follows the value. */
export const DEFINITION =
  /^([ \t]*(?:export[ \t]+)?)([^\s#=:]+)[ \t]*[=:][ \t]*('(?:[^'\\]|\\[\s\S])*'|"(?:[^"\\]|\\[\s\S])*"|(?:[^\r\n]*?[^ \t\r\n])??)((?:[ \t]+#[^\n]*|[ \t\r]*)(?:\n|$))/gm;

/** Returns the name of each definition, and its value as it is written. */
export function definitionsIn(text: string): [name: string, value: string][] {
  return [...text.matchAll(DEFINITION)].map(([, , name = '', value = '']) => [name, value]);
}

/** Returns the text of an env file without the definitions of some variables. */
export function withoutDefinitions(text: string, names: readonly string[]): string {
  return text.replace(DEFINITION, (all, _prefix, name: string) =>
    names.includes(name) ? '' : all,
  );
}
