// Finds the fields in which Compose files interpolate variables, so that a diff can hide the values there.

import type { Variables } from '../compose/interpolate.ts';
import { entriesOf, isList, type Node } from '../compose/node.ts';
import { fieldAt, type VariableUse } from '../steps/hidden-values.ts';
import { referencesIn } from './references.ts';
import { parsedFiles, type Source } from './source.ts';
import { validVariables } from './variables.ts';

/** Matches a reference that adjoins a word or another reference, as in `-p$PASSWORD`. */
const IN_WORD = /\w\$|\}[\w$]/;
const COMMAND_KEYS = ['command', 'entrypoint', 'pre_start', 'pre_stop'];

/** Returns each reference of the Compose files to a variable that has a value. */
export function variableUses(files: Source['Files'], variables: Variables): VariableUse[] {
  const usesAt = (node: Node, path: readonly string[]): VariableUse[] => {
    const { value: text } = node;
    if (isList(text)) return text.flatMap((each) => usesAt(each, path));
    if (typeof text !== 'string')
      return entriesOf(node).flatMap(([key, each]) => usesAt(each, [...path, key]));
    const isSplit = path[0] === 'services' && COMMAND_KEYS.includes(path[2] ?? '');
    const place = { field: fieldAt(path), isInWord: IN_WORD.test(text), isSplit };
    return referencesIn(text).flatMap((name) => {
      const value = Object.hasOwn(variables, name) ? variables[name] : undefined;
      return value && name !== 'COMPOSE_PROJECT_NAME' ? { name, value, ...place } : [];
    });
  };
  return parsedFiles(files).flatMap((file) => usesAt(file, []));
}

/** Like `variableUses`, for the source of a release or a draft. */
export function sourceUses(source: Source | undefined): VariableUse[] {
  return source ? variableUses(source.Files, validVariables(source) ?? source.Variables) : [];
}
