import { type ComponentChildren, h } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Action } from '../actions.ts';
import { refresh } from '../io/feeds.ts';
import { useLoaded } from './use-loaded.ts';

/** A modal dialog. The browser traps the focus in it, and Escape closes it unless `canClose` returns false. */
export function Dialog({
  label,
  kind,
  close,
  canClose = () => true,
  children,
}: Readonly<{
  label: string;
  kind: string;
  close: () => void;
  canClose?: () => boolean;
  children?: ComponentChildren;
}>) {
  const box = useRef<HTMLDialogElement>(null);
  const isPressedOutside = useRef(false);
  useLayoutEffect(() => {
    const before = document.activeElement;
    box.current?.showModal();
    return () => (before as HTMLElement | null)?.focus();
  }, []);
  return h(
    'dialog',
    {
      ref: box,
      class: kind,
      'aria-label': label,
      // Browsers do not always let a page cancel Escape, so the dialog opens again instead.
      onClose: (event: Event) => {
        if (event.target !== box.current) return;
        if (canClose()) close();
        else box.current?.showModal();
      },
      // A click on the backdrop has the dialog element as its target. So does a selection that ends on the backdrop.
      onPointerDown: (event: PointerEvent) => {
        isPressedOutside.current = event.target === box.current;
      },
      onClick: (event: MouseEvent) =>
        isPressedOutside.current && event.target === box.current && box.current?.close(),
    },
    h('div', { class: 'inside' }, children),
  );
}

/** Renders a labelled form field. */
export function field(label: string, control: ComponentChildren) {
  return h('label', { class: 'field' }, h('span', null, label), control);
}

export function Warnings({ warnings }: Readonly<{ warnings: readonly string[] }>) {
  return warnings.length === 0
    ? null
    : h('p', { class: 'problem', role: 'status' }, warnings.join(' '));
}

/** Returns functions that render an action's plan for a count, and that ask about its warnings. Few actions have a plan, so its code is loaded on demand. */
async function planViewOf({ loadPlan, stack }: Action) {
  if (loadPlan === undefined) return undefined;
  const [findingsFor, { Plan, confirmWarnings }] = await Promise.all([
    loadPlan(),
    import('./plan.ts'),
  ]);
  return {
    draw: (count: number) => h(Plan, { stack, findings: findingsFor(count) }),
    confirm: (count: number) => confirmWarnings(findingsFor(count)),
  };
}

/** Lists the further effects of an action. An indented line belongs to the line before it. */
function Details({ lines }: Readonly<{ lines: readonly string[] | undefined }>) {
  if (lines === undefined) return h('p', { class: 'quiet' }, 'Checking…');
  if (lines.length === 0) return null;
  return h(
    'ul',
    { class: 'effects', 'aria-label': 'effects' },
    lines.map((line) => h('li', { class: line.startsWith(' ') ? 'nested' : '' }, line)),
  );
}

export function Confirm({ action, close }: Readonly<{ action: Action; close: () => void }>) {
  const [count, setCount] = useState(action.count ?? 0);
  const [problem, setProblem] = useState('');
  const [isBusy, setBusy] = useState(false);
  const isValid = Number.isInteger(count) && count >= 0;
  const loaded = useLoaded(() => planViewOf(action));
  const details = useLoaded(async () => (await action.loadDetails?.()) ?? []);
  const isLoaded =
    (action.loadPlan === undefined || loaded.value !== undefined) &&
    (action.loadDetails === undefined || details.value !== undefined);
  const canRun = isValid && !isBusy && isLoaded;
  const failure = problem || loaded.problem || details.problem;
  const submit = async (event: Event) => {
    event.preventDefault();
    if (!canRun || loaded.value?.confirm(count) === false) return;
    setBusy(true);
    try {
      await action.run(count);
      refresh();
      close();
    } catch (error) {
      setProblem(error instanceof Error ? error.message : String(error));
      setBusy(false);
    }
  };
  const onInput = (event: Event) => {
    const { value } = event.currentTarget as HTMLInputElement;
    setCount(value === '' ? Number.NaN : Number(value));
  };
  return h(
    Dialog,
    { label: action.title, kind: 'confirm', close },
    h(
      'form',
      { onSubmit: submit },
      h('h2', null, action.title),
      action.count !== undefined &&
        h(
          'label',
          null,
          'Tasks ',
          h('input', {
            type: 'number',
            min: 0,
            step: 1,
            required: true,
            value: Number.isNaN(count) ? '' : count,
            onInput,
          }),
        ),
      h('p', null, isValid ? action.effect(count) : 'Enter a whole number of 0 or more.'),
      h(Warnings, { warnings: action.warnings ?? [] }),
      action.loadDetails && !details.problem && h(Details, { lines: details.value }),
      isValid && loaded.value?.draw(count),
      failure && h('p', { class: 'problem', role: 'alert' }, failure),
      h(
        'div',
        { class: 'buttons' },
        h('button', { type: 'button', onClick: close }, 'Cancel'),
        h(
          'button',
          {
            type: 'submit',
            class: action.isDanger ? 'main danger' : 'main',
            disabled: !canRun,
          },
          action.button,
        ),
      ),
    ),
  );
}
