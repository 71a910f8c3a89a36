import { type ComponentChildren, h } from 'preact';
import { useState } from 'preact/hooks';
import { messageOf, refresh } from '../io/feeds.ts';
import { previewServiceRollback, previewStackRollback, type Rollback } from '../io/releases.ts';
import type { ServiceRow } from '../model.ts';
import { Dialog, Warnings } from './dialog.ts';
import { Difference } from './difference.ts';
import { confirmWarnings, KeepData, Plan, Refusals, useConsent } from './plan.ts';
import { useLoaded } from './use-loaded.ts';

type Close = (hasStarted: boolean) => void;

/** Previews the rollback of a stack to a release. If `to` is 0, the managers choose the release as for `shoal rollback`. */
export function StackRollback({
  stack,
  to,
  close,
}: Readonly<{ stack: string; to: number; close: Close }>) {
  const [keepData, setKeepData] = useState(false);
  const loaded = useLoaded(() => previewStackRollback(stack, to, keepData), keepData);
  const { value: plan, problem, isStale } = loaded;
  const number = plan?.release.RollbackTo ?? to;
  return h(
    Preview,
    {
      title: number === 0 ? `Roll back ${stack}` : `Roll back ${stack} to release ${number}`,
      effect: 'The rollback is a new release. It does not change the data in volumes.',
      refusal: problem || plan?.refusals.join(' '),
      stack,
      isStale,
      choice: h(KeepData, {
        findings: plan?.findings ?? [],
        canCopy: plan?.canCopy ?? false,
        isChecked: keepData,
        change: setKeepData,
      }),
      plan: plan?.hasEffect ? plan : undefined,
      close,
    },
    plan?.hasEffect && h(Warnings, { warnings: plan.notices }),
    plan &&
      h(
        'ul',
        { class: 'steps' },
        plan.steps.length === 0 &&
          h(
            'li',
            { class: 'quiet' },
            plan.hasEffect
              ? `The services already match release ${number}. The rollback records that, and ends the failure of the newest release.`
              : 'No changes.',
          ),
        plan.release.Warnings.map((text) => h('li', { key: text, class: 'quiet' }, text)),
      ),
  );
}

/** Previews the rollback of a service to its previous spec. */
export function ServiceRollback({
  service: { id, name, stack },
  isScaled,
  close,
}: Readonly<{ service: ServiceRow; isScaled: boolean; close: Close }>) {
  const { value: plan, problem } = useLoaded(() => previewServiceRollback(id, stack, isScaled));
  return h(
    Preview,
    {
      title: `Roll back ${name}`,
      effect:
        'Reverts the service to its previous settings and image. It does not change the data in volumes.',
      refusal: problem,
      stack: stack || undefined,
      plan,
      close,
    },
    plan?.difference.length === 0 &&
      h(
        'p',
        { class: 'quiet' },
        'No changes that a Compose file can show. The tasks may still be replaced.',
      ),
  );
}

type PreviewProps = Readonly<{
  title: string;
  effect: string;
  refusal: string | undefined;
  stack: string | undefined;
  /** Undefined while there is nothing to start. */
  plan: Rollback | undefined;
  close: Close;
  /** A choice that changes the plan. */
  choice?: ComponentChildren;
  /** Set while `plan` belongs to the previous choice. */
  isStale?: boolean;
  children?: ComponentChildren;
}>;

/** Shows what a rollback would change, and starts it when the user confirms. */
function Preview({ title, effect, refusal, stack, plan, close, ...rest }: PreviewProps) {
  const { choice, isStale = false, children } = rest;
  const [problem, setProblem] = useState('');
  const [isBusy, setBusy] = useState(false);
  const { findings = [], difference = [] } = plan ?? {};
  const consent = useConsent(findings, plan?.lifted);
  const submit = async (event: Event) => {
    event.preventDefault();
    if (plan === undefined || isStale || consent.isMissing || !confirmWarnings(findings)) return;
    setBusy(true);
    try {
      await plan.start(consent.allowed);
      refresh();
      close(true);
    } catch (error) {
      setProblem(messageOf(error));
      setBusy(false);
    }
  };
  return h(
    Dialog,
    { label: title, kind: 'confirm rollback', close: () => close(false) },
    h(
      'form',
      { onSubmit: submit },
      h('h2', null, title),
      h('p', null, effect),
      (refusal || problem) && h('p', { class: 'problem', role: 'alert' }, refusal || problem),
      h(Refusals, { lifted: plan?.lifted }),
      h(Plan, { stack, findings, canCopy: plan?.canCopy ?? false }),
      children,
      difference.length > 0 && h(Difference, { lines: difference }),
      choice,
      consent.checkboxes,
      h(
        'div',
        { class: 'buttons' },
        h('button', { type: 'button', onClick: () => close(false) }, 'Cancel'),
        h(
          'button',
          {
            type: 'submit',
            class: 'main',
            disabled: plan === undefined || isStale || consent.isMissing || isBusy,
          },
          'Roll back',
        ),
      ),
    ),
  );
}
