import { Fragment, h } from 'preact';
import { useState } from 'preact/hooks';
import { briefFinding } from '../../shared/project/plan/brief.ts';
import { advisesCopy, filledVolumes } from '../../shared/project/plan/carries.ts';
import { classOf, type Finding, ofClass } from '../../shared/project/plan/findings.ts';
import { questionsOf } from '../../shared/project/plan/questions.ts';
import {
  findingText,
  headingText,
  type PlanHeading,
  remedyText,
} from '../../shared/project/plan/text.ts';
import type { Allowed, Lifted, Override } from '../../shared/project/preview/overrides.ts';
import type { Step } from '../../shared/project/steps/steps.ts';
import { clusterName } from '../io/session.ts';

type Props = Omit<PlanHeading, 'cluster'> &
  Readonly<{
    findings: readonly Finding[];
    steps?: readonly Step[] | undefined;
    /** Whether the dialog offers `KeepData`. */
    canCopy?: boolean;
  }>;

const LABELS = { destructive: 'Destructive: ', surprising: 'Warning: ', ordinary: '' } as const;

/** Shows a plan as the CLI prints it. `findings` are in the order of their classes. */
export function Plan({ findings, steps = [], canCopy = false, ...heading }: Props) {
  if (findings.length === 0) return null;
  const effectOf = (finding: Finding) => {
    const step =
      finding.code === 'service-updated' &&
      steps.find(({ kind, name }) => kind === 'update' && name === finding.service);
    return step && step.kind === 'update' && h(TaskEffect, { replaces: step.replaces });
  };
  return h(
    'ul',
    { class: 'steps', 'aria-label': 'Plan' },
    h('li', { class: 'quiet' }, headingText({ ...heading, cluster: clusterName() })),
    findings.map((finding) =>
      h(
        'li',
        { key: JSON.stringify(finding), class: `${classOf(finding)} ${finding.code}` },
        h('strong', null, LABELS[classOf(finding)]),
        findingText(briefFinding(finding)),
        effectOf(finding),
        classOf(finding) === 'destructive' && h('p', null, remedyText(finding, canCopy)),
      ),
    ),
  );
}

export function TaskEffect({ replaces }: Readonly<{ replaces: boolean }>) {
  return h('small', null, replaces ? 'replaces its tasks' : 'its tasks keep running');
}

const OVERRIDES: Readonly<Record<Override, string>> = {
  allowDestructive: 'Allow the destructive changes (--allow-destructive)',
  allowSharedVolumes: "Allow writing to another stack's data (--allow-shared-volumes)",
  allowDowntime: 'Allow downtime (--allow-downtime)',
  allowEmptyVolumes: 'Start without the missing data (--allow-empty-volumes)',
};

/** Shows the refusals that the checkboxes of `useConsent` override. */
export function Refusals({ lifted = {} }: Readonly<{ lifted: Lifted | undefined }>) {
  const draw = (text: string) => h('p', { key: text, class: 'problem', role: 'alert' }, text);
  return h(Fragment, null, Object.values(lifted).flat().map(draw));
}

/** Returns a checkbox for each override that a plan needs. A choice applies only to the reasons that were shown when the user made it. */
export function useConsent(findings: readonly Finding[] = [], lifted: Lifted = {}) {
  const [accepted, setAccepted] = useState<Partial<Record<Override, string>>>({});
  const destructive = ofClass(findings, 'destructive').map(findingText);
  const needed = {
    ...lifted,
    allowDestructive: [...destructive, ...(lifted.allowDestructive ?? [])],
  };
  const choices = (Object.keys(OVERRIDES) as Override[]).flatMap((name) => {
    const reasons = needed[name]?.join('\n') ?? '';
    return reasons === '' ? [] : { name, reasons, isChecked: accepted[name] === reasons };
  });
  const allowed: Allowed = Object.fromEntries(choices.map((one) => [one.name, one.isChecked]));
  return {
    checkboxes: choices.map(({ name, reasons, isChecked }) =>
      checkbox(OVERRIDES[name], 'consent', isChecked, () =>
        setAccepted({ ...accepted, [name]: isChecked ? '' : reasons }),
      ),
    ),
    allowed,
    isMissing: choices.some(({ isChecked }) => !isChecked),
  };
}

type KeepDataProps = Readonly<{
  findings: readonly Finding[];
  canCopy: boolean;
  isChecked: boolean;
  change: (isChecked: boolean) => void;
}>;

/** Offers to copy the data that a plan would replace. The choice changes the plan. */
export function KeepData({ findings, canCopy, isChecked, change }: KeepDataProps) {
  const isOffered = canCopy && (advisesCopy(findings) || filledVolumes(findings).length > 0);
  if (!isChecked && !isOffered) return null;
  return checkbox('Copy the data (--keep-data)', 'consent safe', isChecked, () =>
    change(!isChecked),
  );
}

function checkbox(label: string, kind: string, checked: boolean, onChange: () => void) {
  return h(
    'label',
    { key: label, class: kind },
    h('input', { type: 'checkbox', checked, onChange }),
    label,
  );
}

/** Asks the user about the warnings of a plan that show a loss or an exposure. Returns true without a question if there are none. */
export function confirmWarnings(findings: readonly Finding[] = []): boolean {
  const warnings = questionsOf(findings).map(
    (one) => LABELS.surprising + findingText(briefFinding(one)),
  );
  return warnings.length === 0 || confirm([...warnings, 'Continue?'].join('\n\n'));
}
