// Decides which stored values are masked. A host name, a port and an image's tag are not, because reports need them.

import { MIN_MASKED_LENGTH } from '../../text/mask.ts';
import { fileVariables } from './file-variables.ts';

/** A variable, or with an empty name, the content of a file. */
export type NamedValue = Readonly<{ name: string; value: string; isGenerated?: boolean }>;

const CREDENTIAL_NAME = /PASS|PWD|SECRET|TOKEN|KEY|(^|_)(PW|PIN)$/i;
const SWITCH = /^(.{0,2}|true|false|yes|off|none|null)$/is;
const ORIGIN = /^https?:\/\/[a-z\d.-]+(:\d+)?\/?$/;

/** The endings of the names of variables that are not secret, each with the form that the value must have. */
const PUBLIC_FORMS: readonly (readonly [name: RegExp, value: RegExp])[] = [
  [/(^|_|^PG)(HOST|HOSTNAME|DOMAIN)S?$/, /^([a-z\d.*-]+(:\d+)?([, ]+|$))+$/],
  [/(^|_|^PG)PORT$/, /^\d{1,5}$/],
  [/(^|_)(TAG|VERSION|IMAGE)$/, /^\w[\w./:-]*(@sha256:[\da-f]+)?$/],
];

/** Returns the content of a stored file, and the variables that it has if it is an env file. */
export function valuesInFile(data: Uint8Array, variables: Record<string, string>): NamedValue[] {
  const text = new TextDecoder().decode(data);
  const parsed = Object.entries(fileVariables(data, variables));
  // Raw env files and other formats are not valid for the parser.
  const assigned = text.split('\n').flatMap((line) => {
    const [name = '', value] = line.split(/=(.*)/s);
    return value === undefined
      ? []
      : {
          name: name.trim().replace(/^export /, ''),
          value: value.trim().replace(/^["']|["']$/g, ''),
        };
  });
  return [
    { name: '', value: text },
    ...parsed.map(([name, value = '']) => ({ name, value })),
    ...assigned,
  ];
}

export function isCredential({ name, value, isGenerated }: NamedValue): boolean {
  return isGenerated === true || (CREDENTIAL_NAME.test(name) && !SWITCH.test(value));
}

/** Reports whether a variable has only host names, a port or an image's tag. */
export function isPublicVariable({ name, value, isGenerated }: NamedValue): boolean {
  return (
    !isGenerated &&
    (ORIGIN.test(value) || PUBLIC_FORMS.some(([of, form]) => of.test(name) && form.test(value)))
  );
}

/** Returns the values that are secret. `shown` has the host names, ports and tags of the stack's services. */
export function secretValues(
  values: readonly NamedValue[],
  shown: ReadonlySet<string>,
): NamedValue[] {
  return values.filter(
    (one) =>
      one.value.trim() !== '' &&
      !isPublicVariable(one) &&
      (isCredential(one) || !shown.has(one.value)),
  );
}

/** Returns the values that can be recognized inside a text. A short one, such as `1` or `info`, must be a credential. */
export function maskedTexts(secrets: readonly NamedValue[]): string[] {
  return secrets
    .filter((one) => one.value.trim().length >= MIN_MASKED_LENGTH || isCredential(one))
    .map(({ value }) => value);
}
