import { h } from 'preact';
import { withoutGeneratedVolumes } from '../../shared/project/plan/brief.ts';
import { ofClass } from '../../shared/project/plan/findings.ts';
import { changesService } from '../../shared/project/steps/release.ts';
import { hasGeneratedName, type Step } from '../../shared/project/steps/steps.ts';
import type { Changes } from '../io/edit-session.ts';
import { TaskEffect } from './plan.ts';

export const VERBS = {
  'create-network': { will: 'Create network', now: 'Creating network' },
  'create-secret': { will: 'Create secret', now: 'Creating secret' },
  'create-config': { will: 'Create config', now: 'Creating config' },
  'create-volume': { will: 'Create volume', now: 'Creating volume' },
  'limit-volume': { will: 'Change the limit of volume', now: 'Changing the limit of volume' },
  'expand-volume': { will: 'Expand volume', now: 'Expanding volume' },
  create: { will: 'Create', now: 'Creating' },
  update: { will: 'Update', now: 'Updating' },
  remove: { will: 'Remove', now: 'Removing' },
} as const;

/** Lists the steps that have no line in the plan, such as the creation of a network, and the notes. */
export function Steps({ plan, doing }: Readonly<{ plan: Changes; doing: Step | undefined }>) {
  const planned = new Set(
    ofClass(plan.findings, 'ordinary').flatMap((one) => ('service' in one ? one.service : [])),
  );
  const others = plan.steps.filter((step) =>
    changesService(step) ? !planned.has(step.name) : !hasGeneratedName(step),
  );
  return h(
    'ul',
    { class: 'steps' },
    plan.steps.length === 0 && h('li', { class: 'quiet' }, 'No changes.'),
    others.map((step) =>
      h(
        'li',
        {
          key: `${step.kind}-${step.name}`,
          class:
            step.kind === doing?.kind && step.name === doing.name
              ? `${step.kind} doing`
              : step.kind,
        },
        h('strong', null, VERBS[step.kind].will),
        ` ${step.name}`,
        step.kind === 'update' && h(TaskEffect, { replaces: step.replaces }),
      ),
    ),
    plan.summary?.map((line) =>
      h('li', { key: line, class: 'quiet' }, withoutGeneratedVolumes(line)),
    ),
    plan.notes.map((note) => h('li', { key: note, class: 'note' }, note)),
  );
}
