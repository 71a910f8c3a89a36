import type { Migration } from '../types.ts';

/** Converts the shapes that the releases up to 0.7.0 have written. */
export const FORMAT_2: Migration = {
  format: 2,
  store: {
    conversions: [],
  },

  host: [],
};
