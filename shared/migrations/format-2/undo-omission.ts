import type { Conversion } from '../types.ts';

/** Leaders before 0.6.0 recorded only in a warning why an undo omits a service. An unfinished undo needs that text. */
export const UNDO_OMISSION: Conversion<'release'> = {
  table: 'release',
  convert(release) {
    const { kind, state, failedService, warnings } = release;
    const isOpen = kind === 'undo' && (state === 'deploying' || state === 'paused');
    if (!isOpen || failedService === '' || release.omission !== undefined) return release;
    const omission = warnings.findLast((text) => text.startsWith(`${failedService} `)) ?? '';
    return { ...release, omission };
  },
};
