import { ShoalError } from '../errors.ts';

/**
 * Throws ShoalError `invalid-argument` if a label has an empty key. `field` prefixes the message, for example
 * `ContainerSpec: labels`.
 */
export function checkLabels(field: string, labels: Readonly<Record<string, string>>): void {
  for (const key of Object.keys(labels)) {
    if (key.trim() === '') {
      throw new ShoalError('invalid-argument', `${field}: a label key cannot be empty`);
    }
  }
}
