import type { Migration } from '../types.ts';
import { HOST_MIGRATION } from './host/migration.ts';
import { CONFIG_COPIES, SECRET_COPIES } from './utf8-copies.ts';

/** Converts the shapes that the releases up to 0.7.0 have written. */
export const FORMAT_2: Migration = {
  format: 2,
  store: {
    conversions: [SECRET_COPIES, CONFIG_COPIES],
  },

  host: HOST_MIGRATION,
};
