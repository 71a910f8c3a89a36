// The stored values of a stack. They are the data of one secret. That secret lacks the stack's label, so that no client's
// `stack rm` tries to remove it.

import { Secret } from '../../../shared/gen/shoal/v1/objects.ts';
import { StackValues } from '../../../shared/gen/shoal/v1/releases.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { STACK_VALUES_LABEL } from '../../../shared/labels/names.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { ANY_VARIABLE } from '../../../shared/project/values/names.ts';
import { createAction, removeAction, updateAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';
import { invalid, precondition } from '../errors.ts';
import { MAX_DATA_BYTES } from '../file-size-limits.ts';

type View = Pick<ReadView, 'byName'>;

const secretNameOf = (stack: string) => `${stack}_shoal.values`;

export function valuesSecretOf(view: View, stack: string): Secret | undefined {
  const secret = view.byName('secret', secretNameOf(stack));
  return secret?.spec?.labels[STACK_VALUES_LABEL] === stack ? secret : undefined;
}

/** Returns undefined if the stack has no values. */
export function valuesOf(view: View, stack: string): StackValues | undefined {
  const data = valuesSecretOf(view, stack)?.spec?.data;
  return data && StackValues.decode(data);
}

/** Returns the UTF-8 copies of the stack's files that were stored in another encoding, by name. */
export function utf8FilesOf(view: View, stack: string): Record<string, Buffer> {
  return valuesSecretOf(view, stack)?.utf8Copy?.files ?? {};
}

/** Returns a number that changes with the values of a stack, or 0 if it has none. */
export function valuesRevision(view: View, stack: string): number {
  return valuesSecretOf(view, stack)?.meta?.version ?? 0;
}

/** Reports whether a stack has a variable or a file with this name. The name can be `ANY_VARIABLE`. */
export function hasValue(view: View, stack: string, name: string): boolean {
  const { variables = {}, files = {} } = valuesOf(view, stack) ?? {};
  if (name === ANY_VARIABLE) return Object.keys(variables).length > 0;
  return Object.hasOwn(variables, name) || Object.hasOwn(files, name);
}

export function valueNames({ variables, files, logins }: StackValues): string[] {
  return [variables, files, logins].flatMap((part) => Object.keys(part).sort());
}

export function valuesRemoval(view: View, stack: string): StoreAction[] {
  const secret = valuesSecretOf(view, stack);
  return secret ? [removeAction('secret', secret.id, secret.meta?.version)] : [];
}

/** Returns the actions that replace the values of a stack. `id` is used if the stack has none yet. */
export function valuesActions(
  view: View,
  stack: string,
  values: StackValues,
  id = '',
): StoreAction[] {
  if (valueNames(values).length + values.former.length === 0) return valuesRemoval(view, stack);
  const data = Buffer.from(StackValues.encode(values).finish());
  if (data.length >= MAX_DATA_BYTES.secret)
    throw invalid(
      `the values of stack ${stack} would exceed ${MAX_DATA_BYTES.secret >> 10} KiB: create a large file as a secret or config, and declare it as external`,
    );
  const [name, stored] = [secretNameOf(stack), valuesSecretOf(view, stack)];
  if (stored === undefined && view.byName('secret', name) !== undefined)
    throw precondition(`the values of stack ${stack} need the name of secret ${name}: remove it`);
  const labels = { [STACK_VALUES_LABEL]: stack };
  const before = valuesOf(view, stack)?.files ?? {};
  const kept = Object.entries(utf8FilesOf(view, stack)).filter(([file]) =>
    sameValue(before[file], values.files[file]),
  );
  const utf8Copy = kept.length > 0 ? { files: Object.fromEntries(kept) } : undefined;
  const secret = Secret.fromPartial({ id, spec: { name, labels, data }, utf8Copy });
  return [
    stored
      ? updateAction('secret', { ...stored, spec: secret.spec, utf8Copy: secret.utf8Copy })
      : createAction('secret', secret),
  ];
}
