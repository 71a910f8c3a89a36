import { parseYaml } from '../../shared/project/compose/io/yaml.ts';
import { type Loaded, type LoadOptions, loadCompose } from '../../shared/project/compose/load.ts';
import { nodeOf } from '../../shared/project/compose/node.ts';
import { readStack, type Stack } from '../../shared/project/compose/stack.ts';

type Options = Partial<LoadOptions> & Readonly<{ roots?: readonly string[] }>;

/**
 * Loads in-memory Compose files, keyed by name, as if they were in /srv. `roots` lists the files passed with `-c` and
 * defaults to the first.
 */
export function loadFiles(
  files: Readonly<Record<string, string>>,
  { roots = Object.keys(files).slice(0, 1), ...options }: Options = {},
): Loaded {
  const textOf = (path: string) => files[path.replace('/srv/', '')];
  return loadCompose(
    roots.map((path) => parseYaml(files[path] ?? '', path, '/srv')),
    {
      variables: {},
      profiles: [],
      files: {
        parse: (path, folder) => {
          const text = textOf(path);
          if (text === undefined) throw new Error(`${path} does not exist`);
          return parseYaml(text, path, folder);
        },
        text: textOf,
      },
      unset: () => '',
      ...options,
    },
  );
}

/** Returns the stack for a single Compose file that cannot reference other files, as in the dashboard. */
export function stackOf(
  file: string | object,
  stack = 'shop',
  variables: Record<string, string> = {},
): Stack {
  const root =
    typeof file === 'string' ? parseYaml(file) : nodeOf(file, { file: '', line: 1, directory: '' });
  const refuse = (path: string) => {
    throw new Error(path);
  };
  const { tree, reading } = loadCompose([root], {
    variables,
    profiles: [],
    files: { parse: refuse, text: refuse },
    unset: () => '',
  });
  return reading(() => readStack(tree, stack));
}
