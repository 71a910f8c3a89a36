/** Shoal's version, which must match package.json. */
export const SHOAL_VERSION = '0.7.0';

/** The release before this version. It is the oldest one that can run in a cluster with this version, or be its client. */
export const PREVIOUS_RELEASE = '0.7.0';
