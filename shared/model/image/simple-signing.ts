/** The type in every signed payload, which prevents a signature from being reused for another purpose. */
export const SIGNATURE_TYPE = 'cosign container image signature';

/** Returns the payload that an image signature covers, in the "simple signing" format that cosign uses. */
export function signingPayload(repository: string, digest: string): string {
  return JSON.stringify({
    critical: {
      identity: { 'docker-reference': repository },
      image: { 'docker-manifest-digest': digest },
      type: SIGNATURE_TYPE,
    },
    optional: null,
  });
}
