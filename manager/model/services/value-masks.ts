// The masks that hide the present and the former stored values of a stack.

import { splitReference } from '../../../shared/docker/reference.ts';
import type { Secret, Service } from '../../../shared/gen/shoal/v1/objects.ts';
import { StackValues } from '../../../shared/gen/shoal/v1/releases.ts';
import { routesOfSpec } from '../../../shared/model/http/service-routes.ts';
import {
  isCredential,
  isPublicVariable,
  maskedTexts,
  type NamedValue,
  secretValues,
  valuesInFile,
} from '../../../shared/project/values/secret-values.ts';
import { MASKED, type Mask, maskOf } from '../../../shared/text/mask.ts';
import type { ReadView } from '../../store/types.ts';
import { objectsOf } from './stack-objects.ts';
import { valuesSecretOf } from './stack-values.ts';

export type ValueMasks = Readonly<{
  /** The texts that `log` masks. */
  secrets: readonly string[];
  /** Masks a log or a message. */
  log: Mask;
  /** Masks a setting of a spec. A setting that equals a value is masked at any length. `name` is that of a variable. */
  setting(text: string, name?: string): string;
}>;

const parsed = new WeakMap<Secret, readonly NamedValue[]>();
const derived = new WeakMap<Secret, Readonly<{ index: number; masks: ValueMasks }>>();

/** Returns undefined if the stack has no values. */
export function valueMasksOf(view: ReadView, stack: string | undefined): ValueMasks | undefined {
  const secret = stack === undefined ? undefined : valuesSecretOf(view, stack);
  if (stack === undefined || secret === undefined) return undefined;
  const known = derived.get(secret);
  if (known?.index === view.index) return known.masks;
  const values = parsed.get(secret) ?? namedValues(secret);
  parsed.set(secret, values);
  const masks = valueMasks(values, stack, objectsOf(view, 'service', stack));
  derived.set(secret, { index: view.index, masks });
  return masks;
}

function valueMasks(
  values: readonly NamedValue[],
  stack: string,
  services: readonly Service[],
): ValueMasks {
  const hidden = secretValues(values, new Set(services.flatMap(addressesOf)));
  const texts = maskedTexts(hidden);
  // A variable such as `POSTGRES_DB` often repeats one of these names, and the printed commands need them.
  const names = [stack, ...services.map(({ spec }) => spec?.name ?? '')];
  const secrets = texts.filter((text) => !names.some((name) => name.includes(text.trim())));
  const whole = new Set(hidden.map(({ value }) => value));
  const credentials = new Set(hidden.filter(isCredential).map(({ value }) => value));
  const mask = maskOf(texts);
  return {
    secrets,
    log: maskOf(secrets),
    setting(value, name = '') {
      if (isPublicVariable({ name, value }) && !credentials.has(value)) return value;
      return whole.has(value) ? MASKED : mask(value);
    },
  };
}

function namedValues({ spec, utf8Copy }: Secret): NamedValue[] {
  const { variables, files, generated, former } = StackValues.decode(spec?.data ?? Buffer.alloc(0));
  const variable = (name: string, value: string) => ({
    name,
    value,
    isGenerated: generated.includes(name),
  });
  const contents = [...Object.values(files), ...Object.values(utf8Copy?.files ?? {})];
  return [
    ...Object.entries(variables).map(([name, value]) => variable(name, value)),
    ...contents.flatMap((data) => valuesInFile(data, variables)),
    ...former.flatMap(({ name, value, isFile }) =>
      isFile ? valuesInFile(value, variables) : variable(name, value.toString()),
    ),
  ];
}

/** Returns the host names, ports and image of a service, which everyone who can read the service sees. */
function addressesOf({ spec }: Service): string[] {
  const image = spec?.task?.container?.image ?? '';
  const { name, tag } = splitReference(image);
  const ports = spec?.endpoint?.ports ?? [];
  return [
    name,
    tag ?? '',
    `${name}:${tag}`,
    ...routesOfSpec(spec).flatMap(({ hosts, port }) => [...hosts, String(port)]),
    ...ports.flatMap(({ publishedPort, targetPort }) => [publishedPort, targetPort].map(String)),
  ];
}
