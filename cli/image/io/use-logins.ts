// Decides which registry login a command sends to the cluster with an image.

import type { StringMap } from '../../../shared/docker/api/common.ts';
import { FALLBACK_LOGIN_FIELD, registryOf } from '../../../shared/docker/login.ts';
import { qualifyReference, withoutDigest } from '../../../shared/docker/reference.ts';
import { messageOf } from '../../../shared/errors.ts';
import { clusterFeatures } from '../../../shared/project/steps/check-steps.ts';
import { isOutsideError } from '../../../shared/reasons/outside.ts';
import { switchOf } from '../../command-line/arguments.ts';
import type { Values } from '../../command-line/command.ts';
import type { REGISTRY_AUTH_FLAGS } from '../../command-line/registry-auth-flags.ts';
import { type Engine, EngineError } from '../../engine/io/engine.ts';
import { inform, warn } from '../../output/io/output.ts';
import { encoded, localLogin, localRegistries, registryLogins } from './registry-logins.ts';

type LoginOf = (image: string) => Promise<string | undefined>;

/**
 * Makes the later requests of `engine` include registry logins. `stored` has the logins from a stack's values. Without a
 * flag, the user's own login is sent only for an image that needs it, and the managers prefer a login that the service has.
 */
export async function useRegistryLogins(
  engine: Engine,
  flags: Values<typeof REGISTRY_AUTH_FLAGS>,
  stored: StringMap = {},
): Promise<void> {
  const sendsOwn = switchOf(flags, 'with-registry-auth');
  const explicit = await registryLogins(stored, sendsOwn === true);
  const fallback = sendsOwn === undefined ? await fallbackLogins(engine) : undefined;
  engine.useLogins(async (image) => (await explicit(image)) ?? fallback?.(image), stored);
}

async function fallbackLogins(engine: Engine): Promise<LoginOf> {
  const withoutLogin = (error: unknown) => {
    warn(`continuing without your registry login: ${messageOf(error)}`);
    return undefined;
  };
  // Most images need no login, so an unreadable configuration must not prevent a deployment.
  const registries = (await localRegistries().catch(withoutLogin)) ?? [];
  const decide = async (image: string) => {
    const registry = registryOf(image);
    if (!registries.includes(registry) || (await lookUp(engine, image)) !== 'refused')
      return undefined;
    const login = await localLogin(registry).catch(withoutLogin);
    const header = login && encoded({ ...login, [FALLBACK_LOGIN_FIELD]: true });
    if (header === undefined || (await lookUp(engine, image, header)) !== 'found') return undefined;
    const name = withoutDigest(image);
    if (!(await clusterFeatures(engine)).has('fallback-logins')) {
      warn(`${name} requires a login: add --with-registry-auth, or upgrade the managers`);
      return undefined;
    }
    inform(
      `${name} requires a login, so your login for ${qualifyReference(image).domain} is sent to the cluster. A service that has a stored login keeps it`,
    );
    return header;
  };
  const decisions = new Map<string, Promise<string | undefined>>();
  return (image) => {
    const key = withoutDigest(image);
    const decision = decisions.get(key) ?? decide(image);
    decisions.set(key, decision);
    return decision;
  };
}

/** Lets a manager look up an image without a pull. Some registries refuse a request by reporting the image as missing. */
async function lookUp(engine: Engine, image: string, login?: string) {
  try {
    await engine.getWithLogin(`/distribution/${image}/json?lookup=digest`, login);
    return 'found';
  } catch (error) {
    if (!(error instanceof EngineError)) throw error;
    return error.status === 404 || isOutsideError('pull-denied', error.message)
      ? 'refused'
      : 'failed';
  }
}
