import type { RouteOption } from '../../../../shared/model/http/route-options.ts';
import { ALLOW } from './allow-rules.ts';
import { TIMEOUT } from './backend-rules.ts';
import { MAX_BODY } from './body-rules.ts';
import type { Effect, Stage } from './effect.ts';
import type { Layout } from './layout.ts';
import { BASIC_AUTH } from './login-rules.ts';
import { REDIRECT } from './redirect-rules.ts';
import { STICKY } from './task-rules.ts';

/** The effect of each option of `ROUTE_OPTIONS`. Within a stage, the rules run in the order of this table. */
export const EFFECTS: Readonly<Record<RouteOption, Effect>> = {
  host: { kind: 'selection', file: 'route-entries.ts' },
  path: { kind: 'selection', file: 'route-entries.ts', value: ({ path }) => path },
  port: { kind: 'selection', file: 'route-entries.ts' },
  protocol: { kind: 'selection', file: 'route-entries.ts', value: ({ protocol }) => protocol },
  certificate: { kind: 'selection', file: 'certificates.ts' },
  redirect: REDIRECT,
  allow: ALLOW,
  'basic-auth': BASIC_AUTH,
  'max-body': MAX_BODY,
  sticky: STICKY,
  timeout: TIMEOUT,
};

/** Returns the rules of all options for one stage. A comment names each option. */
export function optionRules(stage: Stage, layout: Layout): string[] {
  return Object.entries(EFFECTS).flatMap(([option, effect]) => {
    const rules = effect.kind === 'rules' ? effect.rules[stage]?.(layout) : undefined;
    return rules ? [`# Option ${option}`, ...rules] : [];
  });
}
