import type * as JsYaml from 'js-yaml';

/** The events of a YAML text. Their offsets refer to `text`, which has the same lines as the input. */
export type YamlEvents = Readonly<{ text: string; events: JsYaml.Event[] }>;

/**
 * Parses YAML into events, and throws YAMLException if it is invalid. The caller passes the library, because Node and
 * the browser load it differently.
 *
 * Like most parsers, this function accepts a closing bracket that is aligned with its key, although the YAML
 * specification requires more indentation. Such lines are indented and the text is parsed again.
 */
export function yamlEvents(
  { parseEvents, YAMLException }: Pick<typeof JsYaml, 'parseEvents' | 'YAMLException'>,
  input: string,
): YamlEvents {
  const lines = input.split('\n');
  for (;;) {
    const text = lines.join('\n');
    try {
      return { text, events: parseEvents(text, {}) };
    } catch (error) {
      if (!(error instanceof YAMLException) || error.reason !== 'deficient indentation')
        throw error;
      const index = error.mark?.line ?? 0;
      const line = lines[index] ?? '';
      if (!/^\s{0,99}[\]}]/.test(line)) throw error;
      lines[index] = ' '.repeat(100) + line;
    }
  }
}
