// The flags of the commands that record a release.

import type { Flags } from '../../command-line/command.ts';
import { parseTimeoutMs, TIMEOUT_FLAG } from '../../command-line/timeout-flag.ts';
import { VERBOSE_FLAG } from '../report/reporting.ts';

export const NOTE = {
  note: {
    value: 'TEXT',
    about: "Store a note, such as a commit ID, with this release in the stack's history",
  },
} as const satisfies Flags;

export const RELEASE_FLAGS = {
  ...VERBOSE_FLAG,
  timeout: {
    ...TIMEOUT_FLAG.timeout,
    about:
      'Maximum time to wait for services to converge, applied separately to each wait during the deployment (default: 15m, plus the timeouts of pre_start steps)',
  },
  'allow-downtime': {
    about: 'Update services even if that leaves too few ready replicas',
  },
  'allow-shared-volumes': {
    about: 'Let services write to a volume or a host path that another stack writes to',
  },
} as const satisfies Flags;

export function releaseTimeoutMs(timeout: string | undefined): number | undefined {
  return timeout === undefined ? undefined : Math.ceil(parseTimeoutMs(timeout));
}
