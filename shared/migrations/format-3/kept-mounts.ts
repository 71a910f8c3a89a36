import type { Conversion } from '../types.ts';

/** The previous release has no kept mounts. */
export const SERVICE_KEPT_MOUNTS: Conversion<'service'> = {
  table: 'service',
  convert: (service) => service,
  revert({ keptMounts: _, ...service }) {
    return service;
  },
};

export const RELEASE_KEPT_MOUNTS: Conversion<'release'> = {
  table: 'release',
  convert: (release) => release,
  revert: (release) => ({
    ...release,
    services: release.services.map(({ keptMounts: _, ...entry }) => entry),
  }),
};
