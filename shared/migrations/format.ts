import { ShoalError } from '../errors.ts';
import { SHOAL_VERSION } from '../version.ts';

/** The format of data that has no format number. */
export const FIRST_FORMAT = 1;

/** The format of the store, of cluster backups and of a host's files. It is the format of the last entry of `MIGRATIONS`. */
export const CURRENT_FORMAT = 3;

/** Returns the name of the feature that a manager announces if it supports the format. */
export function formatFeature<Format extends number>(format: Format): `format-${Format}` {
  return `format-${format}`;
}

/** The refusal of data that a newer version has written. A retry cannot succeed. */
export class NewerFormatError extends ShoalError {
  constructor(subject: string, format: number) {
    super(
      'failed-precondition',
      `${subject} has data format ${format}, but Shoal ${SHOAL_VERSION} supports only formats up to ${CURRENT_FORMAT}: ` +
        'nothing was changed; install the version that wrote the data, or a later one',
    );
  }
}

/**
 * Returns the format that a recorded number stands for. Throws NewerFormatError if this version cannot read the format.
 * `subject` starts the message, as in "the backup".
 */
export function readableFormat(subject: string, recorded: number | undefined): number {
  const format = recorded || FIRST_FORMAT;
  if (format > CURRENT_FORMAT) throw new NewerFormatError(subject, format);
  return format;
}
