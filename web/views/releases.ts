import { h } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { DifferenceLine } from '../../shared/compose/io/difference.ts';
import { previewRollback } from '../../shared/compose/io/rollback-preview.ts';
import { changesText } from '../../shared/compose/release.ts';
import type { ReleaseJson } from '../../shared/docker/api/release.ts';
import { cluster } from '../io/api.ts';
import { messageOf, refresh } from '../io/feeds.ts';
import { modifications, releaseDifference, rollBackStack } from '../io/releases.ts';
import { RELEASE_LEVELS, stateText } from '../releases.ts';
import { Dialog } from './dialog.ts';
import { Difference } from './difference.ts';
import { ActionButton, Age, StatusDot } from './parts.ts';

type Props = Readonly<{
  /** The retained releases, newest first. */
  releases: readonly ReleaseJson[];
  /** Changes whenever a service of the stack does. */
  revision: string;
  deniedReason: string | undefined;
}>;

const VERBS = { create: 'Create', update: 'Update', remove: 'Remove' } as const;

/** The history of a stack, with the changes of the selected release. */
export function Releases({ releases, revision, deniedReason }: Props) {
  const [selected, setSelected] = useState<number>();
  const [target, setTarget] = useState<ReleaseJson>();
  const shown = releases.find(({ Number: number }) => number === selected) ?? releases[0];
  if (shown === undefined) {
    return h(
      'p',
      { class: 'quiet no-releases' },
      'No releases. The editor and “shoal stack deploy” record them.',
    );
  }
  const { Stack, Number: number, Modified } = shown;
  const previous = releases.find((each) => each.Number < number)?.Number;
  const isCurrent = shown === releases[0] && Modified.length === 0;
  const closeRollback = (hasStarted: boolean) => {
    setTarget(undefined);
    if (hasStarted) setSelected(undefined);
  };
  return h(
    'div',
    { class: 'releases' },
    h(
      'ul',
      { class: 'history', 'aria-label': 'releases' },
      releases.map((each) =>
        h(
          'li',
          { key: each.Number },
          h(
            'button',
            { 'aria-pressed': each === shown, onClick: () => setSelected(each.Number) },
            h('b', null, h(StatusDot, { level: RELEASE_LEVELS[each.State] }), each.Number),
            h('span', null, stateText(each)),
            h('span', null, changesText(each), each.Note && h('small', null, each.Note)),
            h('span', { class: 'quiet' }, each.User),
            h(Age, { atMs: Date.parse(each.CreatedAt) }),
          ),
        ),
      ),
    ),
    h(
      'section',
      { class: 'review', 'aria-label': `Release ${number}` },
      h(
        'header',
        null,
        h('h3', null, `Release ${number}`),
        !isCurrent &&
          h(ActionButton, {
            label: 'Roll back to this release…',
            deniedReason,
            onClick: () => setTarget(shown),
          }),
      ),
      shown.Message !== '' && h('p', { class: 'problem' }, shown.Message),
      [
        ...shown.Waiting.map(
          ({ Name, Text, Notice }) => `Waiting for ${Name}: ${Text}${Notice && `: ${Notice}`}`,
        ),
        ...shown.Warnings,
      ].map((text) => h('p', { key: text, class: 'hint' }, text)),
      Modified.length > 0 &&
        h(Changes, {
          key: `modified ${number} ${revision} ${Modified.join()}`,
          title: `Modified after this release: ${Modified.join(', ')}`,
          load: () => modifications(Stack, number, Modified),
        }),
      previous === undefined && number > 1
        ? h('p', { class: 'quiet' }, 'The earlier releases are no longer in the history.')
        : h(Changes, {
            key: `${previous} ${number}`,
            title: previous === undefined ? 'Services' : `Changes since release ${previous}`,
            load: () => releaseDifference(Stack, previous, number),
          }),
    ),
    target && h(Rollback, { target, close: closeRollback }),
  );
}

/** Calls `load` once, when the component is first rendered. */
function useLoaded<T>(load: () => Promise<T>): Readonly<{ value?: T; problem?: string }> {
  const [state, setState] = useState<{ value?: T; problem?: string }>({});
  useEffect(() => {
    load().then(
      (value) => setState({ value }),
      (error: unknown) => setState({ problem: messageOf(error) }),
    );
  }, []);
  return state;
}

function Changes({
  title,
  load,
}: Readonly<{ title: string; load: () => Promise<readonly DifferenceLine[]> }>) {
  const { value: lines, problem } = useLoaded(load);
  return [
    h('h4', null, title),
    problem && h('p', { class: 'problem', role: 'alert' }, problem),
    lines?.length === 0 && h('p', { class: 'quiet' }, 'No changes that a Compose file can show.'),
    lines !== undefined && lines.length > 0 && h(Difference, { lines }),
  ];
}

/** Shows what a rollback would change, and starts it when the user confirms. */
function Rollback({
  target: { Stack, Number: number },
  close,
}: Readonly<{ target: ReleaseJson; close: (hasStarted: boolean) => void }>) {
  const { value: plan, problem: refusal } = useLoaded(() =>
    previewRollback(cluster, Stack, number),
  );
  const [problem, setProblem] = useState('');
  const [isBusy, setBusy] = useState(false);
  const steps = (plan?.steps ?? []).map(({ kind, name }) =>
    h('li', { key: name, class: kind }, h('strong', null, VERBS[kind]), ` ${name}`),
  );
  const submit = async (event: Event) => {
    event.preventDefault();
    setBusy(true);
    try {
      await rollBackStack(Stack, number);
      refresh();
      close(true);
    } catch (error) {
      setProblem(messageOf(error));
      setBusy(false);
    }
  };
  const title = `Roll back ${Stack} to release ${number}`;
  return h(
    Dialog,
    { label: title, kind: 'confirm rollback', close: () => close(false) },
    h(
      'form',
      { onSubmit: submit },
      h('h2', null, title),
      h('p', null, 'The rollback is a new release. It does not change the data in volumes.'),
      (refusal || problem) && h('p', { class: 'problem', role: 'alert' }, refusal || problem),
      plan &&
        h(
          'ul',
          { class: 'steps' },
          steps.length === 0 ? h('li', { class: 'quiet' }, 'No changes.') : steps,
          plan.release.Warnings.map((text) => h('li', { key: text, class: 'quiet' }, text)),
        ),
      plan && plan.difference.length > 0 && h(Difference, { lines: plan.difference }),
      h(
        'div',
        { class: 'buttons' },
        h('button', { type: 'button', onClick: () => close(false) }, 'Cancel'),
        h(
          'button',
          { type: 'submit', class: 'main', disabled: steps.length === 0 || isBusy },
          'Roll back',
        ),
      ),
    ),
  );
}
