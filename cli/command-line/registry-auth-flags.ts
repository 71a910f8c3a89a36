import type { Flags } from './command.ts';

export const REGISTRY_AUTH_FLAGS = {
  'with-registry-auth': {
    about:
      'Send your credentials from "shoal login" or "docker login" to the nodes for every image, and replace those that a service has stored (default: only for an image that requires a login, if the service has none)',
  },
  'no-with-registry-auth': { about: 'Never send your registry credentials for a service' },
} as const satisfies Flags;
