/** These variables select the project and its stack, so they are needed before the stored values can be read. */
export const SELECTING_VARIABLES: readonly string[] = [
  'COMPOSE_PROJECT_NAME',
  'COMPOSE_FILE',
  'COMPOSE_PATH_SEPARATOR',
  'COMPOSE_ENV_FILES',
  'COMPOSE_DISABLE_ENV_FILE',
];

/** The env file that supplies the variables of a project without an environment. */
export const VARIABLES_FILE = '.env';

/** Stands for any stored variable in a list of missing values. One is enough to replace a missing `.env`. */
export const ANY_VARIABLE = '*';

/** Returns why a variable cannot be stored. An invalid name is not quoted, because it is often a misplaced value. */
export function variableProblem(name: string, value = ''): string | undefined {
  if (!/^[a-z_][\w.-]{0,254}$/i.test(name) || name === '__proto__')
    return 'invalid variable name: use letters, digits and "_", and do not start with a digit';
  if (SELECTING_VARIABLES.includes(name))
    return `${name} cannot be stored, because it selects the project and its stack`;
  return value.includes('\0') ? `the value of ${name} contains a NUL character` : undefined;
}

/** Returns the name under which a file is stored. It is relative, so that it is the same in every clone. Both paths are absolute. */
export function storedNameOf(directory: string, path: string): string {
  const partsOf = (text: string) => text.split(/[/\\]/).filter(Boolean);
  const [base, parts] = [partsOf(directory), partsOf(path)];
  let common = 0;
  while (common < base.length && base[common] === parts[common]) common++;
  return [...base.slice(common).map(() => '..'), ...parts.slice(common)].join('/');
}
