/** The route on which a node looks up a tag in its registry for the managers. */
export const NODE_TAG_DIGEST_PATH = '/tag-digest';

/**
 * The body of that request. `RegistryAuth` has the form of `X-Registry-Auth`. `Digest` is the one in use, which the
 * node returns if the tag still has the same image for the node's platform.
 */
export type TagQuery = Readonly<{ Tag: string; Digest: string; RegistryAuth: string }>;
