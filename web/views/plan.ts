import { Fragment, h } from 'preact';
import { useState } from 'preact/hooks';
import { classOf, type Finding, ofClass } from '../../shared/project/changes/findings.ts';
import { questionsOf } from '../../shared/project/changes/questions.ts';
import {
  findingText,
  headingText,
  type PlanHeading,
  remedyText,
} from '../../shared/project/changes/text.ts';
import type { Step } from '../../shared/project/plan/plan.ts';

type Props = Omit<PlanHeading, 'cluster'> &
  Readonly<{ findings: readonly Finding[]; steps?: readonly Step[] | undefined }>;

const LABELS = { destructive: 'Destructive: ', surprising: 'Warning: ', ordinary: '' } as const;

/** Shows a plan as the CLI prints it. `findings` are in the order of their classes. */
export function Plan({ findings, steps = [], ...heading }: Props) {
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
    h('li', { class: 'quiet' }, headingText({ ...heading, cluster: location.host })),
    findings.map((finding) =>
      h(
        'li',
        { key: JSON.stringify(finding), class: `${classOf(finding)} ${finding.code}` },
        h('strong', null, LABELS[classOf(finding)]),
        findingText(finding),
        effectOf(finding),
        classOf(finding) === 'destructive' && h('p', null, remedyText(finding)),
      ),
    ),
  );
}

export function TaskEffect({ replaces }: Readonly<{ replaces: boolean }>) {
  return h('small', null, replaces ? 'replaces its tasks' : 'its tasks keep running');
}

/** Shows why a plan needs the user's consent to share data with another stack. */
export function Sharing({ reasons = [] }: Readonly<{ reasons: readonly string[] | undefined }>) {
  const draw = (text: string) => h('p', { key: text, class: 'problem', role: 'alert' }, text);
  return h(Fragment, null, reasons.map(draw));
}

/** Returns the checkboxes that allow the destructive changes of a plan and its writes to another stack's data, if it has any. */
export function useConsent(findings: readonly Finding[] = [], sharing: readonly string[] = []) {
  const changes = ofClass(findings, 'destructive').map(findingText);
  const destructive = useChoice('Allow the destructive changes', changes);
  const shared = useChoice("Allow writing to another stack's data", sharing);
  return {
    checkboxes: [destructive.checkbox, shared.checkbox],
    allowed: { allowDestructive: destructive.isChecked, allowSharedVolumes: shared.isChecked },
    isMissing: destructive.isMissing || shared.isMissing,
  };
}

/** The choice applies only to the changes that were shown when the user made it. */
function useChoice(label: string, changes: readonly string[]) {
  const [accepted, setAccepted] = useState('');
  const shown = changes.join('\n');
  const isChecked = shown !== '' && accepted === shown;
  const checkbox =
    shown !== '' &&
    h(
      'label',
      { key: label, class: 'consent' },
      h('input', {
        type: 'checkbox',
        checked: isChecked,
        onChange: () => setAccepted(isChecked ? '' : shown),
      }),
      label,
    );
  return { checkbox, isChecked, isMissing: shown !== '' && !isChecked };
}

/** Asks the user about the warnings of a plan that show a loss or an exposure. Returns true without a question if there are none. */
export function confirmWarnings(findings: readonly Finding[] = []): boolean {
  const warnings = questionsOf(findings).map((one) => LABELS.surprising + findingText(one));
  return warnings.length === 0 || confirm([...warnings, 'Continue?'].join('\n\n'));
}
