import type { StringMap } from '../../docker/api/common.ts';
import type { StackValuesChangeJson, StackValuesJson } from '../../docker/api/stack-values.ts';
import { guessedText } from '../../migrations/format-2/guessed-text.ts';
import { decodeText } from '../../text/decode.ts';
import { shortHash } from '../../text/short-hash.ts';
import type { ClusterReader } from '../resolve/client.ts';
import type { ClusterApi } from '../steps/apply.ts';
import { stackPath } from '../steps/release.ts';
import { storedNameOf } from './names.ts';

export type StoredValues = StackValuesJson;

export const NO_VALUES: StoredValues = {
  Revision: 0,
  Variables: {},
  Files: {},
  Logins: {},
  Generated: [],
  Imported: [],
};

const pathOf = (stack: string) => `${stackPath(stack)}/values`;

/** Throws if the values exist or may exist but cannot be read, because a deployment would then run without them. */
export function readValues(api: ClusterReader, stack: string): Promise<StoredValues> {
  return api.get(pathOf(stack));
}

export async function changeValues(
  api: Pick<ClusterApi, 'post'>,
  stack: string,
  change: StackValuesChangeJson,
): Promise<void> {
  await api.post(pathOf(stack), change);
}

/**
 * Reports whether version 0.7.0 has stored a variable or a file. Such a value keeps its earlier precedence and reach, because
 * a database can depend on the value that it has got until now.
 */
export function isLegacy({ Legacy }: StoredValues, name: string): boolean {
  return Legacy?.includes(name) ?? true;
}

/** Returns the stored variables that reach the env files of services. */
export function listedVariables(stored: StoredValues): StringMap {
  return Object.fromEntries(
    Object.entries(stored.Variables).filter(([name]) => !isLegacy(stored, name)),
  );
}

/** Returns a digest of each variable and file. A release records the digests, which show later what has changed. */
export function digestsOf(stored: StoredValues): StringMap {
  const entries = Object.entries({ ...stored.Files, ...stored.Variables });
  return Object.fromEntries(
    entries.map(([name, value]) => [name, digestOf(value, isLegacy(stored, name))]),
  );
}

/** Storing a legacy value again changes its reach, and so its digest. */
export function digestOf(value: string, isLegacyValue: boolean): string {
  return shortHash(`${isLegacyValue} ${value}`);
}

/** Returns the stored content for a path of the project in `directory`. */
export function storedFile(
  { Files }: StoredValues,
  directory: string,
  path: string,
): Uint8Array | undefined {
  const name = storedNameOf(directory, path);
  return Object.hasOwn(Files, name) ? fromBase64(Files[name] ?? '') : undefined;
}

/** Returns the bytes to decode when the stored file `name` is read as text, such as an env file. */
export function storedTextData({ Files, Utf8Files }: StoredValues, name: string): Uint8Array {
  const hasCopy = Utf8Files !== undefined && Object.hasOwn(Utf8Files, name);
  const data = fromBase64((hasCopy ? Utf8Files : Files)[name] ?? '');
  // A daemon or leader of 0.7.0 sends no copies, so the client derives the one that the migration will store.
  const guessed = Utf8Files === undefined ? guessedText(data) : undefined;
  return guessed === undefined ? data : new TextEncoder().encode(guessed);
}

/** Like `storedFile`, but decodes the content. Throws ShoalError `invalid-argument` if it is not text. */
export function storedText(
  stored: StoredValues,
  directory: string,
  path: string,
): string | undefined {
  const name = storedNameOf(directory, path);
  if (!Object.hasOwn(stored.Files, name)) return undefined;
  return decodeText(storedTextData(stored, name), `the stored file ${name}`);
}

function fromBase64(text: string): Uint8Array {
  return Uint8Array.from(atob(text), (character) => character.charCodeAt(0));
}
