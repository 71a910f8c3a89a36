import type { Step } from '../../shared/project/steps/steps.ts';

/** How each kind of step is named in a preview, and while it runs. */
export const STEP_LABELS: Readonly<Record<Step['kind'], readonly [will: string, doing: string]>> = {
  'create-network': ['create network', 'Creating network'],
  'create-secret': ['create secret', 'Creating secret'],
  'create-config': ['create config', 'Creating config'],
  'create-volume': ['create volume', 'Creating volume'],
  'expand-volume': ['expand volume', 'Expanding volume'],
  'limit-volume': ['change the limit of volume', 'Changing the limit of volume'],
  create: ['create service', 'Creating service'],
  update: ['update service', 'Updating service'],
  remove: ['remove service', 'Removing service'],
};
