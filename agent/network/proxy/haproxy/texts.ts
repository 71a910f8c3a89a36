// Arbitrary text of an option, such as a header value. The map `texts` has it in base64, so that no character of it
// has a meaning in a file, a command or a rule.

import type { RouteOption } from '../../../../shared/model/http/route-options.ts';
import type { EncodeContext, Encoded } from './effect.ts';
import type { Layout } from './layout.ts';
import { field } from './rule-syntax.ts';

/** Returns undefined for an empty text. The key does not depend on the text, so a change is a single command. */
export function encodeText(
  option: RouteOption,
  text: string,
  { owner, digest }: EncodeContext,
): Encoded | undefined {
  if (text === '') return undefined;
  const key = digest(`${owner} ${option}`);
  const base64 = btoa(String.fromCharCode(...new TextEncoder().encode(text)));
  return { value: key, entries: [['texts', key, base64]] };
}

/** Returns the sample expression for an option's text. */
export const optionTextExpression = (option: RouteOption, layout: Layout) =>
  `${field(option)},map(${layout.map('texts')}),b64dec`;
