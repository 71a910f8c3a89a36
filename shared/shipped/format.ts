// The parameters that the CLI and the dashboard must share in order to give equal content the same version.

/** The first byte of the value of a secret with shipped files. */
export const FORMAT = { inline: 1, key: 2 } as const;
export const KEY_BYTES = 32;
export const VERSION_BYTES = 8;
/** Length of the version of a secret or config. */
export const CONTENT_VERSION_BYTES = 5;

/**
 * These scrypt parameters cost about 80 ms per hash. Versions and blobs are not confidential, so the cost keeps users who
 * can list secrets from brute-forcing a short password.
 */
export const SCRYPT_COST = { N: 2 ** 15, r: 8, p: 1, maxmem: 64 << 20 } as const;

export const shippedSalt = (salt: string) => `shoal shipped ${salt}`;
export const contentSalt = (name: string, template: string) => `shoal ${name} ${template}`;
