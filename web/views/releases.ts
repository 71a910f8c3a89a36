import { h } from 'preact';
import { useState } from 'preact/hooks';
import type { ReleaseJson } from '../../shared/docker/api/release.ts';
import type { DifferenceLine } from '../../shared/project/steps/io/difference.ts';
import { changesText } from '../../shared/project/steps/release.ts';
import { stateText, verdictLines } from '../../shared/project/verdict/text.ts';
import { modifications, releaseDifference } from '../io/releases.ts';
import { releaseLevel } from '../releases.ts';
import { Difference } from './difference.ts';
import { ActionButton, Age, StatusDot } from './parts.ts';
import { StackRollback } from './rollback.ts';
import { useLoaded } from './use-loaded.ts';

type Props = Readonly<{
  /** The retained releases, newest first. */
  releases: readonly ReleaseJson[];
  /** Changes whenever a service of the stack does. */
  revision: string;
  deniedReason: string | undefined;
}>;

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
            h('b', null, h(StatusDot, { level: releaseLevel(each) }), each.Number),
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
      shown.FailedLog &&
        h('pre', { class: 'git-text', 'aria-label': 'log', tabIndex: 0 }, shown.FailedLog),
      [
        ...shown.Waiting.map(
          ({ Name, Text, Notice }) => `Waiting for ${Name}: ${Text}${Notice && `: ${Notice}`}`,
        ),
        ...shown.Warnings,
      ].map((text) => h('p', { key: text, class: 'hint' }, text)),
      h(Verdict, { release: shown }),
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
    target && h(StackRollback, { stack: Stack, to: target.Number, close: closeRollback }),
  );
}

function Verdict({ release }: Readonly<{ release: ReleaseJson }>) {
  const lines = verdictLines(release.Verdict).map(({ severity, text }) =>
    h('li', { key: text, class: severity === 'none' ? 'quiet' : 'hint' }, text),
  );
  return lines.length > 0 ? h('ul', { class: 'verdict', 'aria-label': 'verdict' }, lines) : null;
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
