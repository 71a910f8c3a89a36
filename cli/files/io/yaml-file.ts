import { readTextFile } from '../../../shared/text/io/text-file.ts';

// Imported lazily, because most commands do not read YAML.
const yaml = () => import('../../../shared/project/compose/io/yaml.ts');

/** Parses a YAML or JSON file, or standard input for `-`. Throws an Error that names the file and line. */
export async function yamlFile(path: string): Promise<unknown> {
  const { text } = await readTextFile(path);
  const { parseYaml } = await yaml();
  const { plain } = await import('../../../shared/project/compose/node.ts');
  return plain(parseYaml(text, path));
}

export async function yamlText(value: unknown): Promise<string> {
  return (await yaml()).yamlText(value);
}
