import type { Node } from '../../../shared/project/compose/node.ts';
import type { Overrides } from '../../../shared/project/compose/variable-list.ts';
import {
  type Generation,
  planGeneration,
  withPending,
} from '../../../shared/project/values/generation.ts';
import { randomValue } from '../../../shared/project/values/io/random-value.ts';
import { isLegacy, type StoredValues } from '../../../shared/project/values/stored.ts';
import { declaredFormats } from '../../../shared/project/values/x-generate.ts';
import { isTracked } from '../../files/io/checkout.ts';
import { type EnvFileSelection, variablesIn } from './variables.ts';

export type StoredInputs = Readonly<{
  generation: Generation;
  /** The stored values, including those that the deployment generates. */
  values: StoredValues;
  selection: EnvFileSelection;
  overrides: Overrides;
  /** Reports whether an existing file takes precedence over the stored variable or file `name`. */
  isPreferred: (path: string, name: string) => boolean;
}>;

/** Adds the stored and the generated variables to the env files of a project. All files of a checkout are committed. */
export function withStoredVariables(
  { roots, directory }: Readonly<{ roots: readonly Node[]; directory: string }>,
  local: EnvFileSelection,
  stored: StoredValues,
  isCheckout: boolean,
): StoredInputs {
  const committed = new Map<string, boolean>();
  const isPreferred = (path: string, name: string) => {
    if (isCheckout) return false;
    if (isLegacy(stored, name)) return true;
    if (!committed.has(path)) committed.set(path, isTracked(path) ?? false);
    return !committed.get(path);
  };
  const formats = declaredFormats(roots);
  // CI systems set a missing secret to an empty string, which must not replace a generated value.
  const isPlaceholder = (name: string, value: string | undefined) =>
    value === '' && formats.has(name);
  const shell = Object.fromEntries(
    Object.entries(process.env).filter(([name, value]) => !isPlaceholder(name, value)),
  );
  const overrides: Overrides = ({ file, name, value }) =>
    !isPlaceholder(name, value) && isPreferred(file, name);
  const selectionOf = ({ Variables }: StoredValues) => ({
    ...local,
    others: { shell, stored: Variables, overrides },
  });
  const supplied =
    formats.size > 0 ? variablesIn(directory, selectionOf(stored), 'compose', '') : {};
  const generation = planGeneration(formats, supplied, stored, randomValue);
  const values = withPending(stored, generation);
  return { generation, values, selection: selectionOf(values), overrides, isPreferred };
}
