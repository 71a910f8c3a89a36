import type { Volume } from '../../../shared/gen/shoal/v1/objects.ts';
import type { ReadView } from '../../store/types.ts';

/** Returns the values of a volume's secrets, by key. */
export function secretsOfVolume(view: ReadView, { spec }: Volume): Record<string, string> {
  const decoder = new TextDecoder();
  return Object.fromEntries(
    (spec?.secrets ?? []).map(({ key, secret }) => [
      key,
      decoder.decode(view.get('secret', secret)?.spec?.data),
    ]),
  );
}

/** Returns the strings to mask in a driver's error messages. CSI treats mount flags as sensitive too. */
export function maskedValues(view: ReadView, volume: Volume): string[] {
  const secrets = Object.values(secretsOfVolume(view, volume)).map((value) => value.trim());
  return [...secrets, ...(volume.spec?.access?.mountFlags ?? [])];
}
