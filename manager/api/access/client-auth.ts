export const CLIENT_AUTH_METHODS = ['client_secret_post', 'client_secret_basic'] as const;
export type ClientAuthMethod = (typeof CLIENT_AUTH_METHODS)[number];

/**
 * Returns the methods for sending the client secret, in the order in which to try them. Discovery lists the provider's
 * methods, but a provider can restrict each client to one of them, so the other method is always the fallback.
 * `client_secret_post` comes first unless discovery rules it out, because existing clients are registered for it.
 */
export function clientAuthMethods(advertised: unknown): readonly ClientAuthMethod[] {
  const supports = (method: ClientAuthMethod) =>
    Array.isArray(advertised) && advertised.includes(method);
  return supports('client_secret_basic') && !supports('client_secret_post')
    ? CLIENT_AUTH_METHODS.toReversed()
    : CLIENT_AUTH_METHODS;
}
